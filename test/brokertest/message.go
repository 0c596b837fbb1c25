package brokertest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

// messageScenarios check that huge, empty and non-ASCII messages survive retries, dead-lettering and a replay.
func messageScenarios(b Broker) []scenario {
	extreme := func(name string, short bool, build func() Message) scenario {
		return scenario{name: name + " survives retry, dead letter and replay", short: short,
			run: func(f *Fixture) { survives(f, build()) }}
	}
	all := []scenario{
		extreme("the largest body", true, func() Message {
			m := Order("dead")
			m.Body = make([]byte, b.MaxBody)
			_, _ = rand.Read(m.Body) // crypto/rand.Read never fails
			return m
		}),
		extreme("a body that fits only when compressed", false, func() Message {
			m := Order("dead")
			m.Body = bytes.Repeat([]byte("0123456789"), b.MaxBody/5)
			return m
		}),
		extreme("a message that is not ASCII", true, func() Message {
			m := Order("dead 订单 é 😀")
			m.Body = []byte("已支付\x00\xff")
			m.Headers["备注"] = "payé 😀"
			m.Headers["dedup-note"] = "mine"
			return m
		}),
		extreme("a message with the most headers", true, func() Message {
			return withHeaders(Order("dead"), b.MaxHeaders)
		}),
		{name: "a key field with two values does not run and uses up no key", short: true, run: repeatedKeyField},
		{name: "forged properties affect only their own message", short: true, run: func(f *Fixture) {
			f.Options.WithMails = !b.UsersClient && !b.SharedWorkers
			forgedProperties(f)
		}},
	}
	if b.EmptyBodies {
		all = append(all, scenario{name: "an empty body has no key", run: emptyBodyHasNoKey},
			extreme("an empty body", false, func() Message { return Message{Headers: Order("dead").Headers} }))
	}
	return all
}

// withHeaders pads a message with headers until all its headers together have the given size in bytes.
func withHeaders(m Message, size int) Message {
	const (
		perHeader = 2
		name      = 6
		value     = 20
	)
	for k, v := range m.Headers {
		size -= perHeader + len(k) + len(v)
	}
	for i := 0; size > 0; i++ {
		length := value
		if size < 2*(perHeader+name+value) {
			length = size - perHeader - name
		}
		m.Headers[fmt.Sprintf("h%05d", i)] = strings.Repeat("v", length)
		size -= perHeader + name + length
	}
	return m
}

// survives fails a message until it becomes a dead letter, and then replays it. The handler must get the same body
// and headers in every run.
func survives(f *Fixture, m Message) {
	id := m.Headers[IDHeader]
	var fixed atomic.Bool
	f.Handle = func(_ context.Context, got Message, _ int) error {
		if got.Headers[IDHeader] != id {
			return nil
		}
		wantUnchanged(f, got, m)
		if fixed.Load() {
			return nil
		}
		return ErrHandler
	}
	f.Create(Orders, 1)
	c := f.Consume()
	f.Send(Orders, m)
	f.AwaitRuns(1, f.SendOrders("behind", 5)...)
	wantUnchanged(f, f.AwaitDeadLetter(id), m)
	f.AwaitRuns(1+f.Options.Retries, id)
	f.AwaitGauge(c, "send_refused_queues", 0)
	fixed.Store(true)
	f.Replay(id)
	f.AwaitRuns(2+f.Options.Retries, id)
}

func wantUnchanged(f *Fixture, got, want Message) {
	if !bytes.Equal(got.Body, want.Body) {
		f.Errorf("got a body of %d bytes, want the %d that were sent", len(got.Body), len(want.Body))
	}
	missing := maps.Clone(want.Headers)
	maps.DeleteFunc(missing, func(name, value string) bool { return got.Headers[name] == value })
	if len(missing) > 0 {
		f.Errorf("%d headers are lost or changed: %.200s", len(missing), fmt.Sprint(missing))
	}
}

// Replay has the message with this key run again, as dedupctl replay does. The run may fail. Where dedupctl
// cannot use the broker, the dead letter is sent to its topic again.
func (f *Fixture) Replay(id string) {
	f.Helper()
	if f.Operator(f.Store, f.Options) == nil {
		f.Send(Orders, f.AwaitDeadLetter(id))
		return
	}
	a := f.admin()
	var entries []admin.Entry
	f.Await("the last run of "+id+" to be recorded", func() bool { // A run is counted when it starts.
		all, _, err := a.Select(f.Context(), admin.Selection{})
		f.Must(err)
		entries = slices.DeleteFunc(all, func(e admin.Entry) bool { return e.Key.ID != id })
		if len(entries) != 1 {
			f.Fatalf("got %d records of %s, want 1", len(entries), id)
		}
		return entries[0].Status != admin.Running
	})
	replay := admin.Change{Action: admin.Replay, Who: "test", Reason: "the handler is fixed", Wait: waitTimeout}
	replay.Force = entries[0].Status == admin.Done
	var failed error
	err := a.Apply(f.Context(), replay, entries, func(r admin.Result) { failed = r.Err })
	if !errors.Is(failed, admin.ErrRunFailed) {
		err = errors.Join(err, failed)
	}
	f.Must(err)
}

// replayAll does what "dedupctl replay --status dead" does, and waits until the consumer has finished the messages.
func (f *Fixture) replayAll() {
	f.Helper()
	if f.Operator(f.Store, f.Options) == nil {
		dead := f.Read(DeadLetters)
		f.Send(Orders, dead...)
		f.Await("the replays", func() bool {
			c := f.counts()
			return int(c.Ran+c.Skipped) >= len(dead)
		})
		return
	}
	a := f.admin()
	dead, err := a.DeadLetters(f.Context(), admin.Selection{})
	f.Must(err)
	replay := admin.Change{Action: admin.Replay, Who: "test", Reason: "the cause is fixed", Wait: waitTimeout}
	var failed []error
	f.Must(a.Apply(f.Context(), replay, dead.Open, func(r admin.Result) { failed = append(failed, r.Err) }))
	f.Must(errors.Join(failed...))
	dead, err = a.DeadLetters(f.Context(), admin.Selection{})
	if len(dead.Open) > 0 || err != nil {
		f.Errorf("got the open dead letters %+v and %v, want none", dead.Open, err)
	}
}

func emptyBodyHasNoKey(f *Fixture) {
	f.Options.Key = key.JSON("no")
	f.Options.MissingKey = key.MissingRun
	f.Create(Orders, 1)
	f.Consume()
	tombstone := Order("tombstone")
	tombstone.Body = nil
	f.Send(Orders, tombstone)
	f.AwaitRuns(1, "tombstone")
	f.AwaitLog("level=WARN", "no business key")
}

// repeatedKeyField sends a body in which gjson reads the order A1 and encoding/json reads A2, and then both orders.
func repeatedKeyField(f *Fixture) {
	f.Options.Key = key.JSON("no")
	f.Options.Retries = 1
	order := func(id, body string) Message { return Message{Body: []byte(body), Headers: Order(id).Headers} }
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, order("ambiguous", `{"no":"A1","no":"A2"}`))
	f.Await("a run or a dead letter", func() bool { return len(f.Runs()) > 0 || len(f.Read(DeadLetters)) > 0 })
	if len(f.Runs()) > 0 {
		f.Fatal("the ambiguous message ran, want a dead letter")
	}
	f.Send(Orders, order("A1", `{"no":"A1"}`), order("A2", `{"no":"A2"}`))
	f.AwaitRuns(1, "A1", "A2")
	f.AwaitRuns(0, "ambiguous")
	f.AwaitLog("level=ERROR", "key.JSON no", "is repeated")
}
