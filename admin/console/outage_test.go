package console_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestNewDeadLettersAppearSoonAfterTheBrokerIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &stalledBroker{resumed: make(chan struct{})}
		s := newEmptySite(ops.Options{Broker: broker})
		time.AfterFunc(20*time.Second, func() { close(broker.resumed) })
		s.ask(t.Context(), "GET", "/keys", "")
		<-broker.resumed
		synctest.Wait()
		s.addDeadLetter(t, "card declined", "")
		time.Sleep(12 * time.Second) // An open page needs up to 2 s more.
		if page := s.overview(t, "en"); !strings.Contains(page, "1 × card declined") {
			t.Errorf("want the new dead letter in\n%s", page)
		}
	})
}

// distantStore needs a second for each read of metadata.
type distantStore struct{ store.Store }

func (s distantStore) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	if !sleep.For(ctx, time.Second) {
		return nil, &store.Error{Driver: "distant", Op: "get", Class: store.NotApplied, Err: ctx.Err()}
	}
	return s.Store.GetMetadata(ctx, groups)
}

func TestASlowStoreIsNotTakenForAFrozenOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newEmptySite(ops.Options{})
		s.addConsumer(t, "billing", "a/1", "keys")
		a, err := ops.New(distantStore{s}, ops.Options{Application: "billing"})
		if err != nil {
			t.Fatal(err)
		}
		s.handler = console.New((*admin.Admin)(a), console.Options{})
		if code, page := s.ask(t.Context(), "GET", "/keys", "status=done"); code != http.StatusOK {
			t.Errorf("got %d and\n%s", code, page)
		}
		time.Sleep(time.Minute) // The page's background queries end.
	})
}

func TestOnlyAStoreThatIsAlwaysSlowToScanIsSpared(t *testing.T) {
	for name, c := range map[string]struct {
		slowScans int
		wantFresh bool
	}{"one freeze": {1, true}, "always slow": {100, false}} {
		synctest.Test(t, func(t *testing.T) {
			s := newEmptySite(ops.Options{})
			s.ask(t.Context(), "GET", "/keys", "status=done")
			s.scan = func(ctx context.Context, q store.Query) (store.Page, error) {
				if c.slowScans--; c.slowScans >= 0 {
					time.Sleep(15 * time.Second)
				}
				return s.Store.Scan(ctx, q)
			}
			for range 2 {
				time.Sleep(2 * time.Second)
				s.ask(t.Context(), "GET", "/keys", "status=done")
			}
			s.add(t, store.StatusDone, order("A1"))
			time.Sleep(12 * time.Second)
			if _, page := s.ask(t.Context(), "GET", "/keys", "status=done"); strings.Contains(page, "A1") != c.wantFresh {
				t.Errorf("%s: want the new key: %v, got\n%s", name, c.wantFresh, page)
			}
		})
	}
}

func TestWaitingVisitorsShareAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newEmptySite(ops.Options{})
		s.scan = func(ctx context.Context, _ store.Query) (store.Page, error) {
			sleep.For(ctx, 4*time.Second)
			return store.Page{}, errStoreDown
		}
		impatient, leave := context.WithTimeout(t.Context(), time.Second)
		defer leave()
		go s.ask(impatient, "GET", "/keys", "status=done")
		synctest.Wait()
		start := time.Now()
		var visitors sync.WaitGroup
		for range 5 {
			visitors.Go(func() {
				_, page := s.ask(t.Context(), "GET", "/keys", "status=done")
				if got := time.Since(start); got != 5*time.Second || !strings.Contains(page, "connection refused") {
					t.Errorf("got a page after %v, want the failure of one whole scan after 5s in\n%s", got, page)
				}
			})
		}
		visitors.Wait()
	})
}

func TestEveryPageReportsAFrozenStoreWithinTenSeconds(t *testing.T) {
	for _, request := range []string{
		"GET /?", "GET /keys?", "GET /letters?", "GET /find?q=A1", "GET /pause?topic=orders", "GET /events?",
		"GET /events?page=keys", "POST /pause?topic=orders&reason=outage&job=a",
	} {
		for _, delay := range []time.Duration{1500 * time.Millisecond, 4 * time.Second, 22 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				s := newEmptySite(ops.Options{})
				s.addConsumer(t, "billing", "a/1", "keys")
				go s.ask(t.Context(), "GET", "/events", "")
				synctest.Wait()
				s.frozenUntil.Store(time.Now().Add(time.Minute).UnixNano())
				defer time.Sleep(2 * time.Minute) // Background queries must end before the test does.
				time.Sleep(delay)
				method, address, _ := strings.Cut(request, " ")
				path, form, _ := strings.Cut(address, "?")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if path == "/events" {
					time.AfterFunc(10*time.Second, cancel)
				}
				start := time.Now()
				_, page := s.ask(ctx, method, path, form)
				isLate := path != "/events" && time.Since(start) > 10*time.Second
				if isLate || !strings.Contains(page, "The store is not responding") {
					t.Errorf("%s, %v into the freeze: got after %v\n%.2000s", request, delay, time.Since(start), page)
				}
				if strings.Contains(page, "in progress") && strings.Contains(page, "changed nothing") {
					t.Errorf("%s: a running change is said to have changed nothing in\n%s", request, page)
				}
			})
		}
	}
}

func TestAReloadRightAfterConfirmingShowsTheRunningChange(t *testing.T) {
	t.Parallel()
	in := prepareOutage(t, "declined")
	page := in.handler
	impatient := make(chan struct{}) // The visitor reloads if the server holds back the page of the change.
	in.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/impatient":
			select {
			case <-impatient:
			case <-r.Context().Done():
			}
			return
		case "/result":
			defer time.AfterFunc(300*time.Millisecond, func() {
				select {
				case impatient <- struct{}{}:
				default:
				}
			}).Stop()
		}
		page.ServeHTTP(w, r)
	})
	in.open(t)
	in.sending.Lock()
	defer in.sending.Unlock()
	in.Open(in.address + "change?action=replay&message=all&lang=en")
	in.Type("[name=reason]", "fixed")
	in.Run(`fetch('impatient').then(() => location.reload(), () => {})`)
	in.Click("main .main")
	in.Await("#progress")
	in.Run(`location.reload()`)
	in.Await("#progress")
}

func TestAStoppedStoreIsShownWhileARowIsTicked(t *testing.T) {
	t.Parallel()
	for page, want := range map[string]string{"letters": "#failure .alert", "keys": "#failure .alert", "": "#health [role=alert]"} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			in := newOutage(t, "declined")
			w := status.NewWriter(in.site, "billing", store.NewOwner())
			if err := w.SendReport(t.Context(), status.ProcessState{Gauges: map[string]float64{"losses_total": 0}}); err != nil {
				t.Fatal(err)
			}
			in.Open(in.address + page + "?lang=en")
			in.Run(`document.getElementById('all')?.click()`)
			in.down.Store(true)
			in.shows(want, "The store is not responding")
			in.shows("#stale:not([hidden])", "s ago")
			if page == "" {
				in.shows("#state", "lost records: unknown")
			} else {
				in.shows(".selection", "Selected: 1")
			}
			in.down.Store(false)
			in.Await("main:not(:has(#failure .alert)) #stale[hidden]")
		})
	}
}

func TestAnErrorPageNamesTheServerAndSaysWhetherAnythingWasChanged(t *testing.T) {
	t.Parallel()
	in := newOutage(t, "declined")
	defer in.Errors() // The browser reports the status of each error page.
	submit := func(path string, fail func(bool)) {
		in.Open(in.address + path + "&lang=zh")
		in.Type("[name=reason]", "已修复")
		fail(true)
		in.Click("main .main")
	}
	const replay = "change?action=replay&message=all"
	submit(replay, in.refuses.Store)
	in.shows("#outage", "Broker 无响应，或无法处理请求。本次请求没有做任何修改。")
	in.shows("#outage ~ .alert", "connection refused")
	in.refuses.Store(false)

	submit(replay, in.down.Store)
	in.shows("#outage", "存储无响应。本次请求没有做任何修改。")
	for _, path := range []string{"letters?", "keys?", "find?q=A0", "configuration?", replay, "pause?topic=orders"} {
		wait.Until(t, "the cached settings to expire", func() bool {
			in.Open(in.address + path + "&lang=en")
			return in.Run(`return String(!!document.getElementById('outage'))`) == "true"
		})
		in.shows("#outage", "The store is not responding. This request changed nothing.")
		in.shows("#outage ~ .alert", "connection refused")
	}
	if got := in.sent.Load(); got != 0 {
		t.Errorf("got %d messages, want none", got)
	}
}

func TestAChangeThatFailsHalfwayDoesNotClaimThatNothingWasChanged(t *testing.T) {
	const unknown = "may have been made"
	synctest.Test(t, func(t *testing.T) {
		o := newDoneOrder(t)
		send := o.Messages[0].Send
		o.Messages[0].Send = func(ctx context.Context) error {
			return errors.Join(send(ctx), errors.New("the response was lost"))
		}
		o.submit(t, o.confirmation(t, "/change", replayA1)+"&force=1", unknown, 2)
	})
	synctest.Test(t, func(t *testing.T) {
		s := newEmptySite(ops.Options{})
		s.addConsumer(t, "billing", "a/1", "keys")
		form := s.confirmation(t, "/pause", "topic=orders") + "&force=" + s.forceOf(t)
		s.afterPut = func() { s.down.Store(true) }
		if _, page := s.ask(t.Context(), "POST", "/pause", form); !strings.Contains(page, unknown) {
			t.Errorf("want %q for a pause that was saved in\n%s", unknown, page)
		}
	})
}

func (s *site) forceOf(t *testing.T) string {
	_, page := s.ask(t.Context(), "GET", "/pause", "topic=orders")
	return strings.TrimSpace(matches(page, `(?s)name="force".*?value="(\w+)"`))
}

func (s *site) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	if s.afterPut != nil {
		defer s.afterPut()
	}
	return s.Store.PutMetadata(ctx, entries)
}

// expire adds a dead letter whose key has no record.
func (in *outage) expire(t *testing.T, id string, conflict bool) {
	t.Helper()
	letter := status.Failure{
		Key: order(id), Number: numberOf(order(id)), MessageID: "m" + id, Error: "error", ErrorText: "declined", Conflict: conflict,
	}
	if err := status.SaveDeadLetters(t.Context(), in.site, letter); err != nil {
		t.Fatal(err)
	}
}

func (in *outage) isDone(t *testing.T, id string) bool {
	r, _ := in.Get(t.Context(), order(id)) // An error shows as no status.
	return r.Status == store.StatusDone
}

func TestMarkingAGroupAsDoneCoversExpiredRecordsAndNamesWhatItSkips(t *testing.T) {
	t.Parallel()
	in := newOutage(t, "declined", "declined", "closed")
	in.expire(t, "expired", false)
	overGRPC := status.Failure{Key: order("A0"), Number: 55, Error: "error", ErrorText: "declined"} // A0 once more
	in.Messages[0].OtherNumber = overGRPC.Number
	if err := status.SaveDeadLetters(t.Context(), in.site, overGRPC); err != nil {
		t.Fatal(err)
	}
	in.add(t, store.StatusRetrying, order("A1")) // a newer message
	in.Open(in.address + "?lang=en")
	in.Click(`#dead [href*="action=mark-done"][href*=declined]`)
	in.confirm("2 of 3 changed")
	in.shows(".keys", "A1")
	in.shows(".keys .error", "another message")
	for id, want := range map[string]bool{"A0": true, "expired": true, "A1": false, "A2": false} {
		if got := in.isDone(t, id); got != want {
			t.Errorf("%s is done: got %v, want %v", id, got, want)
		}
	}
	in.Open(in.address + "?lang=en")
	in.shows("#open", "Open dead letters: 2.")
}

func TestMarkingAGroupAsDoneNeverStopsANewerMessage(t *testing.T) {
	k := order("last")
	failTransaction := func(t *testing.T, in *outage) { // It leaves the record as it was.
		w := status.NewWriter(in.site, "billing", store.NewOwner())
		w.AddMetadata(k, status.MetaError, "error", time.Hour)
		w.AddRetrying(status.Failure{Key: k, Number: 7}, time.Hour)
		if err := w.Send(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for name, newer := range map[string]func(*testing.T, *outage){
		"running":            func(t *testing.T, in *outage) { in.add(t, store.StatusRunning, k) },
		"retrying":           func(t *testing.T, in *outage) { in.add(t, store.StatusRetrying, k) },
		"failed transaction": failTransaction,
		"another error": func(t *testing.T, in *outage) {
			other := status.Failure{Key: k, Number: 7, Error: "timeout"}
			if err := status.SaveDeadLetters(t.Context(), in.site, other); err != nil {
				t.Fatal(err)
			}
		},
		"conflict": func(t *testing.T, in *outage) { in.expire(t, k.ID, true) },
	} {
		for _, c := range []struct{ hasRecord, duringChange bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
			if (name == "conflict" || name == "another error") && c.duringChange {
				continue
			}
			t.Run(fmt.Sprintf("%s %+v", name, c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					in := prepareOutage(t, "declined")
					time.Sleep(time.Minute)
					if in.expire(t, k.ID, false); c.hasRecord {
						in.kill(t, k.ID, "declined")
					}
					time.Sleep(time.Minute)
					if !c.duringChange {
						newer(t, in)
						time.Sleep(time.Minute)
					}
					form := in.confirmation(t, "/change", "action=mark-done&error=*declined") + "&force=1"
					if c.duringChange {
						time.AfterFunc(time.Millisecond, func() { newer(t, in) }) // after the checks, before the first write
					}
					_, page := in.ask(t.Context(), "POST", "/change", form)
					if in.isDone(t, k.ID) || !strings.Contains(page, "1 of 2 changed") || !strings.Contains(page, "</span>last<") {
						t.Errorf("want the key skipped and named in\n%s", page)
					}
				})
			})
		}
	}
}

func TestASlowReplayShowsTheRealStatusesAndOneSummary(t *testing.T) {
	t.Parallel()
	var result string
	synctest.Test(t, func(t *testing.T) { // The replay waits for its runs for too long to use real time.
		in := prepareOutage(t, slices.Repeat([]string{"declined"}, 210)...)
		for i := range in.Messages {
			m := &in.Messages[i]
			switch {
			case i < 20:
				m.Send = func(ctx context.Context) error {
					claim := store.Claim{Key: m.Key, Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour}
					_, err := contract.Single(in.site).Claim(ctx, claim)
					return err
				}
			case i >= 66:
				m.Send = func(context.Context) error { return nil }
			}
		}
		_, result = in.ask(t.Context(), "POST", "/change", in.confirmation(t, "/change", "action=replay&message=all"))
	})
	shown := newEmptySite(ops.Options{})
	files := shown.handler
	shown.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/result" {
			fmt.Fprint(w, result)
			return
		}
		files.ServeHTTP(w, r)
	})
	b, address := browse(t, shown)
	b.Open(address + "result")
	const count = `return ['running', 'retrying', 'dead'].map(s => document.querySelectorAll('.badge.' + s).length)`
	if got := b.Run(count); got != "20,144,0" {
		t.Errorf("got %s running, retrying and dead rows, want 20,144,0", got)
	}
	showsIn(t, b)(".next[role=status]", "46 of 210 done. Sent, but not finished when the wait ended: 164 (running: 20).")
}

func TestADismissedKeyShowsTheTimeOfItsDismissal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := prepareOutage(t, "declined")
		time.Sleep(10 * time.Minute)
		in.ask(t.Context(), "POST", "/change", in.confirmation(t, "/change", "action=dismiss&message=all"))
		dismissed := time.Now().Format("15:04:")
		time.Sleep(4*time.Minute + time.Second)
		for path, want := range map[string]string{"/find": "for 4 min", "/keys": dismissed} {
			if _, page := in.ask(t.Context(), "GET", path, "q=A0"); !strings.Contains(page, want) {
				t.Errorf("want %q in\n%s", want, page)
			}
		}
	})
}

func TestTheListsNameABrokerThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := prepareOutage(t, "declined")
		in.addConsumer(t, "billing", "a/1", "keys")
		in.refuses.Store(true)
		for language, want := range map[string]string{"en": "The broker is not responding", "zh": "Broker 无响应"} {
			if page := in.overview(t, language); strings.Count(page, want) != 2 {
				t.Errorf("want %q for the dead letters and the lag in\n%s", want, page)
			}
			for _, path := range []string{"/letters", "/keys", "/find"} {
				if _, page := in.ask(t.Context(), "GET", path, "q=A0&lang="+language); !strings.Contains(page, want) {
					t.Errorf("%s: want %q in\n%s", path, want, page)
				}
			}
		}
	})
}

func TestMarkingAGroupAsDoneNamesAnOrderThatIsRetryingAfterAReplay(t *testing.T) {
	for _, c := range []struct{ hasRecord, whileFormIsOpen bool }{{false, false}, {true, false}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			in := prepareOutage(t, "declined", "declined")
			in.Messages[1].Send = func(ctx context.Context) error {
				if c.hasRecord {
					in.add(t, store.StatusRetrying, order("A1"))
				}
				return nil
			}
			const group = "action=mark-done&error=*declined"
			time.Sleep(time.Minute)
			form := in.confirmation(t, "/change", group)
			replay := in.confirmation(t, "/change", "action=replay&key="+order("A1").String())
			in.handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/change?"+replay, nil))
			time.Sleep(5 * time.Minute)
			if !c.whileFormIsOpen {
				form = in.confirmation(t, "/change", group)
			}
			_, page := in.ask(t.Context(), "POST", "/change", form+"&force=1")
			named := strings.Contains(page, "</span>A1</a>") && strings.Contains(page, "can still run")
			if !named || !strings.Contains(page, "1 of 2 changed") || in.isDone(t, "A1") || strings.Contains(page, "Left out") {
				t.Errorf("%+v: want the key skipped and named in\n%s", c, page)
			}
		})
	}
}

func TestAKeysPageSaysWhetherItsDeadLetterIsOpen(t *testing.T) {
	for action, want := range map[string]string{
		"": `badge dead">open<`, "replay": `badge done">closed<`, "mark-done": `badge done">closed<`,
		"dismiss": `badge dismissed">`,
	} {
		synctest.Test(t, func(t *testing.T) {
			in := prepareOutage(t, "declined")
			in.addConsumer(t, "billing", "a/1", "keys")
			time.Sleep(time.Minute)
			if action != "" {
				in.ask(t.Context(), "POST", "/change", in.confirmation(t, "/change", "error=*declined&action="+action))
			}
			_, page := in.ask(t.Context(), "GET", "/find", "q=A0")
			record, messages, _ := strings.Cut(page, "Messages on the broker")
			if !strings.Contains(messages, want) || strings.Contains(messages, "badge dead") != (action == "") {
				t.Errorf("%q: want %s in\n%s", action, want, messages)
			}
			if action == "" && !strings.Contains(record, "attempts<dd>at most 1") {
				t.Errorf("want an upper limit for the attempts in\n%s", record)
			}
		})
	}
}

func TestKeysOffersNoReplayInAPausedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := prepareOutage(t, "declined")
		saved := status.Settings{
			Group: "billing", Application: "billing", Topics: map[string]status.Values{"orders": {status.PauseLimit: "3h"}},
		}
		in.put(t, saved.Metadata(time.Hour)...)
		in.put(t, status.Pause{Topic: "orders", ID: "1", By: "bob", For: time.Hour}.Metadata(status.GroupName{Name: "billing"}))
		in.add(t, store.StatusDead, store.Key{Application: "billing", Topic: "refunds", ID: "R1"})
		for topic, wantRows := range map[string]int{"orders": 0, "refunds": 1, "": 1} {
			_, page := in.ask(t.Context(), "GET", "/keys", "topic="+topic)
			disabled := strings.Contains(page, "disabled>Run again") && strings.Contains(page, "when the topic has resumed")
			rows := strings.Count(page, `data-actions="replay`)
			if rows != wantRows || disabled != (rows == 0) || strings.Contains(page, `value="replay"`) == disabled {
				t.Errorf("%q: got %d rows to run again, want %d in\n%s", topic, rows, wantRows, page)
			}
		}
	})
}

func TestAMistakeInAFormLeadsBackToIt(t *testing.T) {
	for _, c := range []struct{ path, query, typed, want string }{
		{"/change", forget, "reason=+", "Enter a reason"},
		{"/change", forget, "reason=+&lang=zh", "请填写操作原因"},
		{"/change", forget, "reason=%3Cevil%09", `(?s)single line.*value="&lt;evil`},
		{"/unblock", forget, "reason=why", `(?s)placeholder.*value="why"`},
		{"/pause", "topic=orders", "reason=+&for=2h", `(?s)Enter a reason.*value="2h"`},
		{"/pause", "topic=orders&action=resume", "reason=+", "Enter a reason"},
		{"/pause", "topic=orders", "reason=r&for=30", `(?s)with a unit.*value="30"`},
		{"/pause", "topic=orders", "reason=r&for=30&lang=zh", "带单位"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, saved := newPausedSite(t)
			_, page := s.ask(t.Context(), "POST", c.path, c.query+"&job=a&"+c.typed)
			isPlain := !regexp.MustCompile(`invalid argument|参数无效|<evil`).MatchString(page)
			if !isPlain || !strings.Contains(page, `name="reason"`) || !regexp.MustCompile(c.want).MatchString(page) {
				t.Errorf("%+v: want the form and a plain sentence in\n%s", c, page)
			}
			if !s.untouched() || saved().By != "bob" {
				t.Errorf("%+v: got a change, want none", c)
			}
		})
	}
}
