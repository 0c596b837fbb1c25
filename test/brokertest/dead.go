package brokertest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// deadLetterScenarios check that operators can see and replay messages that have used up their retries.
func deadLetterScenarios() []scenario {
	return []scenario{
		{name: "a dead letter is shown, and runs when it is replayed or sent again", short: true, run: deadLettersAreShown},
		{name: "each cause of a dead letter counts once, with the outcome dead", short: true, run: CountDeadLetters},
		{name: "the text of an error is saved, and none of ours quotes a body", short: true, run: errorTexts},
		{name: "RetryAfter delays each retry and uses it up", short: true, run: retryAfter},
		{name: "a dead letter that cannot be marked has the same runs", run: unmarkedDeadLetter},
		{name: "a changed amount is a dead letter, and runs only after a forget", short: true, run: changedAmount},
		{name: "another order with the ID 0 becomes a dead letter", run: unsetID},
		{name: "a changed amount is a dead letter after mark-done", short: true, run: changedAfterMarkDone},
		{name: "steps resume after the fingerprint expression has changed", run: changedFingerprint},
	}
}

func deadLettersAreShown(f *Fixture) {
	var fixed atomic.Bool
	f.Options.Policy = dedup.Policy{Lease: 3 * time.Second, MaxConsumeTime: 3 * time.Second}
	f.Handle = func(ctx context.Context, m Message, _ int) error {
		switch id := m.Headers[IDHeader]; {
		case fixed.Load():
			return nil
		case id == "panics":
			panic(ErrHandler)
		case id == "hangs":
			<-ctx.Done()
			return ctx.Err()
		}
		return ErrHandler
	}
	f.Create(Orders, 1)
	f.Consume()
	ids := []string{"fails", "panics", "hangs"}
	f.Send(Orders, Order("fails"), Order("panics"), Order("hangs"))
	for _, id := range ids {
		f.AwaitDeadLetter(id)
	}
	f.AwaitRuns(1+f.Options.Retries, ids...)
	dead, _, err := f.admin().Select(f.Context(), admin.Selection{Status: admin.Dead})
	f.Must(err)
	if len(dead) != len(ids) {
		f.Fatalf("got the dead keys %v, want %v", dead, ids)
	}
	for _, e := range dead {
		if e.Record.ExpiresIn < settings.Retention-time.Hour {
			f.Errorf("%v is forgotten in %v, want %v", e.Key, e.Record.ExpiresIn, settings.Retention)
		}
	}
	awaitInventory(f, "cancelled", "error", "panic")
	fixed.Store(true)
	f.Send(Orders, Order("fails"), f.AwaitDeadLetter("panics"))
	awaitInventory(f, "cancelled") // In order, a replay is rejected while an earlier dead letter is open.
	f.Replay("hangs")
	f.AwaitRuns(2+f.Options.Retries, ids...)
	awaitInventory(f)
}

// CountDeadLetters is the scenario that causes dead letters in several ways. Each delivery must have one outcome, and
// only the last one of a dead letter has the outcome dead.
func CountDeadLetters(f *Fixture) {
	f.Options.Retries = 1
	f.Options.MissingKey = key.MissingDeadLetter
	f.Options.Fingerprint = key.JSON("amount")
	f.Handle = func(_ context.Context, m Message, _ int) error {
		switch m.Headers[IDHeader] {
		case "permanent":
			return dedup.Permanent(ErrHandler)
		case "fails":
			return ErrHandler
		}
		return nil
	}
	order := func(id, body string) Message { return Message{Body: []byte(body), Headers: Order(id).Headers} }
	const body = `{"amount":10}`
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, order("conflict", body))
	f.AwaitCounts(ops.Counts{Ran: 1})
	f.Send(Orders, order("conflict", `{"amount":99}`), order("no JSON", "{"), Message{Body: []byte(body)},
		order("permanent", body), order("fails", body))
	f.Await("5 dead letters", func() bool { return len(f.Read(DeadLetters)) == 5 })
	f.AwaitCounts(ops.Counts{Ran: 1, Failed: 1, Dead: 5})
	awaitInventory(f, "conflict", "error", "error", "no fingerprint", "no key")
	if got := strings.Count(f.Logged(), " outcome="); got != 1 {
		f.Errorf("got %d deliveries in the log, want only the retry, because a dead letter has its own line", got)
	}
}

// errorTexts plants a secret in each body and in a URL. It must not reach the store or the headers of a dead letter.
func errorTexts(f *Fixture) {
	const secret = "S3CR3T"
	const customer = "Ann Lee" // The log has it, but the store does not.
	body := `{"amount":1,"card":"` + secret + `"}`
	cases := map[string]struct{ body, want string }{
		"url":       {body, `Post "https://bank": 503`},
		"customer":  {body, "parsing #: invalid syntax"},
		"long":      {body, "panicked: # is too long"},
		"panic":     {body, "a value of type"},
		"step":      {body, "does not decode"},
		"conflict":  {`{"amount":"` + secret + `"}`, "fingerprint"},
		"not-json":  {"{" + secret, "not JSON"},
		"repeated":  {`{"amount":1,"amount":"` + secret + `"}`, "is repeated"},
		"an-object": {`{"amount":{"` + secret + `":1,"` + secret + `":2}}`, "is repeated"},
	}
	f.Options.Retries = 1
	f.Options.Fingerprint = key.JSON("amount")
	f.Handle = func(ctx context.Context, m Message, _ int) (err error) {
		switch m.Headers[IDHeader] {
		case "url":
			address := fmt.Sprintf("https://u:%s@bank/%[1]s?k=%[1]s", secret)
			return &url.Error{Op: "Post", URL: address, Err: errors.New("503")}
		case "customer":
			_, err = strconv.Atoi(customer)
		case "long":
			panic(fmt.Sprintf("%q is too long", strings.Repeat(customer, 40)))
		case "panic":
			panic(struct{ body string }{string(m.Body)})
		case "step": // The error of package time quotes the value that it cannot parse.
			_, err = dedup.Step(ctx, "parse", func(context.Context) (badTime, error) { return badTime{text: secret}, nil })
		}
		return err
	}
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Message{Body: []byte(body), Headers: Order("conflict").Headers})
	f.AwaitCounts(ops.Counts{Ran: 1})
	for id, c := range cases {
		f.Send(Orders, Message{Body: []byte(c.body), Headers: Order(id).Headers})
	}
	var saved []status.Failure
	f.Await("all dead letters", func() bool {
		list, err := status.ReadInventory(f.Context(), f.Store, "")
		f.Must(err)
		saved = slices.DeleteFunc(list.Entries, func(e status.Failure) bool { return e.MessageID == "" })
		return len(saved) == len(cases) && len(f.Read(DeadLetters)) == len(cases)
	})
	for _, e := range saved {
		if want := cases[e.Key.ID].want; !strings.Contains(e.ErrorText, want) || strings.Contains(e.ErrorText, secret) {
			f.Errorf("%v has the text %q, want %q and no secret", e.Key, e.ErrorText, want)
		}
	}
	for _, m := range f.Read(DeadLetters) {
		if headers := fmt.Sprint(m.Headers); strings.Contains(headers, secret) {
			f.Errorf("got the secret in the headers %s", headers)
		}
	}
	f.AwaitLog("parsing", customer)
	for line := range strings.Lines(f.Logged()) {
		if strings.Contains(line, secret) {
			f.Errorf("got the secret in the log line %s", line)
		}
	}
}

// badTime is the result of a step that can be encoded, but not decoded.
type badTime struct {
	time.Time
	text string
}

func (t badTime) MarshalJSON() ([]byte, error) { return json.Marshal(t.text) }

// AwaitCounts waits until the consumers have saved as many deliveries as want has, and compares their outcomes.
func (f *Fixture) AwaitCounts(want ops.Counts) {
	f.Helper()
	sum := func(c ops.Counts) int64 { return c.Ran + c.Skipped + c.Deferred + c.Failed + c.Dead }
	f.Await("the deliveries to be counted", func() bool { return sum(f.counts()) >= sum(want) })
	if got := f.counts(); got != want {
		f.Errorf("got the counts %+v, want %+v", got, want)
	}
}

// counts returns the totals that dedupctl stats shows.
func (f *Fixture) counts() ops.Counts {
	a, err := admin.New(f.Store, admin.Options{})
	f.Must(err)
	stats, err := (*ops.Admin)(a).Stats(f.Context(), time.Time{})
	f.Must(err)
	return stats.Total
}

// awaitInventory waits until the open dead letters have exactly these classes of errors, which must be sorted, and
// until each dead letter is logged once.
func awaitInventory(f *Fixture, classes ...string) {
	f.Helper()
	f.Await("the dead letters ["+strings.Join(classes, ", ")+"], each logged once", func() bool {
		list, err := status.ReadInventory(f.Context(), f.Store, "")
		f.Must(err)
		dead := slices.DeleteFunc(list.Entries, func(e status.Failure) bool { return !e.Dead() })
		var open []string
		for _, e := range dead {
			if e.State == status.Open {
				open = append(open, e.Error)
			}
		}
		slices.Sort(open)
		logged := strings.Count(f.Logged(), `level=ERROR msg="dedup: moving a message to the dead-letter queue"`)
		return slices.Equal(open, classes) && logged == len(dead)
	})
}

// retryAfter checks that a message is not redelivered before the delay of dedup.RetryAfter is over. The delay is
// longer than the usual retry delay of every driver. Only a minimum is checked, so a slow machine cannot fail it.
func retryAfter(f *Fixture) {
	const delay = 6 * time.Second
	var failedAt atomic.Pointer[time.Time]
	f.Handle = func(context.Context, Message, int) error {
		now := time.Now()
		if before := failedAt.Swap(&now); before != nil && now.Sub(*before) < delay {
			f.Errorf("the message came again after %v, want %v or more", now.Sub(*before), delay)
		}
		return dedup.RetryAfter(ErrHandler, delay)
	}
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("limited"))
	f.AwaitDeadLetter("limited")
	f.AwaitRuns(1+f.Options.Retries, "limited")
}

func unmarkedDeadLetter(f *Fixture) {
	f.Store = rejectsMarks{f.Store}
	f.Handle = FailByKey
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("dead"))
	f.AwaitDeadLetter("dead")
	f.AwaitRuns(1+f.Options.Retries, "dead")
	if f.Ordered { // Without the mark, the dead letter could run out of order after a rewind. So its queue waits.
		f.AwaitLog("level=ERROR", "a queue is blocked", "the store is unreachable")
		f.AwaitRuns(1+f.Options.Retries, "dead")
		return
	}
	if f.waitsForDeadRecord {
		f.AwaitLog("level=ERROR", "moving a message to the dead-letter queue")
		return
	}
	f.AwaitLog("level=WARN", "could not mark a dead letter")
	awaitInventory(f, "error")
}

func changedAmount(f *Fixture) {
	f.Options.Fingerprint = key.JSON("amount")
	order := func(id, body string) Message { return Message{Body: []byte(body), Headers: Order(id).Headers} }
	first := order("A1", `{"amount":10}`)
	changed := order("A1", `{"amount":99}`)
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, first)
	f.AwaitRuns(1, "A1")
	f.Send(Orders, changed, order("A1", `{"amount":10,"resent":true}`), order("behind", `{"amount":1}`))
	wantUnchanged(f, f.AwaitDeadLetter("A1"), changed)
	f.AwaitRuns(1, "A1", "behind")
	f.AwaitLog("level=ERROR", "conflict=true", "A1")
	awaitInventory(f, "conflict")
	if dead := f.Read(DeadLetters); len(dead) != 1 {
		f.Errorf("got %d dead letters, want 1", len(dead))
	}
	if f.Operator(f.Store, f.Options) != nil {
		replayConflict(f, "A1")
	}
}

func unsetID(f *Fixture) {
	f.Options.Policy.OnConflict = dedup.SkipConflict
	order := func(body string) Message { return Message{Body: []byte(body), Headers: Order("0").Headers} }
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, order("tea"))
	f.AwaitRuns(1, "0")
	f.Send(Orders, order("tea"), order("rice"), Order("behind"))
	wantUnchanged(f, f.AwaitDeadLetter("0"), order("rice"))
	f.AwaitRuns(1, "0", "behind")
	f.AwaitLog("level=ERROR", "conflict=true", "looks unset")
	if dead := f.Read(DeadLetters); len(dead) != 1 {
		f.Errorf("got %d dead letters, want 1", len(dead))
	}
}

func changedAfterMarkDone(f *Fixture) {
	f.Options.Fingerprint = key.JSON("amount")
	f.Handle = func(context.Context, Message, int) error { return dedup.Permanent(ErrHandler) }
	order := func(body string) Message { return Message{Body: []byte(body), Headers: Order("A1").Headers} }
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, order(`{"amount":10}`))
	f.AwaitDeadLetter("A1")
	awaitInventory(f, "error")
	a := f.admin()
	c := admin.Change{Action: admin.MarkDone, Who: "test", Reason: "paid in cash"}
	f.Await("mark-done to succeed", func() bool { // For a second, a report can say that the message blocks its queue.
		dead, _, err := a.Select(f.Context(), admin.Selection{Status: admin.Dead})
		f.Must(err)
		changed := false
		f.Must(a.Apply(f.Context(), c, dead, func(r admin.Result) { changed = r.Err == nil }))
		return changed
	})
	f.Send(Orders, order(`{"amount":10,"resent":true}`), order(`{"amount":99}`))
	f.AwaitCounts(ops.Counts{Skipped: 1, Prevented: 1, Dead: 2})
	awaitInventory(f, "conflict")
	f.AwaitRuns(1, "A1")
}

// changedFingerprint gives the message a new fingerprint in every delivery, and in the search for its replay.
func changedFingerprint(f *Fixture) {
	f.Options.Retries = 1
	f.Options.Fingerprint = key.Func(func(*key.Message) (string, error) { return rand.Text(), nil })
	f.Handle = func(ctx context.Context, _ Message, _ int) error {
		_, err := dedup.Step(ctx, "lock", func(context.Context) (int, error) { return f.count("lock"), nil })
		return errors.Join(err, ErrHandler)
	}
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("A1"))
	f.AwaitDeadLetter("A1")
	f.AwaitRuns(1+f.Options.Retries, "A1")
	if f.Operator(f.Store, f.Options) != nil { // Otherwise a replay is a new message.
		f.Replay("A1")
		f.Await("the replay", func() bool { return f.Runs()["A1"] > 1+f.Options.Retries })
	}
	f.AwaitRuns(1, "lock")
}

// replayConflict checks that the one conflicting message of a done key is shown, and can be replayed only after the key
// is forgotten.
func replayConflict(f *Fixture, id string) {
	a := f.admin()
	var messages []inspect.Message
	f.Await("the conflict to be listed", func() bool {
		// The search fails until the consumer has reported its topic.
		messages, _ = (*ops.Admin)(a).Messages(f.Context(), store.Key{ID: id}, 0)
		messages = slices.DeleteFunc(messages, func(m inspect.Message) bool { return !m.Conflict })
		return len(messages) == 1
	})
	apply := func(action admin.Action, status admin.Status) (failed error) {
		e, err := a.Get(f.Context(), messages[0].Key)
		f.Must(err)
		if e.Status != status {
			f.Fatalf("before %s: got the status %s, want %s", action, e.Status, status)
		}
		c := admin.Change{Action: action, Who: "test", Reason: "refunded", MessageID: messages[0].ID, Wait: waitTimeout}
		c.Force = status == admin.Done
		f.Must(a.Apply(f.Context(), c, []admin.Entry{e}, func(r admin.Result) { failed = r.Err }))
		return failed
	}
	if err := apply(admin.Replay, admin.Done); err == nil || !strings.Contains(err.Error(), "new business key") {
		f.Fatalf("replay of a conflict: got %v, want a rejection", err)
	}
	f.Must(apply(admin.Forget, admin.Done))
	f.Must(apply(admin.Replay, admin.Absent))
	f.AwaitRuns(2, id)
}

// rejectsMarks is a store that fails every attempt to mark a key as dead.
type rejectsMarks struct{ store.Store }

func (s rejectsMarks) Unwrap() store.Store { return s.Store }

func (s rejectsMarks) Claim(ctx context.Context, claims []store.Claim) {
	if claims[0].Owner.IsDead() {
		claims[0].Err = errors.New("the store is unreachable")
		return
	}
	s.Store.Claim(ctx, claims)
}
