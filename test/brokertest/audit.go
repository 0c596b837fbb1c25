package brokertest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func auditScenarios() []scenario {
	return []scenario{{name: "an audit finds exactly what an offset reset has skipped", short: true, run: auditAfterReset}}
}

// auditAfterReset skips a thousandth of the messages, and at least 5.
func auditAfterReset(f *Fixture) {
	total := tier.Pick(50, 50, 100_000)
	f.Create(Orders, 1)
	c := f.Consume()
	before := len(f.SendOrders("before", total/2))
	f.AwaitCount("the first half", before, f.keysRun)
	f.stopAtTheEnd(c)
	f.awaitAudit(before)

	distance := max(total/1000, 5)
	f.Commit(int64(before + distance))
	skipped := f.SendOrders("skipped", distance)
	afterGap := time.Now().Add(time.Millisecond) // Brokers count in milliseconds.
	time.Sleep(time.Until(afterGap))
	f.SendOrders("after", total-before-len(skipped))
	f.Consume()
	f.allowAudits() // Without members, a consumer's permissions were enough.
	f.AwaitCount("the second half", total-len(skipped), f.keysRun)
	entries := f.awaitAudit(total-len(skipped), skipped...)

	ctx := settings.WithAuditRecheck(f.Context(), time.Millisecond)
	late, err := f.auditor().Audit(ctx, admin.AuditOptions{Since: afterGap})
	if err != nil || len(late.Unseen) != 1 || !strings.Contains(late.Unseen[0], "may start before") {
		f.Errorf("an audit that starts too late: got %+v, %v; want that the gap may start before", late, err)
	}

	replay := admin.Change{Action: admin.Replay, Who: "test", Reason: "offset reset", Wait: waitTimeout, NeverRan: true}
	f.Must(f.admin().Apply(f.Context(), replay, entries, func(r admin.Result) {
		if r.Err != nil {
			f.Error(r.Err)
		}
	}))
	f.AwaitRuns(1, skipped...)
	f.awaitAudit(total)
}

// auditor returns an Admin with the application that the consumers report, which an audit needs.
func (f *Fixture) auditor() *admin.Admin {
	reports, err := status.ReadReports(f.Context(), f.Store, "", time.Time{})
	f.Must(err)
	a, err := admin.New(f.Store, admin.Options{
		Application: reports[0].Application, Topics: []string{f.Driver.Name(Orders)}, Broker: f.Operator(f.Store, f.Options),
	})
	f.Must(err)
	return a
}

// AwaitAllDone waits until an audit finds no unfinished message, and checks that it finds n messages, all done.
func (f *Fixture) AwaitAllDone(n int) {
	f.Helper()
	f.allowAudits()
	f.awaitAudit(n)
}

func (f *Fixture) allowAudits() {
	if d, ok := f.Driver.(interface{ AllowAudits() }); ok {
		d.AllowAudits()
	}
}

// awaitAudit repeats an audit until no message is pending or retrying. It wants that many done messages and exactly
// these unaccounted keys, and returns their entries for a replay.
func (f *Fixture) awaitAudit(done int, unaccounted ...string) (entries []admin.Entry) {
	f.Helper()
	a := f.auditor()
	o := admin.AuditOptions{Since: time.Now().Add(-6 * time.Hour), Topic: f.Driver.Name(Orders)}
	o.Each = func(m admin.AuditedMessage) {
		if m.Status == "unaccounted" {
			k, err := store.ParseKey(m.Key)
			f.Must(err)
			at := &admin.MessageRef{ID: m.MessageID, Topic: m.Topic, Queue: m.Queue, Offset: m.Offset}
			entries = append(entries, admin.Entry{Key: k, Status: admin.Absent, Message: at})
		}
	}
	var got admin.AuditReport
	f.Await("an audit without pending messages", func() bool {
		entries = nil
		var err error
		got, err = a.Audit(settings.WithAuditRecheck(f.Context(), time.Millisecond), o)
		f.Must(err)
		return got.Pending == 0 && got.Retrying == 0
	})
	exact := slices.EqualFunc(entries, unaccounted, func(e admin.Entry, id string) bool { return e.Key.ID == id })
	if !exact || got.Done != done || got.CannotTell > 0 || len(got.Unseen) > 0 {
		f.Fatalf("got %+v, want %d done, and only %q unaccounted", got, done, unaccounted)
	}
	return entries
}

// WantAllAccounted audits a whole topic after a chaos test. It also fails for "cannot tell", because that would be the
// status of a lost message after a crash or a restart of the store.
func WantAllAccounted(t *testing.T, s store.Store, b inspect.Broker, application, topic string) {
	t.Helper()
	a, err := admin.New(s, admin.Options{Application: application, Topics: []string{topic}, Broker: b})
	if err != nil {
		t.Fatal(err)
	}
	got, err := a.Audit(t.Context(), admin.AuditOptions{Since: time.Unix(1, 0)})
	t.Logf("figure: audit done=%d pending=%d retrying=%d dead=%d cannot_tell=%d unaccounted=%d",
		got.Done, got.Pending, got.Retrying, got.Dead, got.CannotTell, got.Unaccounted)
	if err != nil || got.Done == 0 || got.Unaccounted > 0 || got.CannotTell > 0 || len(got.Unseen) > 0 {
		t.Errorf("the audit gave %+v, %v; want every message accounted for", got, err)
	}
}
