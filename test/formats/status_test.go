package formats

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Status entries have dates in their names and texts, and tools read only those of the last days. So this test uses an
// in-memory store and synctest's clock, which always starts on the same date. The entries are the same for every store,
// and TestRecordsOfEveryVersionAreRead shows that the real servers find old entries.
func TestStatusEntriesOfEveryVersionAreRead(t *testing.T) {
	t.Parallel()
	inEveryVersion(t, "status.txt", func(t *testing.T) (dump string) {
		synctest.Test(t, func(t *testing.T) {
			r := newRecorder(newMemory(t))
			writeStatus(t, r)
			writeShard(t, r)
			writePause(t, r)
			writeTotal(t, r)
			writeRenewal(t, r)
			dump = strings.Join(slices.Sorted(maps.Values(r.lines)), "")
		})
		return dump
	}, func(t *testing.T, dump string) {
		synctest.Test(t, func(t *testing.T) {
			s := newMemory(t)
			for line := range strings.Lines(dump) {
				var e store.Metadata
				_, err := fmt.Sscanf(line, "%q %s %d %q", &e.Group, &e.Name, &e.Retention, &e.Text)
				must(t, err)
				must(t, s.PutMetadata(t.Context(), []store.Metadata{e}))
			}
			readConsumers(t, s)
			readFailures(t, s)
			readQueues(t, s)
			readShard(t, s)
			readTotal(t, s)
			if inFormat1(t) { // It has no pauses and no renewals.
				readNoPause(t, s)
				return
			}
			readPause(t, s)
			readRenewal(t, s)
		})
	})
}

// recorder keeps the latest version of each entry, as a line with its group, name, retention and text. It
// replaces the name of this machine and process with "host:1".
type recorder struct {
	store.Store
	mu    sync.Mutex // guards lines
	lines map[[2]string]string
}

func newRecorder(s store.Store) *recorder { return &recorder{Store: s, lines: map[[2]string]string{}} }

func (r *recorder) Unwrap() store.Store { return r.Store }

func (r *recorder) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	process := status.NewWriter(r.Store, group, owner).Process()
	entries = slices.Clone(entries)
	for i := range entries {
		e := &entries[i]
		e.Text = strings.ReplaceAll(e.Text, process, "host:1")
		r.lines[[2]string{e.Group, e.Name}] = fmt.Sprintf("%#q %s %d %#q\n", e.Group, e.Name, e.Retention, e.Text)
	}
	return r.Store.PutMetadata(ctx, entries)
}

type noClient struct{}

func (noClient) Shutdown() error { return nil }

func writeStatus(t *testing.T, s store.Store) {
	ctx := t.Context()
	topic := topics[0]
	topic.MissingKey = key.MissingRun
	c := newConsumer(t, s, topic)
	must(t, c.Attach(ctx, noClient{}))
	c.deliver(order("done"), succeed)
	c.deliver(order("done"), succeed)
	for i, number := range []string{"dead", "dismissed", "replayed", "resolved"} {
		c.deliver(message("orders", number, 10, 10+i), reject)
	}
	c.deliver(message("orders", "retrying", 10, 2), fail)
	c.deliver(message("orders", "resolved", 10, 3), succeed)
	time.Sleep(10 * time.Second) // The consumer saves its entries.
	must(t, c.Close())

	list, err := status.ReadInventory(ctx, s, group)
	must(t, err)
	for _, e := range list.Entries {
		switch e.Key.ID {
		case "dismissed":
			must(t, status.SetState(ctx, s, status.Dismissed, "a test order", e.ID()))
		case "replayed":
			must(t, status.SetReplayed(ctx, s, e.ID()))
		}
	}
	a := newAdmin(t, s)
	absent, err := a.Get(ctx, orderKey("by hand"))
	must(t, err)
	change := admin.Change{Action: admin.MarkDone, Who: "ann", Reason: "paid in cash", Force: true}
	must(t, a.Apply(ctx, change, []admin.Entry{absent}, func(admin.Result) {}))

	// A consumer saves the following entries only if it has a broker or runs longer, so the test writes them directly.
	w := status.NewWriter(s, group, owner)
	_, err = w.Resolve(ctx)
	must(t, err)
	w.AddMetadata(orderKey("crashing"), status.MetaDead, "crashed", time.Hour)
	w.SetBlocked([]status.BlockedMessage{{
		Name: "m1", Number: 42, Topic: "orders", Queue: "broker-a/3", MessageID: "C0A8", Key: "A1",
		Why: status.WhyFails, Error: "bank", Age: time.Minute, Delay: time.Second,
	}}, 2, []status.Request{{Name: "m0", Number: 41, Nonce: "n", DeadLetter: true, Outcome: status.OutcomeDead}})
	must(t, w.Send(ctx))
	must(t, w.SaveCoverage(ctx, time.Now(), nil))
	must(t, w.SaveTopicEntries(ctx, status.FirstStart(group, "orders", map[string]int64{"broker-a/3": 5}), status.Reset{
		Application: group, Group: group, Topic: "orders", Queue: "broker-a/3", From: 5, To: 9, Cause: status.Trimmed,
	}.Metadata()))
}

// oneShard presents a store as the only shard of a sharded store.
type oneShard struct{ store.Store }

func (s oneShard) Shards() []store.Store { return []store.Store{s.Store} }

func writeShard(t *testing.T, s store.Store) {
	w := status.NewWriter(oneShard{s}, group, owner)
	w.SetSettings(readSettings(t, s), 24*time.Hour)
	expect(t, "registered", w.RegisterWithShards(t.Context()), "true")
}

func readShard(t *testing.T, s store.Store) {
	all, err := status.ReadRegistrations(t.Context(), s, status.GroupName{}, group)
	if len(all) != 1 {
		t.Fatalf("got %+v and %v, want one registration", all, err)
	}
	r := all[0]
	expect(t, "shard", []any{r.Group.Name, r.Node == owner.Node(), r.Index, r.Count}, "[billing true 0 1]")
}

// writePause saves a group's pause, and a process of another application that obeys it.
func writePause(t *testing.T, s store.Store) {
	p := status.Pause{Topic: "orders", ID: "p1", By: "ann", Reason: "an outage", Before: time.Minute, For: time.Hour}
	since := time.Now().UTC().Truncate(time.Hour)
	process := status.Process{Application: "payouts", Node: "n1", MorePaused: 2, Paused: []status.PausedTopic{{
		Topic: "orders", Since: since, Local: true, Group: p.ID, Automatic: since.Add(time.Hour), Running: 3, Overdue: true,
	}}}
	entries := []store.Metadata{p.Metadata(status.GroupName{Name: group}), process.Metadata("n1")}
	must(t, s.PutMetadata(t.Context(), entries))
}

func readPause(t *testing.T, s store.Store) {
	pauses, errPauses := status.ReadPauses(t.Context(), s, status.GroupName{Name: group})
	nodes, errNodes := status.ReadProcesses(t.Context(), s, "payouts")
	if len(pauses) != 1 || nodes["n1"] == nil || len(nodes["n1"].Paused) != 1 {
		t.Fatalf("got %v, want a pause and a process that obeys it", []any{pauses, errPauses, nodes, errNodes})
	}
	p := pauses[0]
	expect(t, "pause", []any{p.Topic, p.ID, p.By, p.Reason, p.Before, p.For}, "[orders p1 ann an outage 1m0s 1h0m0s]")
	topic := nodes["n1"].Paused[0]
	expect(t, "paused topic", []any{topic.Topic, topic.Local, topic.Group, topic.Running, topic.Overdue},
		"[orders true p1 3 true]")
	expect(t, "other paused topics", nodes["n1"].MorePaused, "2")
	expect(t, "its times", []any{topic.Since.UTC().Year(), topic.Automatic.Sub(topic.Since)}, "[2000 1h0m0s]")
	expect(t, "safe limit", readSettings(t, s).Topic("orders")[status.PauseLimit], "11h0m0s")
}

// Format 2 has no forced resume. These entries are those of commit 8a30dc42, which added it.
func TestAForcedResumeKeepsItsFields(t *testing.T) {
	t.Parallel()
	name := status.GroupName{Name: group}
	resume := status.Pause{Topic: "orders", ID: "p2", By: "ann", Reason: "bad orders", Ends: []string{"A", "B"}}
	process := status.Process{Application: "payouts", Node: "n1", Paused: []status.PausedTopic{{
		Topic: "orders", AutomaticID: "A",
	}}}
	entries := []store.Metadata{resume.Metadata(name), process.Metadata("n1")}
	for i, text := range []string{
		`{"topic":"orders","id":"p2","by":"ann","reason":"bad orders","for":0,"ends":["A","B"]}`,
		`{"application":"payouts","node":"n1","process":"",` +
			`"paused":[{"topic":"orders","since":"0001-01-01T00:00:00Z","automatic_id":"A"}]}`,
	} {
		expect(t, "saved entry", entries[i].Text, text)
		entries[i].Text = text
	}
	s := newMemory(t)
	must(t, s.PutMetadata(t.Context(), entries))
	pauses, err := status.ReadPauses(t.Context(), s, name)
	must(t, err)
	nodes, err := status.ReadProcesses(t.Context(), s, "payouts")
	must(t, err)
	expect(t, "IDs", []any{pauses[0].Ends, nodes["n1"].Paused[0].AutomaticID}, "[[A B] A]")
}

// readNoPause checks that nothing in the data of a consumer which cannot pause is taken for a pause or a safe limit.
func readNoPause(t *testing.T, s store.Store) {
	pauses, err := status.ReadPauses(t.Context(), s, status.GroupName{Name: group})
	expect(t, "pauses", []any{pauses, err}, "[[] <nil>]")
	expect(t, "safe limit", readSettings(t, s).Topic("orders")[status.PauseLimit], "")
}

// writeTotal uses another application, because the total of an hour hides the reports of that hour.
func writeTotal(t *testing.T, s store.Store) {
	w := status.NewWriter(s, "shipping", owner)
	w.Count(store.Key{Application: "shipping", Topic: "orders", ID: "A1"}, status.Counts{Ran: 7}, time.Hour)
	must(t, w.SendReport(t.Context(), status.ProcessState{}))
	time.Sleep(3 * time.Hour)
	_, err := w.Resolve(t.Context())
	must(t, err)
}

func readTotal(t *testing.T, s store.Store) {
	reports, err := status.ReadReports(t.Context(), s, "shipping", time.Time{})
	if len(reports) != 1 {
		t.Fatalf("got %+v and %v, want one total", reports, err)
	}
	expect(t, "the total, which has no process", []any{reports[0].Node == "", reports[0].Topics["orders"].Ran}, "[true 7]")
}

const untilRenewal = 8 * 24 * time.Hour

// writeRenewal records only the copy of a dead letter, as if its first entry had expired.
func writeRenewal(t *testing.T, r *recorder) {
	dead := status.Failure{Key: store.Key{Application: "refunds", Topic: "orders", ID: "A1"}, Number: 1, Error: "bank"}
	must(t, status.SaveDeadLetters(t.Context(), r.Store, dead))
	time.Sleep(untilRenewal)
	_, err := status.NewWriter(r, "refunds", owner).Resolve(t.Context())
	must(t, err)
}

func readRenewal(t *testing.T, s store.Store) {
	time.Sleep(untilRenewal)
	list, err := status.ReadInventory(t.Context(), s, "refunds")
	if len(list.Entries) != 1 {
		t.Fatalf("got %+v and %v, want one dead letter", list, err)
	}
	e := list.Entries[0]
	expect(t, "renewal", []any{e.Key, e.Error, e.OpenDeadLetter(), e.StepsUnknown}, "[refunds:orders::A1 bank true true]")
}

func readSettings(t *testing.T, s store.Store) status.Settings {
	groups, err := status.ReadGroups(t.Context(), s, status.GroupName{}, "")
	if len(groups) != 1 || len(groups[0].Versions) != 1 {
		t.Fatalf("got %+v and %v, want one group with one version of its settings", groups, err)
	}
	expect(t, "group", []any{groups[0].Name, err}, "[billing <nil>]")
	return groups[0].Versions[0].Settings
}

func readConsumers(t *testing.T, s store.Store) {
	ctx := t.Context()
	// TestSettingsOfTheFirstVersionAreApplied in dedupctl checks how the tool interprets these values.
	topic := readSettings(t, s).Topic("orders")
	expect(t, "settings", []any{topic["key"], topic["fingerprint"], topic["max_attempts"], topic["retention"]},
		"[json:no json:amount 3 24h0m0s]")
	expect(t, "a message without a key", topic["missing_key"], "run")

	reports, err := status.ReadReports(ctx, s, "", time.Time{})
	reports = slices.DeleteFunc(reports, func(r status.Report) bool { return r.Application == "shipping" })
	if len(reports) != 1 {
		t.Fatalf("got %+v and %v, want one report", reports, err)
	}
	r := reports[0]
	n := r.Topics["orders"]
	nodes, err := status.ReadProcesses(ctx, s, group)
	must(t, err)
	p := nodes[r.Node]
	expect(t, "report", []any{r.Application, p.Process, p.Ended, r.Minutes[0]}, "[billing host:1 true [2 1 0 1 4]]")
	expect(t, "counts", []any{n.Ran, n.Skipped, n.Prevented, n.Failed, n.Dead}, "[2 1 1 1 4]")

	scopes, err := status.ReadScopes(ctx, s, group)
	if len(scopes) != 1 || scopes[0].Key("A1") != orderKey("A1") {
		t.Errorf("got the scopes %v and %v, want that of the orders", scopes, err)
	}
	coverage, err := status.ReadCoverage(ctx, s, group)
	expect(t, "coverage", []any{coverage.Since.UTC().Year(), coverage.Loss.UTC().Year(), err}, "[2000 2000 <nil>]")
}

func readFailures(t *testing.T, s store.Store) {
	ctx := t.Context()
	list, err := status.ReadInventory(ctx, s, group)
	must(t, err)
	byOrder := map[string]string{}
	for _, e := range list.Entries {
		byOrder[e.Key.ID] = fmt.Sprintf("dead %v, %s %q, replayed %v", e.Dead(), e.State, e.Reason, !e.Replayed.IsZero())
		if e.Key.ID == "dead" {
			expect(t, "dead letter", []any{e.Key == orderKey("dead"), e.MessageID, e.Groups, e.Error, e.Process},
				"[true C0A8000000000000000000000000000A [billing] bank host:1]")
			expect(t, "its hashes", []uint64{e.Number, uint64(e.Fingerprint)}, "[16657837892387571299 7666001715213215323]")
		}
	}
	expect(t, "dead", byOrder["dead"], `dead true, open "", replayed false`)
	expect(t, "dismissed", byOrder["dismissed"], `dead true, dismissed "a test order", replayed false`)
	expect(t, "replayed", byOrder["replayed"], `dead true, open "", replayed true`)
	expect(t, "resolved", byOrder["resolved"], `dead true, resolved "", replayed false`)
	expect(t, "retrying", byOrder["retrying"], `dead false, open "", replayed false`)

	a := newAdmin(t, s)
	deadLetters, err := a.DeadLetters(ctx, admin.Selection{})
	expect(t, "open dead letters", []any{len(deadLetters.Open), err}, "[2 <nil>]")
	open, err := status.NewWriter(s, group, owner).Resolve(ctx)
	expect(t, "their saved count", []any{open, err}, "[2 <nil>]")

	// The tool shows the entries about a key together with the key's record, so the test must first create that record.
	claim(t, s, "dead", time.Hour)
	must(t, contract.Single(s).DeadLetter(ctx, orderKey("dead"), owner, time.Hour))
	e, err := a.Get(ctx, orderKey("dead"))
	expect(t, "last error", []any{e.Error, e.ErrorText, err}, "[bank the bank is down <nil>]")
	claim(t, s, "crashing", time.Hour)
	must(t, contract.Single(s).DeadLetter(ctx, orderKey("crashing"), owner, time.Hour))
	e, err = a.Get(ctx, orderKey("crashing"))
	expect(t, "cause without an error", []any{e.Error, err}, "[crashed <nil>]")
	e, err = a.Get(ctx, orderKey("by hand"))
	expect(t, "operator", []any{e.Operator, err}, "[mark-done by ann: paid in cash <nil>]")
}

func readQueues(t *testing.T, s store.Store) {
	ctx := t.Context()
	blocked, errBlocked := status.ReadBlocked(ctx, s, "")
	requests, errRequests := status.ReadRequests(ctx, s, group)
	resets, errResets := status.ReadResets(ctx, s, "")
	history, errHistory := status.ReadHistory(ctx, s, group, "orders")
	if len(blocked) != 1 || len(blocked[0].Messages) != 1 || len(requests) != 1 || len(resets) != 1 || len(history.Periods) != 1 {
		t.Fatalf("got %v, want one of each", []any{blocked, errBlocked, requests, errRequests, resets, errResets, history, errHistory})
	}
	m := blocked[0].Messages[0]
	expect(t, "blocked message", []any{m.Name, m.Number, m.Topic, m.Queue, m.MessageID, m.Key, m.Why, m.Error, m.Age, m.Delay},
		"[m1 42 orders broker-a/3 C0A8 A1 its handler fails bank 1m0s 1s]")
	q := requests[0]
	expect(t, "request", []any{q.Name, q.Number, q.Nonce, q.DeadLetter, q.Outcome == status.OutcomeDead}, "[m0 41 n true true]")
	r := resets[0]
	expect(t, "reset", []any{r.Application, r.Group, r.Topic, r.Queue, r.From, r.To, r.Cause == status.Trimmed},
		"[billing billing orders broker-a/3 5 9 true]")
	p := history.Periods[0]
	expect(t, "history", []any{p.Key, p.Retention, p.From.UTC().Year(), history.FirstOffsets}, "[json:no 24h0m0s 2000 map[broker-a/3:5]]")
}

func newAdmin(t *testing.T, s store.Store) *admin.Admin {
	a, err := admin.New(s, admin.Options{Application: group, ChangeLog: quiet})
	must(t, err)
	return a
}
