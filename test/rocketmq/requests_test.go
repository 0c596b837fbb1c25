package rocketmq

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rmqerrors "github.com/apache/rocketmq-client-go/v2/errors"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/postgres"
)

// TestRequests tests txmsg.Requests on real servers. Package txmsg has the tests of its options, Start and Close.
func TestRequests(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for name, run := range map[string]func(*shop){
		"key and fingerprint decide the outcome":        keysAndFingerprints,
		"a failed request can be repeated":              failedRequests,
		"a consumer runs an order with the same key":    consumerWithSameKey,
		"a duplicate of a running request does not run": runningRequest,
		"concurrent duplicates run once":                concurrentDuplicates,
		"a lost commit is unknown":                      lostCommit(beforeCommit, false, txmsg.Unknown, txmsg.Ran),
		"a lost reply to the commit is looked up":       lostCommit(afterCommit, false, txmsg.Ran, txmsg.Duplicate),
		"a lost reply before an outage is unknown":      lostCommit(afterCommit, true, txmsg.Unknown, txmsg.Duplicate),
		"a canceled request does both or neither":       canceledRequests,
		"after a crash only the repeat is published":    crashedRequest(beforeCommit, txmsg.Ran),
		"a crash after the commit loses no message":     crashedRequest(afterCommit, txmsg.Duplicate),
		"expired records are swept":                     expiredRecords,
		"Close waits for a running request":             closeBesideRequest,
		"a late start publishes what was committed":     lateStart,
		"a rejected request is not a dead letter":       rejectedRequests,
	} {
		t.Run(name, func(t *testing.T) { onDatabases(t, run) })
	}
}

func keysAndFingerprints(s *shop) {
	s.open()
	long := strings.Repeat("k", 5000)
	ran := 0
	for i, c := range []struct {
		endpoint, key, fingerprint string
		want                       txmsg.Outcome
		err                        error
	}{
		{"POST /orders", "a", "100", txmsg.Ran, nil},
		{"POST /orders", "a", "100", txmsg.Duplicate, nil},
		{"POST /orders", "a", "200", txmsg.Conflict, dedup.ErrConflict},
		{"POST /orders", "a", "200", txmsg.Conflict, dedup.ErrConflict},
		{"POST /orders", "a", "100", txmsg.Duplicate, nil},
		{"POST /orders", "a", "", txmsg.Duplicate, nil},
		{"POST /refunds", "a", "200", txmsg.Ran, nil},
		{"POST /orders", "A", "", txmsg.Ran, nil},
		{"POST /orders", "A", "100", txmsg.Duplicate, nil},
		{"POST /orders", "a ", "", txmsg.Ran, nil},
		{"POST /orders", "\x00\x01\xff订单", "", txmsg.Ran, nil},
		{"POST /orders", "\x00\x01\xff订单", "", txmsg.Duplicate, nil},
		{"POST /orders", long + "1", "", txmsg.Ran, nil},
		{"POST /orders", long + "2", "", txmsg.Ran, nil},
		{"POST /orders", "", "", txmsg.Failed, store.ErrInvalid},
		{"", "a", "", txmsg.Failed, store.ErrInvalid},
	} {
		r := txmsg.Request{Endpoint: c.endpoint, Key: c.key, Fingerprint: c.fingerprint}
		if err := s.want(c.want, r, s.save(fmt.Sprint(i))); !errors.Is(err, c.err) {
			s.Errorf("request %d: got %v, want %v", i, err, c.err)
		}
		if c.want == txmsg.Ran {
			ran++
		}
	}
	s.wantOrders(ran)
}

// saveThen returns the work of an order that goes on after its INSERT, and may add a message.
func (s *shop) saveThen(note string, more *primitive.Message, then func() error) orderFunc {
	return func(ctx context.Context, tx *sql.Tx) ([]*primitive.Message, error) {
		messages, err := s.save(note)(ctx, tx)
		if more != nil {
			messages = append(messages, more)
		}
		if err == nil && then != nil {
			err = then()
		}
		return messages, err
	}
}

func failedRequests(s *shop) {
	s.open()
	boom := pushtest.ErrBoom
	cases := map[string]struct {
		more *primitive.Message
		then func() error
		err  string
	}{
		"error":     {nil, func() error { return boom }, boom.Error()},
		"permanent": {nil, func() error { return dedup.Permanent(boom) }, boom.Error()},
		"panic":     {nil, func() error { panic(boom) }, "panicked"},
		"busy":      {nil, func() error { return dedup.ErrBusy }, dedup.ErrBusy.Error()},
		"conflict":  {nil, func() error { return dedup.ErrConflict }, dedup.ErrConflict.Error()},
		"delayed":   {primitive.NewMessage(s.Group, []byte("x")).WithDelayTimeLevel(1), nil, "cannot delay"},
		"no-topic":  {primitive.NewMessage("", []byte("x")), nil, "topic"},
	}
	for no, c := range cases {
		failed := request(no)
		failed.Fingerprint = "wrong"
		pushtest.WantError(s.T, s.want(txmsg.Failed, failed, s.saveThen(no+"/1", c.more, c.then)), c.err)
		corrected := request(no)
		corrected.Fingerprint = "right"
		s.want(txmsg.Ran, corrected, s.save(no+"/2"))
	}
	s.want(txmsg.Duplicate, request("old"), s.saveThen("old/1", nil, func() error { return dedup.AlreadyDone(boom) }))
	s.want(txmsg.Duplicate, request("old"), s.save("old/2"))
	s.wantOrders(len(cases))
}

func consumerWithSameKey(s *shop) {
	s.open()
	s.want(txmsg.Ran, txmsg.Request{Endpoint: s.Group, Key: "order-7"}, s.save("order-7"))
	s.ship()
	s.wantShipments()
}

// hold starts a request that stays in its transaction until finish is called.
func (s *shop) hold(no string) (finish func()) {
	inserted := make(chan struct{})
	release := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		s.want(txmsg.Ran, request(no), s.saveThen(no+"/held", nil, func() error {
			close(inserted)
			<-release
			return nil
		}))
	})
	select {
	case <-inserted:
	case <-time.After(wait.Limit):
		s.Fatal("the request did not start")
	}
	return func() {
		close(release)
		running.Wait()
	}
}

func runningRequest(s *shop) {
	s.open()
	finish := s.hold("a")
	started := time.Now()
	if err := s.want(txmsg.Running, request("a"), s.save("a/2")); !errors.Is(err, dedup.ErrBusy) {
		s.Errorf("got %v, want ErrBusy", err)
	}
	s.Logf("figure: duplicate_waited=%v", time.Since(started).Round(time.Millisecond))
	s.want(txmsg.Ran, request("b"), s.save("b/1"))
	finish()
	s.want(txmsg.Duplicate, request("a"), s.save("a/3"))
	s.wantOrders(2)
}

func concurrentDuplicates(s *shop) {
	s.open()
	const keys = 10
	var ran atomic.Int32
	var clients sync.WaitGroup
	for client := range 4 {
		clients.Go(func() {
			for no := range keys {
				note := fmt.Sprint(no, "/", client)
				switch got, err := s.requests.Do(s.Context(), request(fmt.Sprint(no)), s.save(note)); got {
				case txmsg.Ran:
					ran.Add(1)
				case txmsg.Duplicate, txmsg.Running:
				default:
					s.Errorf("%s: got %v, %v", note, got, err)
				}
			}
		})
	}
	clients.Wait()
	if ran.Load() != keys {
		s.Errorf("%d requests ran, want %d", ran.Load(), keys)
	}
	s.wantOrders(keys)
}

func lostCommit(point string, outage bool, first, repeated txmsg.Outcome) func(*shop) {
	return func(s *shop) {
		s.open()
		s.at(point, func() error {
			s.unreachable.Store(outage)
			return io.ErrUnexpectedEOF
		})
		s.want(first, request("a"), s.save("a/1"))
		s.onCommit.Store(nil)
		s.unreachable.Store(false)
		s.repeat(repeated, "a", s.save("a/2"))
		s.wantOrders(1)
	}
}

// canceledRequests cancels at each point, and then at times that are spread over a whole request.
func canceledRequests(s *shop) {
	s.open()
	outcomes := map[string]txmsg.Outcome{}
	do := func(no string, arrange func(cancel func() error) (inFunction func() error)) {
		ctx, cancel := context.WithCancel(s.Context())
		defer cancel()
		then := arrange(func() error {
			cancel()
			return nil
		})
		outcome, err := s.requests.Do(ctx, request(no), s.saveThen(no, nil, then))
		if errors.Is(err, rmqerrors.ErrRequestTimeout) {
			s.Errorf("%s: the send was interrupted, so nobody can roll its half messages back", no)
		}
		outcomes[no] = outcome
		s.onCommit.Store(nil)
	}
	do("first", func(cancel func() error) func() error {
		s.Must(cancel())
		return nil
	})
	do("in the function", func(cancel func() error) func() error { return cancel })
	for _, point := range []string{beforeCommit, afterCommit} {
		do(point, func(cancel func() error) func() error {
			s.at(point, cancel)
			return nil
		})
	}
	for i := range 30 {
		do(fmt.Sprint(i), func(cancel func() error) func() error {
			return func() error {
				time.AfterFunc(time.Duration(i*i)*10*time.Microsecond, func() { _ = cancel() }) // It returns nil.
				return nil
			}
		})
	}
	for no, outcome := range outcomes {
		if outcome == txmsg.Unknown { // The server may still be committing. The repeat waits for that.
			wait.UntilSuccess(s.T, "the repeat", func() error {
				_, err := s.requests.Do(s.Context(), request(no), s.save(no+"/2"))
				return err
			})
		} else if saved := slices.Contains(s.rows("orders"), no); saved != (outcome == txmsg.Ran) {
			s.Errorf("%s: got %v, but saved is %v", no, outcome, saved)
		}
	}
	s.wantOrders(len(s.rows("orders")))
}

// crashedRequest has another instance answer the check-back, and run the repeat.
func crashedRequest(point string, repeated txmsg.Outcome) func(*shop) {
	return func(s *shop) {
		s.open()
		s.crash("a", point)
		s.repeat(repeated, "a", s.save("a/2"))
		s.wantOrders(1)
	}
}

func expiredRecords(s *shop) {
	guard, err := dedup.New(s.records, s.guardOptions())
	s.Must(err)
	_, err = guard.DoTx(s.Context(), dedup.Key{Application: s.Group, Topic: "old", ID: "a"},
		dedup.Policy{Retention: time.Millisecond}, func(context.Context, *sql.Tx) error { return nil })
	s.Must(err)
	count := func() int { return postgres.Value[int](s.T, s.db, "SELECT COUNT(*) FROM dedup_record WHERE id = 'a'") }
	if count() != 1 {
		s.Fatal("the record has no row")
	}
	s.open()
	s.Await("the sweep", func() bool { return count() == 0 })
}

func closeBesideRequest(s *shop) {
	s.open()
	s.want(txmsg.Ran, request("done"), s.save("done"))
	finish := s.hold("a")
	closed := make(chan error, 1)
	go func() { closed <- s.requests.Close() }()
	s.Await("Close to reject calls", func() bool {
		got, _ := s.requests.Do(s.Context(), request("done"), nil) // The outcome is enough.
		return got == txmsg.Failed
	})
	finish()
	s.Must(<-closed)
	s.wantOrders(2)
}

// In lateStart, nobody answers the broker until it has checked back more than its 15 times.
func lateStart(s *shop) {
	s.crash("repeated", beforeCommit)
	s.crash("abandoned", beforeCommit)
	s.crash("committed", afterCommit)
	for range 6 {
		s.awaitCheckBacks()
	}
	s.open()
	s.repeat(txmsg.Ran, "repeated", s.save("repeated/2"))
	s.wantOrders(2)
	s.ship()
	s.wantShipments()
}

// rejectedRequests checks the events, because the alert DedupDeadLetters fires for the outcome Dead.
func rejectedRequests(s *shop) {
	var events []string
	s.observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		events = append(events, fmt.Sprint(e.Outcome, " ", e.Conflict))
	})
	s.open()
	r := request("a")
	r.Fingerprint = "first"
	err := s.want(txmsg.Failed, r, s.saveThen("a/1", nil, func() error { return dedup.Permanent(pushtest.ErrBoom) }))
	if !errors.Is(err, pushtest.ErrBoom) {
		s.Errorf("got %v, want the function's error", err)
	}
	s.want(txmsg.Ran, r, s.save("a/2"))
	r.Fingerprint = "second"
	s.want(txmsg.Conflict, r, s.save("a/3"))
	if want := []string{"failed false", "ran false", "deferred true"}; !slices.Equal(events, want) {
		s.Errorf("got the events %q, want %q", events, want)
	}
}

// Clients repeat each order until it succeeds, while the two instances of the service are killed in turn.
func TestRequestsSurviveKills(t *testing.T) {
	tier.Require(t, tier.Long)
	const total, kills, clients = 3000, 5, 16
	onDatabases(t, func(s *shop) {
		s.SendTimeout = 10 * time.Second // The proxy drops replies while a connection is congested.
		var urls [2]atomic.Pointer[string]
		var kill [2]func()
		start := func(i int) {
			var url string
			url, kill[i] = s.spawn("")
			urls[i].Store(&url)
		}
		start(0)
		start(1)
		s.ship()
		var next, allowed, done, repeats, duplicates atomic.Int64
		order := func(n int64) {
			for try := n; s.Context().Err() == nil; try++ {
				if n > allowed.Load() { // The orders must not run out while an instance restarts.
					time.Sleep(time.Millisecond)
					continue
				}
				switch post(http.DefaultClient, *urls[try%2].Load(), fmt.Sprint("order-", n)) {
				case txmsg.Duplicate.String():
					duplicates.Add(1)
					fallthrough
				case txmsg.Ran.String():
					done.Add(1)
					return
				}
				repeats.Add(1)
			}
		}
		var running sync.WaitGroup
		s.Cleanup(running.Wait)
		for range clients {
			running.Go(func() {
				for n := next.Add(1); n <= total; n = next.Add(1) {
					order(n)
				}
			})
		}
		const share = total / (kills + 1)
		answered := func() int { return int(done.Load()) }
		for i := range kills {
			allowed.Add(share)
			wait.UntilCount(s.T, "more orders", int(allowed.Load())-share/2, answered)
			kill[i%2]()
			start(i % 2)
		}
		allowed.Store(total)
		wait.UntilCount(s.T, "all orders", total, answered)
		messages := s.wantOrders(total)
		numbers := map[string]bool{}
		for _, note := range s.rows("orders") {
			no, _, _ := strings.Cut(note, "/")
			numbers[no] = true
		}
		if len(numbers) != total {
			s.Errorf("got rows for %d orders, want %d", len(numbers), total)
		}
		s.wantShipments()
		s.Logf("figure: requests=%d kills=%d repeats=%d duplicates=%d orders_with_row=%d messages=%d consumer_runs=%d",
			total, kills, repeats.Load(), duplicates.Load(), len(numbers), messages, len(s.rows("shipments")))
	})
}
