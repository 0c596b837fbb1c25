package console_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// browse serves s below a prefix, as a user's service does. It fails the test if the browser reports an error.
func browse(t *testing.T, s *site) (b *testserver.Browser, address string) {
	server := httptest.NewServer(http.StripPrefix("/dedup", s.handler))
	t.Cleanup(server.Close) // after the browser has closed its event stream
	b = testserver.NewBrowser(t)
	t.Cleanup(func() {
		for _, e := range b.Errors() {
			t.Errorf("the browser reports: %s", e.Message)
		}
	})
	return b, server.URL + "/dedup/"
}

// showsIn returns a function that waits for an element, and wants a text in it.
func showsIn(t *testing.T, b *testserver.Browser) func(selector, want string) {
	return func(selector, want string) {
		t.Helper()
		b.Await(selector)
		if got := b.Run("return document.querySelector(`" + selector + "`).innerText"); !strings.Contains(got, want) {
			t.Fatalf("%s: got %q, want %q", selector, got, want)
		}
	}
}

func checkbox(id string) string { return `[name=key][value="` + order(id).String() + `"]` }

func TestABrowserChangesTheSelectedRowsOnly(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ann")
	s.add(t, store.StatusDead, order("A1"), order("A2"), order("订单3"))
	s.add(t, store.StatusRunning, order("A4"))
	b, address := browse(t, s)
	shows := showsIn(t, b)
	holds := func(want map[string]store.Status) {
		t.Helper()
		for id, status := range want {
			if r, _ := s.Get(t.Context(), order(id)); r.Status != status { // an error shows as no status
				t.Fatalf("%s: got %v, want %v", id, r.Status, status)
			}
		}
	}

	b.Emulate(1400, "light")
	b.Open(address + "keys?topic=orders&lang=en")
	shows("#count", "4 keys")
	b.Click(checkbox("A4"))
	b.Await("[value=mark-done]:disabled")
	b.Click(checkbox("A1"))
	b.Click(checkbox("A4"))
	s.add(t, store.StatusDead, order("A0"))
	b.Run(`return new Promise(done => events.addEventListener('message', m => m.data.includes('::A0') && done()))`)
	b.Click(checkbox("订单3"))
	shows(".selection", "Selected: 2") // the first row has stayed selected through the update
	b.Click("[value=mark-done]")
	b.Type("[name=reason]", "paid by hand")
	holds(map[string]store.Status{"A1": store.StatusDead})
	b.Click("main .main")
	shows(".next[role=status]", "2 of 2 changed")
	holds(map[string]store.Status{"A1": store.StatusDone, "订单3": store.StatusDone, "A0": store.StatusDead, "A2": store.StatusDead})

	b.Emulate(360, "light")
	b.Open(address + "keys?topic=orders&lang=zh")
	b.Click("#all")
	shows(".selection", "已选：5")
	s.add(t, store.StatusDead, order("A5"))
	b.Click("[type=reset]")
	b.Await(checkbox("A5")) // updates go on when nothing is selected
	b.Click("#all")
	if got := b.Run(`return [...document.getElementsByName('action')].map(b => b.value)`); got != "mark-done" {
		t.Errorf("got the actions %q, want none that takes only one key", got)
	}
	b.Click("[value=mark-done]")
	shows("#refused", "其中 3 个")
	b.Type("[name=reason]", "测试数据")
	b.Click("main .main")
	shows(".next[role=status]", "已修改 3 个，共 6 个")
	shows(".keys", "正在消费中")
	holds(map[string]store.Status{"A0": store.StatusDone, "A2": store.StatusDone, "A4": store.StatusRunning, "A5": store.StatusDone})

	b.Open(address + "find?q=billing:orders::A1&lang=en")
	b.Click(".button.forget")
	shows(".alert b", "can repeat work")
	b.Type("[name=reason]", "test data")
	b.Run(`document.querySelector('[name=force]').value = '1'`) // The key is done.
	b.Click("main .main")
	shows(".next[role=status]", "1 of 1 changed")
	holds(map[string]store.Status{"A1": 0, "A2": store.StatusDone})
	if !s.untouched() {
		t.Error("a key that the filter hides has changed")
	}
}

func TestABrowserReplaysAndDismissesDeadLetters(t *testing.T) {
	t.Parallel()
	for language, want := range map[string]struct{ keyless, rejected, why, done, dismissed, none string }{
		"en": {"has no readable key", "0 of 1 done", "steps are gone", "1 of 1 done", "2 of 2 changed", "No dead letter is open"},
		"zh": {"无法读取业务键", "已完成 0 个", "步骤记录已丢失", "已完成 1 个", "已修改 2 个", "没有待处理的死信"},
	} {
		t.Run(language, func(t *testing.T) {
			s := newSite(t, "")
			run := func(ctx context.Context) error {
				return contract.Single(s).CompleteWith(ctx, order("A1"), store.NewOwner(), time.Hour, 0)
			}
			broker := &fakebroker.Broker{Messages: []inspect.Message{
				{Key: order("A1"), Number: 1, ID: "m1", Dead: true, Send: run}, {Key: order(""), Number: 2, ID: "m2", Dead: true},
			}}
			if err := status.SaveDeadLetters(t.Context(), s, status.Failure{Key: order("A1"), Number: 1, Steps: true}); err != nil {
				t.Fatal(err)
			}
			a, _ := ops.New(s, ops.Options{Application: "billing", Broker: broker})
			s.handler = console.New((*admin.Admin)(a), console.Options{Authorize: func(*http.Request) string { return "ann" }})
			b, address := browse(t, s)
			shows := showsIn(t, b)
			apply := func(rows, action, force, result string) {
				t.Helper()
				b.Open(address + "letters?lang=" + language)
				shows(".keys", want.keyless)
				b.Click(rows)
				b.Click("[value=" + action + "]")
				b.Type("[name=reason]", "checked")
				b.Run(`document.getElementsByName('force').forEach(e => e.value = '` + force + `')`)
				b.Click("main .main")
				shows(".next[role=status]", result)
			}
			apply("[aria-label=m1]", "replay", "", want.rejected)
			shows(".error", want.why)
			apply("[aria-label=m1]", "replay", "never-ran", want.rejected)
			apply("[aria-label=m1]", "replay", "1", want.done)
			apply("#all", "dismiss", "", want.dismissed)
			b.Open(address + "?lang=" + language)
			shows("#dead .none", want.none)
			if !s.untouched() {
				t.Error("dismissing has changed a key")
			}
		})
	}
}

func TestABrowserLooksUpADeadLetterWhoseRecordHasExpired(t *testing.T) {
	t.Parallel()
	const id = "urn:shop:order:7"
	s := &site{}
	s.consumeWith(t, "keys", order("A1"), &fakebroker.Broker{Messages: []inspect.Message{
		{Key: order(id), Number: 1, ID: "m1", Dead: true}, {Key: order("only queued"), Number: 2, ID: "m2", Dead: true},
	}})
	letter := status.Failure{Key: order(id), Number: 1, MessageID: "m1", Error: "error", ErrorText: "card declined"}
	if err := status.SaveDeadLetters(t.Context(), s, letter); err != nil {
		t.Fatal(err)
	}
	b, address := browse(t, s)
	shows := showsIn(t, b)
	b.Open(address + "find?lang=en&q=only+queued")
	shows(".letter", "m2")
	for _, text := range []string{id, order(id).String(), "m1"} {
		b.Open(address + "find?lang=en&q=" + url.QueryEscape(text))
		shows(".letter h2", "billing:orders::"+id)
		shows(".letter", "card declined")
		shows(".letter .replay", "Run again")
		shows(".letter .mark-done", "Mark as done")
		if got := b.Run(`return document.body.innerText`); strings.Contains(got, "no record") {
			t.Errorf("%s: got %q, want only the dead letter", text, got)
		}
	}
	b.Click(".letter .dismiss")
	b.Type("[name=reason]", "canceled")
	b.Click("main .main")
	shows(".next[role=status]", "1 of 1 changed")
}

// outage is a site with a broker, on which a browser is open.
type outage struct {
	*site
	fakebroker.Broker
	*testserver.Browser
	address string
	shows   func(selector, want string)

	sending sync.RWMutex // A test locks it to hold up replays.
	sent    atomic.Int64
	frozen  atomic.Bool // The broker does not respond.
	refuses atomic.Bool // The broker refuses connections.
	stopped atomic.Bool // The group has no consumer.
}

// newOutage has one dead letter for each error text. Their orders are A0, A1 and so on.
func newOutage(t *testing.T, texts ...string) *outage { return prepareOutage(t, texts...).open(t) }

// prepareOutage is newOutage without the browser.
func prepareOutage(t *testing.T, texts ...string) *outage {
	in := &outage{}
	for i := range texts {
		k := order(fmt.Sprint("A", i))
		run := func(ctx context.Context) error {
			in.sent.Add(1)
			in.sending.RLock()
			defer in.sending.RUnlock()
			return contract.Single(in.site).CompleteWith(ctx, k, store.NewOwner(), time.Hour, 0)
		}
		in.Messages = append(in.Messages, inspect.Message{Key: k, Number: numberOf(k), ID: "m" + k.ID, Dead: true, Send: run})
	}
	in.site = newEmptySite(ops.Options{Broker: in, ChangeLog: slog.New(slog.DiscardHandler)})
	for i, text := range texts {
		in.kill(t, fmt.Sprint("A", i), text)
	}
	return in
}

func (in *outage) open(t *testing.T) *outage {
	in.Browser, in.address = browse(t, in.site)
	in.shows = showsIn(t, in.Browser)
	return in
}

func numberOf(k store.Key) uint64 { return uint64(crc32.ChecksumIEEE([]byte(k.ID))) }

// kill saves what a consumer saves for a dead letter.
func (in *outage) kill(t *testing.T, id, text string) {
	t.Helper()
	k := order(id)
	owner := store.NewOwner().For(numberOf(k))
	one := contract.Single(in.site)
	_, errClaim := one.Claim(t.Context(), store.Claim{Key: k, Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour})
	saved := status.JoinError("error", text)
	in.put(t, store.Metadata{Group: status.KeyGroup(k), Name: status.MetaError, Text: saved, Retention: time.Hour})
	letter := status.Failure{Key: k, Number: numberOf(k), MessageID: "m" + id, Error: "error", ErrorText: text}
	err := errors.Join(errClaim, one.DeadLetter(t.Context(), k, owner, time.Hour), status.SaveDeadLetters(t.Context(), in.site, letter))
	if err != nil {
		t.Fatal(err)
	}
}

func (in *outage) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	for in.frozen.Load() && sleep.For(ctx, 10*time.Millisecond) {
		continue
	}
	if in.refuses.Load() {
		return nil, errors.New("dial tcp: connection refused")
	}
	return in.Broker.Queues(ctx, topic)
}

func (in *outage) CheckGroup(context.Context, string, bool) error {
	if in.stopped.Load() {
		return contract.GroupError{Reason: contract.NoMembers, Group: "billing"}
	}
	return nil
}

// confirm sends the form of a confirmation page, and waits for its result.
func (in *outage) confirm(want string) {
	in.Type("[name=reason]", "checked")
	in.Click("main .main")
	in.shows(".next[role=status]", want)
}

func TestABrowserPausesAndResumesATopic(t *testing.T) {
	t.Parallel()
	for language, want := range map[string]struct{ tooLong, saved, by, resumeFirst, tooOld string }{
		"en": {"even a StepOnce", "those that start will obey", "by ann until", "when the topic has resumed", "too old"},
		"zh": {"StepOnce 也不例外", "之后启动的实例", "由 ann 暂停到", "恢复消费后重试", "版本过旧"},
	} {
		t.Run(language, func(t *testing.T) {
			in := newOutage(t, "declined")
			saved := status.Settings{
				Group: "billing", Application: "billing", Topics: map[string]status.Values{"orders": {status.PauseLimit: "3h"}},
			}
			in.put(t, saved.Metadata(time.Hour)...)
			submit := func(button, length string) {
				in.Open(in.address + "?lang=" + language)
				in.Click(button)
				in.Type("[name=reason]", "<i>outage")
				in.Run(`document.getElementsByName('for').forEach(e => e.value = '` + length + `')`)
				in.Click("main .main")
			}
			in.Open(in.address + "pause?topic=orders&for=1d&lang=" + language)
			in.shows("[role=alert]", want.tooLong)
			submit(".button.pause", "2h")
			in.shows(".next[role=status]", want.saved)
			in.Open(in.address + "find?q=billing:orders::A0&lang=" + language)
			in.shows(".paused", want.by)
			in.shows(".paused", "<i>outage")
			in.shows(".actions", want.resumeFirst)

			delete(saved.Topics["orders"], status.PauseLimit)
			in.put(t, saved.Metadata(time.Hour)...)
			old := status.Process{Application: "billing", Node: "old", Process: "old/1", Settings: saved.Digest()}.Metadata("old")
			in.put(t, old)
			go func() {
				for sleep.For(t.Context(), time.Second) {
					_ = in.PutMetadata(t.Context(), []store.Metadata{old}) // It fails only when the test has ended.
				}
			}()
			submit(".button.resume", "")
			in.shows("#instances", want.tooOld)
			in.Open(in.address + "find?q=billing:orders::A0&lang=" + language)
			in.Await(".button.replay")
		})
	}
}

func TestASecondClickAndAReloadShowTheSameReplay(t *testing.T) {
	t.Parallel()
	in := newOutage(t, slices.Repeat([]string{"declined"}, 200)...)
	in.Open(in.address + "change?action=replay&message=all&lang=en")
	in.Type("[name=reason]", "fixed")
	result := in.address + "result?lang=en&job=" + in.Run(`return document.querySelector('[name=job]')?.value`)
	in.sending.Lock()
	resume := sync.OnceFunc(in.sending.Unlock)
	defer resume()
	// A browser cancels the request of the first click when the second one comes.
	in.Run(`const form = document.querySelector('main form');
		window.first = new AbortController();
		fetch('change', {method: 'POST', body: new URLSearchParams(new FormData(form)), signal: first.signal}).catch(() => {})`)
	wait.Until(t, "the replay has started", func() bool { return in.sent.Load() > 0 })
	in.Run(`first.abort()`)
	in.Click("main .main")
	in.Await("#progress")
	in.Open(result)
	in.Await("#progress")
	resume()
	in.shows(".next[role=status]", "200 of 200 done")
	in.Open(result)
	in.shows(".next[role=status]", "200 of 200 done")
	if got := in.sent.Load(); got != 200 {
		t.Errorf("got %d messages, want 200", got)
	}
}

func TestAnActionOnAGroupLeavesOutLaterDeadLetters(t *testing.T) {
	t.Parallel()
	for action, want := range map[string]string{"replay": "3 of 3 done", "dismiss": "3 of 3 changed", "mark-done": "3 of 3 changed"} {
		t.Run(action, func(t *testing.T) {
			in := newOutage(t, "declined", "declined", "declined")
			in.Open(in.address + "?lang=en")
			in.Click(`#dead [href*="action=` + action + `"]`)
			in.Await("[name=reason]")
			in.kill(t, "late", "declined")
			in.confirm(want)
			in.shows("#more", "More have come, and were not confirmed: 1.")
			in.Click("#review button")
			in.shows("main .main + a", "Cancel")
			in.shows(".keys", "late")
		})
	}
}

func TestRunAgainIsDisabledWithItsReason(t *testing.T) {
	t.Parallel()
	in := newOutage(t, "declined")
	in.stopped.Store(true)
	for _, path := range []string{"?", "letters?error=error", "letters?", "find?q=A0"} {
		in.Open(in.address + path + "&lang=en")
		in.Run(`document.getElementById('all')?.click()`)
		in.shows(".unavailable :disabled", "Run again")
		in.shows(".unavailable", "has no members: start a consumer")
	}
}

func TestAListShowsItsAgeWhileTheBrokerIsFrozenAndThenCatchesUp(t *testing.T) {
	t.Parallel()
	in := newOutage(t, "declined")
	defer in.frozen.Store(false)
	in.Open(in.address + "?lang=en")
	in.Await("#dead .group")
	in.frozen.Store(true)
	in.shows("#stale:not([hidden])", "s ago")
	in.Open(in.address + "letters?lang=en")
	in.shows("#stale:not([hidden])", "s ago")
	in.shows(".keys", "A0")
	in.frozen.Store(false)
	in.Await("#stale[hidden]")
	in.kill(t, "late", "declined")
	in.Await("[aria-label=mlate]")
}

func TestAllPagesCountOnlyTheOpenDeadLettersAsDead(t *testing.T) {
	t.Parallel()
	in := newOutage(t, slices.Concat(slices.Repeat([]string{"declined"}, 60), slices.Repeat([]string{"closed"}, 30))...)
	in.Open(in.address + "change?action=dismiss&message=all&error=*declined&lang=en")
	in.confirm("60 of 60 changed")
	in.Open(in.address + "keys?lang=en")
	in.shows(".tabs .dead", "30")
	in.shows(".tabs .dismissed", "60")
	in.Open(in.address + "keys?status=dead&lang=en")
	in.shows("#count", "30 keys")
	in.Open(in.address + "keys?status=dismissed&lang=en")
	in.shows("#count", "60 keys")
	in.Open(in.address + "find?q=A0&lang=en")
	in.shows(".two .badge", "dismissed")
	in.Open(in.address + "?lang=en")
	in.shows("#open", "Open dead letters: 30.")

	withoutRecord := status.Failure{Key: order("expired"), Number: 1, Error: "error"}
	if err := status.SaveDeadLetters(t.Context(), in.site, withoutRecord); err != nil {
		t.Fatal(err)
	}
	in.Open(in.address + "keys?status=dead&lang=en")
	in.Await(checkbox("expired"))
}

func TestTheFilterFindsAPartOfAnErrorAndItsButtonActsOnTheListedOnly(t *testing.T) {
	t.Parallel()
	in := newOutage(t, "card declined", "card declined twice", "HTTP 503", "order 15030 is unknown")
	const button = `main .actions [href*="action=dismiss"]`
	for _, c := range []struct{ page, typed, rows, button string }{
		{"letters", "declin", "A0,A1", "Dismiss (2)…"},
		{"letters", "503", "A2,A3", "undefined"},
		{"letters", "*503*", "A2", "Dismiss (1)…"},
		{"letters", "未分类的错误：http ", "A2", "undefined"},
		{"keys", "Declined tw", "A1", "undefined"},
	} {
		in.Open(in.address + c.page + "?sort=none&lang=en")
		in.Type("[name=error]", c.typed+"\ue007") // This is the Enter key.
		in.Await(`[name=error]:not([value=""])`)
		rows := in.Run(`return [...document.querySelectorAll('.keys a.key')].map(a => a.lastChild.data).sort()`)
		if got := in.Run("return document.querySelector(`" + button + "`)?.innerText"); rows != c.rows || got != c.button {
			t.Errorf("%+v: got the rows %q and the button %q", c, rows, got)
		}
	}
	in.Open(in.address + "?lang=en")
	in.Click(`#dead [href^="letters?"][href*="declined&"]`)
	in.Run(`return new Promise(done => events.addEventListener('message', () => done()))`)
	in.shows("#count", "Messages: 1.")
	in.Open(in.address + "letters?error=declin&lang=en")
	in.Click(button)
	in.confirm("2 of 2 changed")
}

func TestTheOverviewShowsAnExpiredLeaseAndAnIDAsItWasSent(t *testing.T) {
	t.Parallel()
	in := newOutage(t)
	const id = "urn:shop:order 7#1"
	owner := store.NewOwner()
	claim := store.Claim{Key: order(id), Owner: owner, Lease: time.Second, AttemptRetention: time.Hour}
	if _, err := contract.Single(in.site).Claim(t.Context(), claim); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the lease has expired", func() bool {
		r, _ := in.Get(t.Context(), claim.Key) // The store cannot fail.
		return r.LeaseLeft < -time.Second
	})
	in.addProcess(t, status.Process{
		Application: "billing", Node: owner.Node(), Running: 1, Longest: map[string]time.Duration{claim.Key.String(): time.Hour},
	})
	in.Emulate(1400, "light")
	in.Open(in.address + "?lang=en")
	in.shows("#running td.wide", "expired")
	in.shows("#running .key", id)
	in.Open(in.address + "keys?lang=en")
	in.shows(".keys .key", id)
}

// layoutFaults is a script that lists what is too wide or too small, and the texts with a contrast below the 4.5 of WCAG AA.
const layoutFaults = `
const page = document.documentElement, faults = [];
if (page.scrollWidth > page.clientWidth) faults.push('the page is ' + page.scrollWidth + ' px wide');
const luminance = color => {
  const scale = color.startsWith('color(') ? 1 : 255;
  const [r, g, b] = color.match(/[\d.]+/g).map(c => c / scale).map(c => c <= .04045 ? c / 12.92 : ((c + .055) / 1.055) ** 2.4);
  return .2126 * r + .7152 * g + .0722 * b + .05;
};
const background = e => {
  const color = getComputedStyle(e).backgroundColor;
  return color === 'rgba(0, 0, 0, 0)' ? background(e.parentElement) : color;
};
for (const e of document.body.querySelectorAll('*')) {
  const ratio = luminance(getComputedStyle(e).color) / luminance(background(e));
  if (e.innerText && Math.max(ratio, 1 / ratio) < 4.5) faults.push('low contrast: ' + e.innerText);
}
for (const e of document.querySelectorAll('a, button, summary')) {
  const box = e.getBoundingClientRect();
  if (innerWidth < 1000 && box.width && Math.min(box.width, box.height) < 30) faults.push('too small to tap: ' + e.innerText);
}
return faults;`

// echoBroker has one dead letter for every key, with a long ID and body.
type echoBroker struct{ fakebroker.Broker }

func (echoBroker) LookUp(_ context.Context, topic string, ids []string, found func(inspect.Message) bool) error {
	long := strings.Repeat("W", 300)
	for _, id := range ids {
		k := store.Key{Application: "billing", Topic: topic, ID: id}
		found(inspect.Message{Key: k, Number: 1, ID: long, Body: []byte(long), Dead: true})
	}
	return nil
}

func TestEveryPageFitsAPhoneAndIsLegible(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	long := store.Key{Application: "billing", Topic: strings.Repeat("W", 255), ID: strings.Repeat("华东仓订单", 17)}
	s.add(t, store.StatusRunning, long)
	s.addSteps(t, long, strings.Repeat("W", 199), strings.Repeat("W", 3000))
	s.add(t, store.StatusRetrying, order(strings.Repeat("W", 255)))
	s.add(t, store.StatusDone, order("A1"))
	pause := status.Pause{Topic: long.Topic, ID: "1", By: hostile, Reason: strings.Repeat("W", 200), For: time.Hour}
	s.put(t, pause.Metadata(status.GroupName{Namespace: hostile, Name: hostile}))
	a, _ := ops.New(s, ops.Options{Application: "billing", Broker: &echoBroker{}, Topics: []string{long.Topic}})
	s.handler = console.New((*admin.Admin)(a), console.Options{
		ShowBodies: true, Authorize: func(*http.Request) string { return long.Topic },
	})
	b, address := browse(t, s)
	key := url.QueryEscape(long.String())
	for language, scheme := range map[string]string{"en": "light", "zh": "dark"} {
		b.Emulate(360, scheme)
		for path, last := range map[string]string{
			"?": "#dead .group", "keys?sort=oldest": ".badge", "find?body=1&results=1&q=" + key: ".group .body",
			"change?action=release&key=" + key: ".badge", "configuration?": ".settings",
			"unblock?" + forget: ".badge", "change?" + forget: ".forget",
			"letters?": ".badge", "change?action=replay&message=all": ".badge", "find?q=missing": ".group",
			"?pauses": "main:has(.pause) .resume", "pause?topic=" + long.Topic: "[name=for]",
		} {
			b.Open(address + path + "&lang=" + language)
			b.Await("html[lang=" + language + "] " + last)
			b.Run(`document.getElementById('all')?.click()`)
			if faults := b.Run(layoutFaults); faults != "" {
				t.Errorf("%.20s in %s: %s", path, language, faults)
			}
		}
	}
	b.Open(address)
	b.Await("#chart canvas")
	b.Await("#dead .group")
	if b.Run(`return ['running', 'today', 'chart', 'topics'].every(id => byId('dead').offsetTop < byId(id).offsetTop)`) != "true" {
		t.Error("the dead letters are not at the top of the overview")
	}
}

func TestABrowserShowsABlockedQueueFirstAndUnblocksIt(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ann")
	s.addBlocked(t, status.BlockedMessage{
		Name: "first", Queue: hostile, MessageID: hostile, Key: hostile, Why: status.WhyFails, Age: time.Hour,
	})
	b, address := browse(t, s)
	shows := showsIn(t, b)
	b.Open(address + "?lang=zh")
	shows("#blocked .group", "处理函数执行失败")
	b.Open(address + "?lang=en")
	shows("#blocked .group", "its handler fails")
	shows("#blocked .group", "onload=alert")
	const isFirstAndRed = `const card = document.querySelector('#blocked .card');
		const top = e => e.getBoundingClientRect().top;
		const color = selector => getComputedStyle(document.querySelector(selector)).color;
		return top(card) < top(byId('coverage')) && color('#blocked h2') === color('.badge.dead')`
	b.Await(".badge.dead")
	if b.Run(isFirstAndRed) != "true" {
		t.Error("the blocked queue is not first on the overview, or not in the alarm color")
	}
	go s.handleRequest(t.Context(), status.OutcomeDead)
	b.Click("#blocked .button")
	b.Type("[name=reason]", "poison")
	b.Click("main .main")
	shows(".next[role=status]", "is now a dead letter")
}
