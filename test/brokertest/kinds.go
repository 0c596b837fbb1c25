package brokertest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// Kind says how a message gets to its consumer. Every kind has the same guarantees.
type Kind string

// The kinds of messages.
const (
	Plain          Kind = "plain" // On Kafka, it has a key.
	Transactional  Kind = "transactional"
	Timed          Kind = "timed"   // It has TIMER_DELIVER_MS.
	Delayed        Kind = "delayed" // It has a delay level.
	Batched        Kind = "batched" // Like those of the Go client, it has no UNIQ_KEY.
	Compressed     Kind = "compressed"
	Forwarded      Kind = "forwarded"       // It has all properties of a message that a handler got.
	ForwardedRetry Kind = "forwarded-retry" // It has all properties of a retry that a handler got.
	Replayed       Kind = "replayed"        // It is a dead letter that an operator has replayed.
	Keyless        Kind = "keyless"
	Tombstone      Kind = "tombstone"
)

// RocketMQKinds returns the kinds of a RocketMQ broker. Version 4.9 has no timers.
func RocketMQKinds(hasTimers bool) []Kind {
	all := []Kind{Replayed, Plain, Transactional, Delayed, Batched, Compressed, Forwarded, ForwardedRetry}
	if hasTimers {
		all = append(all, Timed)
	}
	return all
}

// KafkaKinds returns the kinds of a Kafka broker.
func KafkaKinds() []Kind { return []Kind{Replayed, Plain, Transactional, Keyless, Tombstone} }

// RunKinds is like [RunPauses] for the scenarios that take all of Broker.Kinds through one consumer.
func RunKinds(t *testing.T, b Broker) {
	with := func(b Broker, run func(*Fixture, Broker)) func(*Fixture) { return func(f *Fixture) { run(f, b) } }
	all := []scenario{
		{name: "retry, dead letter, replay and audit", run: with(b, kindsAreReplayed)},
		{name: "a pause holds up no other topic", run: with(b, kindsArePaused)},
	}
	if b.HasPauseAfter {
		// A keyless record blocks its partition, so PauseAfter cannot reach the records behind it.
		b = b.without(Keyless)
		all = append(all, scenario{name: "an outage uses up no retries", run: with(b, kindsOutlastOutage)},
			scenario{name: "failing orders starve no others", run: with(b, kindsStarveNoOthers)})
	}
	runAll(t, b, all)
}

func (b Broker) without(kind Kind) Broker {
	b.Kinds = slices.DeleteFunc(slices.Clone(b.Kinds), func(k Kind) bool { return k == kind })
	return b
}

// KindRun is a consumer that gets orders of every kind, each kind in its own queue. It checks that all deliveries of an
// order have the same body, headers, key and IDs.
type KindRun struct {
	*Fixture
	consumer Pausable
	broker   Broker
	perKind  int
	prefix   string // of the orders that include replayed ones

	identities sync.Map // the identity in the first delivery of each order
	forwarded  sync.Map // the headers of each forwarded kind
}

type identity struct {
	key               dedup.Key
	id, transactionID string
}

// StartKinds creates the topics and starts a consumer. It prepares the forwarded orders, and the dead letters that
// [KindRun.SendKinds] replays for this prefix. Other prefixes have none, because a replay is rejected during a pause.
func StartKinds(f *Fixture, b Broker, perKind int, handle Runner, prefix string) *KindRun {
	k := &KindRun{Fixture: f, broker: b, perKind: perKind, prefix: prefix}
	f.CreateWithMails(len(b.Kinds))
	f.Handle = func(ctx context.Context, m Message, run int) error {
		id := m.Headers[IDHeader]
		if strings.HasPrefix(id, mailPrefix) {
			k.forwarded.Store([]Kind{Forwarded, ForwardedRetry}[min(run-1, 1)], m.Headers)
			return FailByKey(ctx, m, run)
		}
		if isFirst := k.check(ctx, m); isFirst && kindOf(id) == Replayed {
			return dedup.Permanent(ErrHandler)
		}
		return handle(ctx, m, run)
	}
	k.consumer = f.ConsumePausable(false)
	replayed, messages := k.orders(prefix, Replayed)
	f.Send(Orders, messages...)
	f.AwaitMailRetry()
	k.awaitDead(replayed)
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.runs) // The runs of a replayed order count from its replay.
	return k
}

func kindOf(id string) Kind { return Kind(strings.Split(id, "/")[1]) }

func orderOfKind(id string) Message {
	m := Order(id)
	m.Kind = kindOf(id)
	m.Headers["note"] = "of " + id
	if m.Kind != Keyless {
		m.Key = id
	}
	if m.Kind == Tombstone {
		m.Body = nil
	}
	return m
}

func (k *KindRun) orders(prefix string, kind Kind) (ids []string, messages []Message) {
	queue := slices.Index(k.broker.Kinds, kind)
	if queue < 0 {
		return nil, nil
	}
	for i := range k.perKind {
		ids = append(ids, fmt.Sprintf("%s/%s/%d", prefix, kind, i))
		m := orderOfKind(ids[i])
		m.Queue = queue
		if consumed, ok := k.forwarded.Load(kind); ok {
			all := maps.Clone(consumed.(map[string]string))
			maps.Copy(all, m.Headers)
			m.Headers = all
		}
		messages = append(messages, m)
	}
	return ids, messages
}

// SendKinds sends orders of every kind, and returns the values of their IDHeader.
func (k *KindRun) SendKinds(prefix string) (all []string) {
	k.Helper()
	for _, kind := range k.broker.Kinds {
		ids, messages := k.orders(prefix, kind)
		switch {
		case kind != Replayed:
			k.Send(Orders, messages...)
		case prefix == k.prefix:
			k.replay(ids)
		default:
			continue
		}
		all = append(all, ids...)
	}
	return all
}

// check compares a delivery with what was sent and with the first delivery, and reports whether it is the first.
func (k *KindRun) check(ctx context.Context, m Message) (isFirst bool) {
	id := m.Headers[IDHeader]
	sent := orderOfKind(id)
	wantUnchanged(k.Fixture, m, sent)
	if sent.Kind == Tombstone && m.Body != nil {
		k.Errorf("%s has an empty body, want nil", id)
	}
	running, _ := dedup.FromContext(ctx)
	got := identity{running.Key, m.ID, m.TransactionID}
	if sent.Kind == Batched { // Without a UNIQ_KEY, the ID is the position of each delivery.
		got.id = ""
	}
	first, loaded := k.identities.LoadOrStore(id, got)
	want := first.(identity)
	want.transactionID = ""
	if sent.Kind == Transactional && !k.broker.NoOffsets { // A gRPC message has no transaction ID.
		want.transactionID = want.id
	}
	if got != want {
		k.Errorf("%s has the identity %+v, want %+v", id, got, want)
	}
	return !loaded
}

// awaitDead waits until the records of these orders are dead, and returns them in the same order.
func (k *KindRun) awaitDead(ids []string) (entries []admin.Entry) {
	k.Helper()
	a := k.admin()
	for _, id := range ids {
		var e admin.Entry
		k.Await(id+" to be dead", func() bool {
			first, ok := k.identities.Load(id)
			if ok {
				var err error
				e, err = a.Get(k.Context(), first.(identity).key)
				k.Must(err)
			}
			return e.Status == admin.Dead
		})
		entries = append(entries, e)
	}
	return entries
}

// replay sends dead letters again, without waiting for their runs. It repeats a rejected replay, because the tool
// relies on the consumer's reports, which can lag behind.
func (k *KindRun) replay(ids []string) {
	k.Helper()
	change := admin.Change{Action: admin.Replay, Who: "test", Reason: "another try", Wait: -1}
	unsent := k.awaitDead(ids)
	k.Await("the replays to be sent", func() bool {
		entries := unsent
		unsent = nil
		k.Must(k.admin().Apply(k.Context(), change, entries, func(r admin.Result) {
			if !r.Changed {
				k.Logf("the replay of %v: %v", r.Entry.Key, r.Err)
				unsent = append(unsent, r.Entry)
			}
		}))
		return len(unsent) == 0
	})
}

// WantNoNewDeadLetter checks that the only dead letters are those that [StartKinds] has created.
func (k *KindRun) WantNoNewDeadLetter() {
	k.Helper()
	seen := map[string]bool{}
	for _, m := range k.Read(DeadLetters) {
		id := m.Headers[IDHeader]
		if kindOf(id) != Replayed || seen[id] {
			k.Errorf("%s became a dead letter", id)
		}
		seen[id] = true
	}
}

// kindsAreReplayed uses the default key, which depends on how the broker stores each kind.
func kindsAreReplayed(f *Fixture, b Broker) {
	if b.NoOffsets { // Over gRPC, each retry of a batched message has a new ID, so its key changes and a replay fails.
		b = b.without(Batched)
	}
	runs := 4 // Two come before the replay.
	if b.ReplayUsesRetry {
		b, runs = b.without(Replayed), 3
	}
	f.Options.Key = nil
	f.Options.Retries = 1
	handle := func(_ context.Context, _ Message, run int) error { return failIf(run < runs) }
	k := StartKinds(f, b, min(fewWorkers(f), 2), handle, "order")
	ids := k.SendKinds("order")
	f.AwaitRuns(2, ids...)
	for _, id := range ids {
		wantUnchanged(f, f.AwaitDeadLetter(id), orderOfKind(id))
	}
	k.replay(ids)
	f.AwaitRuns(runs, ids...)
	if !b.NoOffsets {
		f.AwaitAllDone(len(ids))
	}
}

// manyRetries is more than a scenario has the time to use up.
const manyRetries = 200

// fewWorkers limits the workers of a concurrent listener, and returns how many orders are enough to take them all.
func fewWorkers(f *Fixture) int {
	if f.Ordered {
		return 1
	}
	f.Options.Workers = 3
	return f.Options.Workers + 1
}

func kindsArePaused(f *Fixture, b Broker) {
	f.Options.Retries = manyRetries
	var fixed atomic.Bool
	paused, markPaused := context.WithCancel(f.Context())
	defer markPaused()
	handle := func(_ context.Context, m Message, run int) error {
		err := failIf(!fixed.Load())
		// An ordered replay has only three runs on RocketMQ, so its last one must not come before the pause.
		if f.Ordered && run == 2 && kindOf(m.Headers[IDHeader]) == Replayed {
			<-paused.Done()
		}
		return err
	}
	k := StartKinds(f, b, fewWorkers(f), handle, "failed")
	failed := k.SendKinds("failed")
	f.awaitAtLeast(1, failed)
	f.Must(k.consumer.Pause(f.Driver.Name(Orders)))
	markPaused()
	waiting := k.SendKinds("waiting")
	f.AwaitMailRetry()
	before := f.orderRuns()
	f.AwaitMailRetry()
	if got := f.orderRuns(); !maps.Equal(got, before) {
		f.Errorf("got the runs %v during the pause, want %v", got, before)
	}
	fixed.Store(true)
	f.AwaitRuns(0, waiting...)
	f.Must(k.consumer.Resume(f.Driver.Name(Orders)))
	f.AwaitRuns(1, waiting...)
	for _, id := range failed {
		f.AwaitRuns(before[id]+1, id)
	}
	k.WantNoNewDeadLetter()
}

// In kindsOutlastOutage, the first runs fail together and pause the topic, so each order waits in its last retry.
func kindsOutlastOutage(f *Fixture, b Broker) {
	if b.ReplayUsesRetry { // Its first run would be its last.
		b = b.without(Replayed)
	}
	f.Options.Retries = 1
	f.Options.PauseAfter = len(b.Kinds)
	bank := &bank{charges: map[string]int{}}
	released, release := context.WithCancel(f.Context())
	defer release()
	k := StartKinds(f, b, 1, func(_ context.Context, m Message, _ int) error {
		<-released.Done()
		return bank.charge(m.Headers[IDHeader])
	}, "order")
	ids := k.SendKinds("order")
	f.AwaitRuns(1, ids...)
	release()
	f.awaitPaused(k.consumer, true)
	f.Await("as many failed probes as there are orders", func() bool { return bank.rejections() >= 2*len(ids) })
	f.AwaitMailRetry()
	bank.reopen(0)
	f.awaitChargedOnce(bank, ids)
	k.WantNoNewDeadLetter()
}

// In kindsStarveNoOthers, the replays are sent first and are too few to pause the topic. Most other orders fail their
// first run as a probe, and must not keep their workers afterwards.
func kindsStarveNoOthers(f *Fixture, b Broker) {
	perKind := fewWorkers(f)
	f.Options.Retries = manyRetries
	f.Options.PauseAfter = perKind + 1
	k := StartKinds(f, b, perKind, FailByKey, "dead")
	f.awaitAtLeast(1, k.SendKinds("dead")[perKind:]) // A replay may wait, because it ranks with the retries.
	f.awaitPaused(k.consumer, true)
	f.AwaitRuns(1, k.SendKinds("good")...)
	k.WantNoNewDeadLetter()
}

func failIf(fails bool) error {
	if fails {
		return ErrHandler
	}
	return nil
}
