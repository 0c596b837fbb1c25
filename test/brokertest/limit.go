package brokertest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// limitScenarios count handler runs to check that options such as Retries and MaxAttempts take effect.
func limitScenarios() []scenario {
	return []scenario{
		{name: "a duplicate of a retried message is skipped", short: true, run: duplicateAfterRetry},
		{name: "the whole body can be the key", run: bodyAsKey},
		{name: "shadow mode runs a duplicate and reports it", run: shadowRunsDuplicate},
		{name: "Retries bounds the runs", run: retriesBoundRuns},
		{name: "MaxAttempts bounds the runs", run: maxAttemptsBoundRuns},
		{name: "MaxConsumeTime bounds a run", run: maxConsumeBoundsRun},
		{name: "retentions that end before a takeover are rejected", run: shortRetentionIsRejected},
		{name: "orders wait until a mistyped key is corrected", short: true, run: MistypedKey},
		{name: "dead letters of a mistyped key run after it is corrected", short: true, run: MistypedKeyAfterRetries},
		{name: "a message without its key can run, with a warning", run: missingKeyRuns},
		{name: "a message without its key can be a dead letter", short: true, run: missingKeyIsDeadLetter},
		{name: "a key function can ask for a later try", short: true, run: keyFunctionAsksForRetry},
		{name: "a changed key is rejected at startup", short: true, run: changedKey},
		{name: "a changed key skips nothing if the store was down at the start", run: changedKeyInOutage},
	}
}

// parallelScenarios need several handlers to run concurrently for one queue.
func parallelScenarios() []scenario {
	all := []scenario{
		{name: "an outage of the store on the last try makes no dead letter", run: outageOnLastTry},
		{name: "a hung order with 150 resends does not hold up other orders", short: true, run: hungOrder},
	}
	for _, n := range []int{1, 4, 32} {
		all = append(all, scenario{name: fmt.Sprintf("Parallel %d bounds the handlers", n), run: parallelBounds(n)})
	}
	return all
}

// bodyAsKey uses long binary bodies that differ only in their last byte. Their keys must be the same in a retry, a
// duplicate and the search for a replay.
func bodyAsKey(f *Fixture) {
	f.Options.Key = key.Body()
	f.Options.Retries = 1
	f.Handle = FailByKey
	order := func(id string, last byte) Message {
		return Message{Body: append(bytes.Repeat([]byte("secret\x00\xff"), 2000), last), Headers: Order(id).Headers}
	}
	f.Create(Orders, 1)
	c := f.Consume()
	f.AwaitLog("the consumer is running", "topics="+f.Name(Orders), "key=body", "store=memory")
	f.Send(Orders, order("retry", 1))
	f.AwaitRuns(2, "retry")
	dead := order("dead", 2)
	f.Send(Orders, order("duplicate", 1), dead)
	f.AwaitDeadLetter("dead")
	if f.Operator(f.Store, f.Options) != nil {
		awaitInventory(f, "error")
		f.Replay(fmt.Sprintf("%x", sha256.Sum256(dead.Body)))
		f.Await("the replay", func() bool { return f.Runs()["dead"] > 1+f.Options.Retries })
	}
	f.Must(c.Stop())
	if f.Runs()["duplicate"] > 0 || strings.Contains(f.Logged(), "secret") {
		f.Error("the duplicate has run, or a body is in the log")
	}
}

func duplicateAfterRetry(f *Fixture) {
	f.Handle = FailByKey
	f.Create(Orders, 1)
	c := f.Consume()
	ids := f.SendOrders("retry", 10)
	f.AwaitRuns(2, ids...)
	f.SendOrders("retry", 10)
	f.AwaitRuns(1, f.SendOrders("last", 1)...)
	f.Must(c.Stop())
	f.AwaitRuns(2, ids...)
}

func shadowRunsDuplicate(f *Fixture) {
	f.Options.Policy.Mode = dedup.Shadow
	f.Create(Orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("order", 1)...)
	f.AwaitRuns(2, f.SendOrders("order", 1)...)
	f.AwaitLog("shadow=true", "duplicate=true", "order-0")
}

func retriesBoundRuns(f *Fixture) {
	f.Handle = FailByKey
	f.Options.Retries = 3
	f.Create(Orders, 1)
	f.Consume()
	failMessages(f, "once")
}

func maxAttemptsBoundRuns(f *Fixture) {
	f.Handle = FailByKey
	f.Options.Retries = 5
	f.Options.Policy.MaxAttempts = 2
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("dead"))
	f.AwaitDeadLetter("dead")
	f.AwaitRuns(2, "dead")
}

func maxConsumeBoundsRun(f *Fixture) {
	f.Options.Policy = dedup.Policy{Lease: time.Second, MaxConsumeTime: 2 * time.Second}
	f.Handle = func(ctx context.Context, _ Message, run int) error {
		if run > 1 {
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	}
	f.Create(Orders, 1)
	f.Consume()
	f.AwaitRuns(2, f.SendOrders("slow", 1)...)
}

func shortRetentionIsRejected(f *Fixture) {
	f.Options.Policy = dedup.Policy{
		Lease: 100 * time.Millisecond, MaxConsumeTime: 200 * time.Millisecond,
		Retention: time.Minute, AttemptRetention: 15 * time.Second,
	}
	f.Create(Orders, 1)
	_, err := f.TryConsume()
	for _, field := range []string{"Policy.Retention", "Policy.AttemptRetention"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			f.Errorf("got %v, want an error that names %s", err, field)
		}
	}
}

// MistypedKey is the scenario in which the path of the key has a typo. It is corrected while the orders are still being
// retried.
func MistypedKey(f *Fixture) {
	f.Options.Retries = 100
	var retries atomic.Int64
	f.Options.Guard.Observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		if e.Redelivered {
			retries.Add(1)
		}
	})
	start := time.Now()
	mistyped := consumeWithMistypedKey(f)
	f.AwaitLog("level=WARN", "json:order.nr", "correct the topic's Key")
	f.Await("two retries", func() bool { return retries.Load() >= 2 })
	warnings := strings.Count(f.Logged(), "correct the topic's Key")
	if most := 1 + int(time.Since(start)/(10*time.Second)); warnings > most {
		f.Errorf("got %d warnings about the key, want at most %d", warnings, most)
	}
	correctKey(f, mistyped)
	f.Await("the duplicates to be skipped", func() bool { return f.counts().Skipped >= 3 })
	awaitEachOrderOnce(f)
	awaitInventory(f)
}

// MistypedKeyAfterRetries is like [MistypedKey], but the typo is corrected only when the orders are dead letters.
func MistypedKeyAfterRetries(f *Fixture) {
	f.Options.Retries = 1
	if f.usersClient { // The user sends the dead letters again, and can read them in order only from a single queue.
		f.Create(DeadLetters, 1)
	}
	mistyped := consumeWithMistypedKey(f)
	awaitInventory(f, slices.Repeat([]string{"no key"}, len(ordersWithDuplicates))...)
	f.Await("the dead letters", func() bool { return len(f.Read(DeadLetters)) == len(ordersWithDuplicates) })
	correctKey(f, mistyped)
	f.replayAll()
	awaitEachOrderOnce(f)
}

var ordersWithDuplicates = []string{"A1", "A1", "A2", "A3", "A2", "A3"}

// consumeWithMistypedKey sends ordersWithDuplicates to a new consumer, and waits until its log says what to do.
func consumeWithMistypedKey(f *Fixture) Consumer {
	f.Options.Key = key.JSON("order.nr")
	f.Create(Orders, 1)
	c := f.Consume()
	for _, id := range ordersWithDuplicates {
		m := Order(id)
		m.Body = fmt.Appendf(nil, `{"order":{"no":%q}}`, id)
		f.Send(Orders, m)
	}
	f.Await("a message without a key", func() bool { return strings.Contains(f.Logged(), "no business key") })
	f.AwaitRuns(0, ordersWithDuplicates...)
	f.AwaitLog("level=ERROR", "json:order.nr", "correct it and restart", "replay")
	return c
}

func correctKey(f *Fixture, mistyped Consumer) {
	f.Must(mistyped.Stop())
	f.AwaitRuns(0, ordersWithDuplicates...)
	f.Options.Key = key.JSON("order.no")
	f.Consume()
}

func awaitEachOrderOnce(f *Fixture) {
	f.AwaitRuns(1, ordersWithDuplicates...)
	f.mu.Lock()
	defer f.mu.Unlock()
	if (f.Ordered || f.usersClient) && !slices.IsSorted(f.sequence) {
		f.Errorf("the orders ran as %v, want them in order", f.sequence)
	}
}

func missingKeyRuns(f *Fixture) {
	f.Options.Key = key.Property("absent")
	f.Options.MissingKey = key.MissingRun
	f.Create(Orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("keyless", 3)...)
	f.AwaitLog("level=WARN", "no business key")
}

func missingKeyIsDeadLetter(f *Fixture) {
	f.Options.Key = key.Property("absent")
	f.Options.MissingKey = key.MissingDeadLetter
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("keyless"))
	f.AwaitDeadLetter("keyless")
	f.AwaitRuns(0, "keyless")
	awaitInventory(f, "no key")
}

func keyFunctionAsksForRetry(f *Fixture) {
	const delay = 3 * time.Second
	var failedAt atomic.Pointer[time.Time]
	f.Options.MissingKey = key.MissingDeadLetter
	f.Options.Key = key.Func(func(m *key.Message) (string, error) {
		now := time.Now()
		if failedAt.CompareAndSwap(nil, &now) {
			return "", dedup.RetryAfter(errors.New("the registry is down"), delay)
		}
		if waited := now.Sub(*failedAt.Load()); waited < delay-time.Millisecond { // Brokers count in milliseconds.
			f.Errorf("the key function was called again after %v, want at least %v", waited, delay)
		}
		return m.Property(IDHeader), nil
	})
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("later"))
	f.AwaitRuns(1, "later")
}

// outageOnLastTry checks that a store outage during a message's last retry does not make it a dead letter, although
// the handler loses its lease and fails.
func outageOnLastTry(f *Fixture) {
	records := &faultyStore{Store: f.Store}
	f.Store = records
	f.Options.Retries = 1
	f.Options.Policy.Lease = 3 * time.Second
	var canceled atomic.Int64
	f.Handle = func(ctx context.Context, _ Message, run int) error {
		switch run {
		case 1:
			return ErrHandler
		case 2:
			<-ctx.Done()
			canceled.Add(1)
			return ctx.Err()
		}
		return nil
	}
	f.Create(Orders, 1)
	f.Consume()
	ids := f.SendOrders("healthy", 10)
	f.AwaitRuns(2, ids...)
	records.failRenewals.Store(true)
	f.Await("the leases to end", func() bool { return canceled.Load() == int64(len(ids)) })
	records.failRenewals.Store(false)
	f.Await("the third runs", func() bool {
		if dead := f.Read(DeadLetters); len(dead) > 0 {
			f.Fatalf("got %d dead letters, want none", len(dead))
		}
		return !slices.ContainsFunc(ids, func(id string) bool { return f.Runs()[id] < 3 })
	})
}

// parallelBounds returns a scenario that checks that Options.Parallel = n allows exactly n concurrent handlers.
func parallelBounds(n int) func(*Fixture) {
	return func(f *Fixture) {
		var running, tooMany atomic.Int64
		open := make(chan struct{})
		f.Options.Parallel = n
		f.Handle = func(ctx context.Context, m Message, run int) error {
			defer running.Add(-1)
			if running.Add(1) > int64(n) {
				tooMany.Add(1)
			}
			select {
			case <-open:
			case <-f.Context().Done():
			}
			time.Sleep(2 * time.Millisecond)
			return nil
		}
		f.Create(Orders, 4)
		f.Must(f.Consume().Stop())
		backlog := f.SendOrders("backlog", 400, 0, 1, 2, 3)
		f.Consume()
		f.Await("all handlers to run", func() bool { return running.Load() >= int64(n) })
		close(open)
		f.AwaitRuns(1, backlog...)
		if got := tooMany.Load(); got > 0 {
			f.Errorf("%d handlers started while %d others were running, want none", got, n)
		}
	}
}

// hangOn blocks the handler for every key with this prefix, until release is called or the test ends.
func hangOn(f *Fixture, prefix string) (release func()) {
	released, release := context.WithCancel(f.Context())
	f.Handle = func(_ context.Context, m Message, _ int) error {
		if strings.HasPrefix(m.Headers[IDHeader], prefix) {
			<-released.Done()
		}
		return nil
	}
	return release
}

// hungOrder sends more duplicates of a running order than any listener has workers by default. All of them must be
// skipped in the end, so none has become a dead letter.
func hungOrder(f *Fixture) {
	const resends = 150
	var skipped atomic.Int64
	f.Options.Guard.Observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		if e.Outcome == dedup.Skipped {
			skipped.Add(1)
		}
	})
	f.Options.Retries = 16
	release := hangOn(f, "hung")
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("hung"))
	f.AwaitRuns(1, "hung")
	f.Send(Orders, slices.Repeat([]Message{Order("hung")}, resends)...)
	f.AwaitRuns(1, f.SendOrders("other", 100)...)
	release()
	f.Await("the duplicates to be skipped", func() bool { return skipped.Load() >= resends })
	f.AwaitRuns(1, "hung")
}

func slowTopic(f *Fixture) {
	workers := 20 // the default of the RocketMQ listeners
	if f.Ordered {
		workers = 1
	}
	f.Options.WithMails = true
	release := hangOn(f, "mail")
	f.Create(Orders, 1)
	f.Create(Mails, 1)
	f.Cleanup(func() { f.Delete(Mails) })
	f.Consume()
	mails := make([]Message, 400)
	for i := range mails {
		mails[i] = Order(fmt.Sprint("mail-", i))
	}
	f.Send(Mails, mails...)
	f.Await("the mails to take all workers", func() bool { return len(f.Runs()) >= workers })
	orders := f.SendOrders("order", 20)
	f.AwaitRuns(1, orders...)
	if got := len(f.Runs()) - len(orders); got != workers {
		f.Errorf("got %d running mails, want %d", got, workers)
	}
	release()
	f.Await("all mails to run", func() bool { return len(f.Runs()) == len(orders)+len(mails) })
}

// runByCustomer sets up the tests of a changed business key. It consumes one order keyed by customer instead of
// order ID, which leaves a record "new-0" that a later order with that ID would collide with.
func runByCustomer(f *Fixture) {
	f.Create(Orders, 1)
	correct := f.Options
	f.Options.Key = key.Property("customer")
	f.Options.Policy.Mode = dedup.Shadow
	c := f.Consume()
	m := Order("old")
	m.Headers["customer"] = "new-0"
	f.Send(Orders, m)
	f.AwaitRuns(1, "old")
	f.Must(c.Stop())
	f.Options = correct
}

func changedKey(f *Fixture) {
	runByCustomer(f)
	_, err := f.TryConsume()
	parts := []string{"property:customer", "undo it", "same_key_as", "v2:{property:" + IDHeader + "}", "run again"}
	if err == nil || !hasAll(err.Error(), parts) {
		f.Fatalf("got %v, want an error with all three choices, and the risk of the last", err)
	}
	f.Options.Key = key.Template("v2:{property:" + IDHeader + "}")
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("new", 2)...)
}

// noKeySettings is a store that, while down is true, fails to read how each topic's business key was configured.
type noKeySettings struct {
	*memstore.Store
	down atomic.Bool
}

func (s *noKeySettings) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	if s.down.Load() && strings.HasPrefix(groups[0], "key setting") {
		return nil, errors.New("the store is down")
	}
	return s.Store.GetMetadata(ctx, groups)
}

func changedKeyInOutage(f *Fixture) {
	runByCustomer(f)
	s := &noKeySettings{Store: f.Store.(*memstore.Store)}
	s.down.Store(true)
	f.Store = s
	f.Options.Retries = 8
	c := f.Consume()
	s.down.Store(false)
	ids := f.SendOrders("new", 1)
	f.AwaitLog("level=ERROR", "same_key_as")
	f.AwaitGauge(c, "broker_problems", 1)
	f.Must(c.Stop())
	f.ExpireRecords()
	f.Consume()
	f.AwaitRuns(1, ids...)
}
