package ops_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// auditedGroup is a consumer group that has just had its first start. It commits every message that is sent, and
// writes no record unless the test does.
type auditedGroup struct {
	fakebroker.Broker
	t        *testing.T
	records  *memstore.Store
	settings status.AuditSettings
	options  ops.AuditOptions

	oldest     int64  // of the topic
	compacted  uint64 // the number of a message that Read leaves out
	aborted    uint64 // the same in a topic without compaction
	emptied    string // the name of a second queue, all of whose messages are deleted
	unreadable string // a topic that cannot be read
}

func newAuditedGroup(t *testing.T) *auditedGroup {
	g := &auditedGroup{t: t}
	g.Committed = map[string]int64{}
	g.settings = status.AuditSettings{Key: g.KeySetting("orders"), Retention: 24 * time.Hour, BrokerDelay: 2 * time.Hour}
	g.emptyStore()
	g.startAt(0)
	g.consumeFor(0)
	return g
}

func (g *auditedGroup) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *auditedGroup) emptyStore() {
	var err error
	g.records, err = memstore.New(memstore.Options{})
	g.must(err)
}

func (g *auditedGroup) put(entry store.Metadata) {
	g.must(g.records.PutMetadata(g.t.Context(), []store.Metadata{entry}))
}

func (g *auditedGroup) startAt(offset int64) {
	g.put(status.FirstStart("billing", "orders", map[string]int64{"0": offset}))
}

func (g *auditedGroup) consumeFor(d time.Duration) {
	for _, pause := range []time.Duration{time.Second, d} {
		time.Sleep(pause)
		g.must(status.SaveHistory(g.t.Context(), g.records, "billing", map[string]status.AuditSettings{"orders": g.settings}))
	}
}

// send returns the new message, which may be changed until the next one is sent.
func (g *auditedGroup) send(id string) *inspect.Message {
	number := uint64(len(g.Messages) + 1)
	g.Messages = append(g.Messages, inspect.Message{
		Key: store.Key{Application: "billing", Topic: "orders", ID: id}, Number: number, ID: id, Tag: "paid",
		Stored: time.Now(), Fingerprint: 1,
	})
	g.Committed["orders"]++
	return &g.Messages[number-1]
}

func (g *auditedGroup) copyTo(topic string, m *inspect.Message) {
	copied := *m
	copied.Topic = topic
	g.Messages = append(g.Messages, copied)
}

func (g *auditedGroup) complete(m *inspect.Message, f store.Fingerprint) {
	g.must(contract.Single(g.records).CompleteWith(g.t.Context(), m.Key, store.NewOwner(), g.settings.Retention, f))
}

func (g *auditedGroup) claim(m *inspect.Message, owner store.Owner) {
	c := store.Claim{Key: m.Key, Owner: owner, Lease: time.Second, AttemptRetention: 24 * time.Hour}
	_, err := contract.Single(g.records).Claim(g.t.Context(), c)
	g.must(err)
	time.Sleep(2 * c.Lease)
}

// listRetries lists n messages as retrying, from the number of m on.
func (g *auditedGroup) listRetries(m inspect.Message, n uint64) {
	w := status.NewWriter(g.records, "billing", store.NewOwner())
	for i := range n {
		w.AddRetrying(status.Failure{Key: m.Key, Number: m.Number + i}, 24*time.Hour)
	}
	g.must(w.Send(g.t.Context()))
}

func (g *auditedGroup) process() *status.Writer {
	return status.NewWriter(g.records, "billing", store.NewOwner())
}

func (g *auditedGroup) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	if topic == g.unreadable {
		return nil, fmt.Errorf("%w: no permission", inspect.ErrIncomplete)
	}
	queues, err := g.Broker.Queues(ctx, topic)
	if topic == "orders" {
		queues[0].Oldest = g.oldest
		queues[0].Compacted = g.compacted != 0
		if g.emptied != "" {
			queues = append(queues, inspect.Queue{Topic: topic, Name: g.emptied, Oldest: 9, End: 9, Committed: 9})
		}
	}
	return queues, err
}

func (g *auditedGroup) OffsetAt(ctx context.Context, q inspect.Queue, t time.Time) (int64, error) {
	offset, err := g.Broker.OffsetAt(ctx, q, t)
	return max(offset, q.Oldest), err
}

func (g *auditedGroup) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	return g.Broker.Read(ctx, ranges, func(m inspect.Message) bool { return m.Number == g.compacted || m.Number == g.aborted || visit(m) })
}

func (g *auditedGroup) admin() *ops.Admin {
	a, err := ops.New(g.records, ops.Options{
		Application: "billing", Topics: []string{"orders"}, Broker: g, ChangeLog: slog.New(slog.DiscardHandler),
	})
	g.must(err)
	return a
}

// audit checks the last six hours. It also returns the status and the reason of the last message with the key A.
func (g *auditedGroup) audit() (found ops.AuditReport, verdict string) {
	last := int64(-1)
	g.options.Since = time.Now().Add(-6 * time.Hour)
	g.options.Each = func(m ops.AuditedMessage) {
		if m.MessageID == "A" && m.Offset > last {
			last = m.Offset
			verdict = m.Status + ": " + m.Reason
		}
	}
	found, err := g.admin().Audit(g.t.Context(), g.options)
	g.must(err)
	return found, verdict
}

// skippedDuplicate sends A again shortly before its record expires, and waits until it has.
func (g *auditedGroup) skippedDuplicate() {
	g.complete(g.send("A"), 1)
	g.consumeFor(12 * time.Hour)
	g.send("B")
	g.consumeFor(11 * time.Hour)
	g.send("A")
	g.consumeFor(2 * time.Hour)
}

// withTransactions is a store that claims to have transactions.
type withTransactions struct {
	*memstore.Store
	unusedTransactor
}

type unusedTransactor struct{ store.Transactor }

func (s withTransactions) Traits() store.Traits {
	traits := s.Store.Traits()
	traits.HasTransactions = true
	return traits
}

func TestMessageIsLostOnlyIfMissingRecordIsUnexplained(t *testing.T) {
	type group = auditedGroup
	for _, c := range []struct {
		name  string
		lost  bool
		stage func(*group)
	}{
		{"without a record", true, func(g *group) { g.send("B"); g.send("A") }},
		{"done by a retry", true, func(g *group) { g.copyTo(inspect.RetryTopic, g.send("A")) }},
		{"done", false, func(g *group) { g.complete(g.send("A"), 1) }},
		{"dead", false, func(g *group) { g.copyTo(inspect.DeadLetterTopic, g.send("A")) }},
		{"before the first offset", false, func(g *group) { g.send("A"); g.startAt(1) }},
		{"a duplicate of an expired record", false, (*group).skippedDuplicate},
		{"expired", false, func(g *group) {
			g.settings.Retention = time.Hour
			g.consumeFor(time.Hour)
			g.send("A")
			g.consumeFor(2 * time.Hour)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newAuditedGroup(t)
				c.stage(g)
				g.must(g.process().SaveCoverage(t.Context(), time.Now(), nil))
				a, err := ops.New(withTransactions{Store: g.records}, ops.Options{
					Application: "billing", Topics: []string{"orders"}, Broker: g,
				})
				g.must(err)
				var got []bool
				_, err = a.Audit(t.Context(), ops.AuditOptions{Since: time.Now().Add(-6 * time.Hour), Each: func(m ops.AuditedMessage) {
					if m.MessageID == "A" {
						got = append(got, m.Lost)
					}
				}})
				if err != nil || len(got) != 1 || got[0] != c.lost {
					t.Errorf("got %v and %v, want one message with Lost %v", got, err, c.lost)
				}
			})
		})
	}
}

func TestAuditRaisesAlarmOnlyAsLastResort(t *testing.T) {
	type group = auditedGroup
	// during sends A while the consumers use other settings. after sends it when they have changed them back.
	during := func(change func(*status.AuditSettings)) func(*group) {
		return func(g *group) {
			change(&g.settings)
			g.consumeFor(time.Hour)
			g.send("A")
			g.consumeFor(2 * time.Hour)
		}
	}
	after := func(change func(*status.AuditSettings)) func(*group) {
		return func(g *group) {
			usual := g.settings
			change(&g.settings)
			g.consumeFor(time.Hour)
			during(func(s *status.AuditSettings) { *s = usual })(g)
		}
	}
	shadow := func(s *status.AuditSettings) { s.Unprotected = true }
	otherKey := func(s *status.AuditSettings) { s.Key = "custom" }
	otherTag := func(s *status.AuditSettings) { s.Tags = []string{"created"} }
	shortRetention := func(s *status.AuditSettings) { s.Retention = time.Hour }
	crash := func(g *group) { g.must(g.process().SendReport(g.t.Context(), status.ProcessState{})) }
	loss := func(g *group) { g.must(g.process().SaveCoverage(g.t.Context(), time.Now(), nil)) }
	keyless := func(g *group) *inspect.Message {
		m := g.send("A")
		m.Key.ID = ""
		m.Err = errors.New("no key")
		return m
	}
	for _, c := range []struct {
		name, status, reason string
		stage                func(*group)
	}{
		{"skipped", "unaccounted", "", func(g *group) { g.send("A") }},
		{"skipped twice", "unaccounted", "", func(g *group) { g.send("A"); g.send("A") }},
		{"done", "done", "", func(g *group) { g.complete(g.send("A"), 1) }},
		{"not committed", "pending", "", func(g *group) { g.send("A"); g.Committed["orders"] = 0 }},
		{"no offset", "cannot_tell", "no known offset", func(g *group) { g.send("A"); g.Committed["orders"] = -1 }},

		{"older than the retention", "cannot_tell", "expired", during(shortRetention)},
		{"after a short retention", "unaccounted", "", after(shortRetention)},
		{"with another key", "cannot_tell", `"custom"`, during(otherKey)},
		{"after another key", "unaccounted", "", after(otherKey)},
		{"in shadow mode", "cannot_tell", "shadow", during(shadow)},
		{"after shadow mode", "unaccounted", "", after(shadow)},
		{"in shadow mode while the store was down", "cannot_tell", "shadow", func(g *group) {
			shadow(&g.settings)
			g.consumeFor(0)
			time.Sleep(time.Hour)
			g.send("A")
			g.settings = status.AuditSettings{Key: g.settings.Key, Retention: 48 * time.Hour}
			g.consumeFor(time.Hour)
		}},
		{"with SQL92", "cannot_tell", "SQL92", during(func(s *status.AuditSettings) { s.Unknown = true })},
		{"with another tag", "filtered", "", during(otherTag)},
		{"after another tag", "unaccounted", "", after(otherTag)},
		{"long before its tag was added", "filtered", "", func(g *group) {
			during(otherTag)(g)
			g.settings.Tags = []string{"paid"}
			g.consumeFor(time.Hour)
		}},
		{"before its tag was removed", "cannot_tell", "tags", func(g *group) { g.send("A"); otherTag(&g.settings); g.consumeFor(0) }},

		{"before the first offset", "cannot_tell", "history starts", func(g *group) { g.send("A"); g.startAt(1) }},
		{"a backlog at the first start", "unaccounted", "", func(g *group) { g.send("A").Stored = time.Now().Add(-time.Hour) }},
		{"without reports", "cannot_tell", "no consumer", func(g *group) { g.send("A"); g.emptyStore() }},
		{"before the first report", "cannot_tell", "history starts", func(g *group) {
			g.emptyStore()
			g.startAt(0)
			g.send("A")
			time.Sleep(time.Hour)
			g.consumeFor(0)
		}},
		{"before the store was emptied", "cannot_tell", "history " +
			"starts", func(g *group) { g.send("A"); g.emptyStore(); g.consumeFor(0) }},
		{"during the adoption", "cannot_tell", "history " +
			"starts", func(g *group) { g.emptyStore(); g.consumeFor(5 * time.Minute); g.send("A") }},
		{"after the adoption", "unaccounted", "", func(g *group) { g.emptyStore(); g.consumeFor(time.Hour); g.send("A") }},
		{"before a loss", "cannot_tell", "lost", func(g *group) { g.send("A"); loss(g) }},
		{"after a loss", "unaccounted", "", func(g *group) { loss(g); g.consumeFor(time.Hour); g.send("A") }},
		{"a loss that is noticed late", "cannot_tell", "lost", func(g *group) { g.send("A"); time.AfterFunc(time.Second, func() { loss(g) }) }},

		{"a duplicate of an expired record", "cannot_tell", "is a duplicate", (*group).skippedDuplicate},
		{"a duplicate of a deleted message", "cannot_tell", "may be a duplicate", func(g *group) { g.skippedDuplicate(); g.oldest = 1 }},
		{"a duplicate of a compacted message", "cannot_tell", "may be a duplicate", func(g *group) { g.skippedDuplicate(); g.compacted = 1 }},
		{"a duplicate of a record that expires during the audit", "cannot_tell", "is a duplicate", func(g *group) {
			g.settings.Retention = time.Hour
			g.consumeFor(time.Hour)
			g.complete(g.send("A"), 1)
			g.consumeFor(55 * time.Minute)
			for range 600 {
				g.complete(g.send("B"), 1)
			}
			g.send("A")
			g.options.Rate = 1
		}},
		{"in an old topic with transactions", "unaccounted", "", func(g *group) {
			g.consumeFor(72 * time.Hour)
			g.aborted = g.send("B").Number
			g.send("A")
		}},
		{"beside a queue that retention has emptied", "unaccounted", "", func(g *group) {
			g.send("B")
			g.consumeFor(72 * time.Hour)
			g.emptied = "0/1"
			g.send("A")
		}},
		{"beside an emptied queue of another broker", "cannot_tell", "may be a duplicate", func(g *group) {
			g.send("B")
			g.consumeFor(72 * time.Hour)
			g.emptied = "other/1"
			g.send("A")
		}},
		{"a duplicate of a lost record", "cannot_tell", "is a duplicate", func(g *group) {
			g.send("A")
			loss(g)
			g.consumeFor(time.Hour)
			g.send("A")
		}},
		{"in an old topic that keeps enough", "unaccounted", "", func(g *group) {
			g.send("deleted")
			g.send("B")
			g.oldest = 1
			g.consumeFor(72 * time.Hour)
			g.send("A")
		}},
		{"in an aborted transaction", "", "", func(g *group) { g.aborted = g.send("A").Number }},
		{"a timer message", "unaccounted", "", func(g *group) { g.consumeFor(72 * time.Hour); g.send("A").Sent = time.Now().Add(-48 * time.Hour) }},
		{"a timestamp in the future", "cannot_tell", "timestamps", func(g *group) { g.send("A").Stored = time.Now().Add(time.Hour) }},
		{"a timestamp that was in the future", "cannot_tell", "timestamps", func(g *group) {
			g.send("A").Stored = time.Now().Add(29 * time.Hour)
			g.send("B")
			g.consumeFor(30 * time.Hour)
		}},

		{"keyless", "cannot_tell", "cannot be computed", func(g *group) { keyless(g) }},
		{"keyless and dead", "dead", "", func(g *group) { g.copyTo(inspect.DeadLetterTopic, keyless(g)) }},
		{"dead in the inventory only", "dead", "", func(g *group) {
			g.must(status.SaveDeadLetters(g.t.Context(), g.records, status.Failure{Key: g.send("A").Key, Number: 1}))
		}},
		{"dead in its record only", "dead", "", func(g *group) { g.claim(g.send("A"), store.NewOwner().For(1).AsDead()) }},
		{"dismissed", "dismissed", "", func(g *group) {
			g.copyTo(inspect.DeadLetterTopic, g.send("A"))
			g.must(status.SetState(g.t.Context(), g.records, status.Dismissed, "", status.FailureIDOf(g.Messages[0].Key, 1)))
		}},
		{"a dead conflict", "dead", "", func(g *group) { g.complete(g.send("A"), 2); g.copyTo(inspect.DeadLetterTopic, &g.Messages[0]) }},
		{"a conflict without a dead letter", "cannot_tell", "fingerprint", func(g *group) { g.complete(g.send("A"), 2) }},
		{"a skipped conflict", "done", "fingerprint", func(g *group) {
			during(func(s *status.AuditSettings) { s.SkipConflicts = true })(g)
			g.complete(&g.Messages[0], 2)
		}},
		{"a conflict of an unset ID is never skipped", "dead", "", func(g *group) {
			during(func(s *status.AuditSettings) { s.SkipConflicts = true })(g)
			g.Messages[0].Key.ID = "0"
			g.complete(&g.Messages[0], 2)
			g.copyTo(inspect.DeadLetterTopic, &g.Messages[0])
		}},
		{"an unreadable dead-letter queue", "cannot_tell", "not be read", func(g *group) { g.send("A"); g.unreadable = inspect.DeadLetterTopic }},
		{"an unreadable retry topic", "cannot_tell", "not be read", func(g *group) { g.send("A"); g.unreadable = inspect.RetryTopic }},

		{"interrupted", "retrying", "", func(g *group) { g.claim(g.send("A"), store.NewOwner()) }},
		{"an unrecorded success", "cannot_tell", "was delivered", func(g *group) { g.claim(g.send("A"), store.NewOwner()); g.consumeFor(3 * time.Hour) }},
		{"in the retry topic", "retrying", "", func(g *group) { g.copyTo(inspect.RetryTopic, g.send("A")); g.consumeFor(3 * time.Hour) }},
		{"skipped in the retry topic", "cannot_tell", "was delivered", func(g *group) {
			g.copyTo(inspect.RetryTopic, g.send("A"))
			g.Committed[inspect.RetryTopic] = 1
			g.consumeFor(3 * time.Hour)
		}},
		{"a rollback that is listed late", "retrying", "", func(g *group) {
			m := g.send("A")
			time.AfterFunc(30*time.Second, func() { g.listRetries(*m, 1) })
		}},
		{"recorded late", "done", "", func(g *group) {
			m := g.send("A")
			time.AfterFunc(30*time.Second, func() { g.complete(m, 1) })
		}},
		{"too many retries to list", "cannot_tell", "too many", func(g *group) { g.send("A"); g.listRetries(*g.send("B"), status.MaxFailures+1) }},
		{"just after a crash", "cannot_tell", "crashed", func(g *group) { g.send("A"); crash(g) }},
		{"sent after a crash", "unaccounted", "", func(g *group) { crash(g); g.consumeFor(5 * time.Minute); g.send("A") }},
		{"long after a crash", "unaccounted", "", func(g *group) { g.send("A"); crash(g); g.consumeFor(3 * time.Hour) }},
		{"forgotten", "cannot_tell", "operator", func(g *group) {
			g.complete(g.send("A"), 1)
			e, err := g.admin().Get(g.t.Context(), g.Messages[0].Key)
			g.must(err)
			forget := ops.Change{Action: ops.Forget, Who: "ann", Reason: "test", Force: true}
			g.must(g.admin().Apply(g.t.Context(), forget, []ops.Entry{e}, func(r ops.Result) { g.must(r.Err) }))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newAuditedGroup(t)
				c.stage(g)
				found, got := g.audit()
				status, reason, _ := strings.Cut(got, ": ")
				if status != c.status || !strings.Contains(reason, c.reason) || (found.Unaccounted > 0) != (status == "unaccounted") {
					t.Errorf("got %q and %+v, want %s with %q", got, found, c.status, c.reason)
				}
			})
		})
	}
}

func TestAuditReportsWhatItCouldNotRead(t *testing.T) {
	for want, stage := range map[string]func(*auditedGroup){
		"no permission":  func(g *auditedGroup) { g.unreadable = "orders" },
		"master is down": func(g *auditedGroup) { g.Err = errors.New("a master is down") },
		"has deleted":    func(g *auditedGroup) { g.oldest = 1 },
		"compaction":     func(g *auditedGroup) { g.compacted = 1 },
		"recreated": func(g *auditedGroup) {
			g.put(status.Reset{Application: "billing", Topic: "shop%orders", Cause: status.Recreated}.Metadata())
		},
		"refunds": func(g *auditedGroup) {
			w := g.process()
			w.Count(store.Key{Topic: "refunds"}, status.Counts{Ran: 1}, time.Hour)
			g.must(w.SendReport(g.t.Context(), status.ProcessState{}))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newAuditedGroup(t)
			g.complete(g.send("A"), 1)
			stage(g)
			if got, _ := g.audit(); len(got.Unseen) != 1 || !strings.Contains(got.Unseen[0].Error(), want) {
				t.Errorf("got %q, want one sentence with %q", got.Unseen, want)
			}
		})
	}
}

func TestAnAuditSaysThatAGapMayStartEarlier(t *testing.T) {
	for name, c := range map[string]struct {
		before, within string // a letter for each message: done, skipped, filtered, or a transaction marker
		age            time.Duration
		want           bool
	}{
		"the gap crosses the start":          {"dss", "ssd", 7 * time.Hour, true},
		"its later part has been replayed":   {"dss", "ddd", 7 * time.Hour, true},
		"a duplicate is at the start":        {"ssd", "s", 7 * time.Hour, true},
		"filtered messages are at the start": {"ds" + strings.Repeat("f", 450), "d", 7 * time.Hour, true},
		"filtered messages hide no gap":      {"dd" + strings.Repeat("f", 450), "s", 7 * time.Hour, false},
		"an older gap has ended":             {"s" + strings.Repeat("d", 100), "d", 7 * time.Hour, false},
		"a marker is at the start":           {"sm", "d", 7 * time.Hour, true},
		"earlier records would have expired": {"ss", "sd", 30 * time.Hour, true},
		"the gap starts at the start":        {"dd", "ss", 7 * time.Hour, false},
		"the gap opens after the start":      {"dd", "ds", 30 * time.Hour, false},
		"there is no earlier message":        {"", "ss", 7 * time.Hour, false},
		"there is no gap":                    {"dd", "dd", 30 * time.Hour, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newAuditedGroup(t)
			g.settings.Tags = []string{"paid"}
			g.consumeFor(time.Hour)
			for i, kind := range c.before + c.within {
				if i == len(c.before) {
					g.consumeFor(c.age)
				}
				m := g.send(fmt.Sprint(i))
				switch kind {
				case 'd':
					g.complete(m, 1)
				case 'f':
					m.Tag = "other"
				case 'm':
					g.aborted = m.Number
				}
			}
			got, _ := g.audit()
			says := strings.Contains(fmt.Sprint(got.Unseen), "may start before")
			if says != c.want || got.Done+got.Unaccounted != len(c.within) || got.CannotTell > 0 {
				t.Errorf("%s: got %+v, want %d messages and a warning: %t", name, got, len(c.within), c.want)
			}
		})
	}
}

func TestAuditRespectsItsRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newAuditedGroup(t)
		for i := range 1200 {
			g.complete(g.send(fmt.Sprint(i)), 1)
		}
		g.options.Rate = 400
		start := time.Now()
		got, _ := g.audit()
		if took := time.Since(start).Round(100 * time.Millisecond); took != 3*time.Second || got.Done != 1200 {
			t.Errorf("got %d done after %v, want 1200 after 3s", got.Done, took)
		}
	})
}
