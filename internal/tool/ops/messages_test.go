package ops_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// recordingBroker has fixed messages, and remembers what it was asked.
type recordingBroker struct {
	fakebroker.Broker
	messages  []inspect.Message
	errSearch error
	errGroup  map[string]error // by topic

	searches []string
	checks   []string
	read     int
}

func (b *recordingBroker) LookUp(_ context.Context, topic string, ids []string, _ func(inspect.Message) bool) error {
	b.searches = append(b.searches, fmt.Sprint(topic, ids))
	return nil
}

func (b *recordingBroker) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	b.searches = append(b.searches, topic)
	b.Messages = b.messages
	return b.Broker.Queues(ctx, topic)
}

func (b *recordingBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	b.Err = b.errSearch
	return b.Broker.Read(ctx, ranges, func(m inspect.Message) bool {
		b.read++
		return visit(m)
	})
}

func (b *recordingBroker) CheckGroup(_ context.Context, topic string, dryRun bool) error {
	b.checks = append(b.checks, fmt.Sprint(topic, " ", dryRun))
	return b.errGroup[topic]
}

func (s *shop) useBroker(b inspect.Broker, topics ...string) {
	s.Admin, _ = ops.New(s.records, ops.Options{Application: "billing", Topics: topics, Broker: b})
}

var dryReplay = ops.Change{Action: ops.Replay, Force: true, DryRun: true}

func TestMessagesAndReplaysNeedABroker(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Done)
		s.useBroker(nil)
		s.wantChange(replay, ops.Done, "Options.Broker")
		if _, err := s.Messages(s.Context(), key("1"), 0); !errors.Is(err, errors.ErrUnsupported) {
			s.Errorf("got %v, want ErrUnsupported", err)
		}
	})
}

func TestTheBrokerIsToldWhatToSearch(t *testing.T) {
	for depth, wantDepth := range map[int]int{0: 100_000, 5: 5} {
		inShop(t, func(s *shop) {
			s.reach(ops.Done)
			b := new(recordingBroker)
			s.useBroker(b, "orders", "refunds")
			_, err := s.Messages(s.Context(), store.Key{Topic: "refunds", Tag: "eu", ID: "1"}, depth)
			s.check(err)
			s.wantChange(ops.Change{Action: ops.Replay, Force: true, Depth: depth, MessageID: "m"}, ops.Done,
				fmt.Sprintf("among the latest %d messages", wantDepth))
			s.useBroker(b, "refunds")
			s.wantChange(replay, ops.Done, catalog.OtherConsumer.Error())
			want := []string{"refunds[1]", "%DLQ%", "refunds", "%RETRY%", "orders[m]", "%DLQ%", "orders"}
			if !reflect.DeepEqual(b.searches, want) || len(b.checks) > 0 {
				s.Errorf("got %+v and the checks %q, want only %+v", b.searches, b.checks, want)
			}
		})
	}
}

func TestOnlyTopicsThatTheApplicationReportsAreSearched(t *testing.T) {
	inShop(t, func(s *shop) {
		for application, topic := range map[string]string{"billing": status.OtherTopics, "shipping": "orders"} {
			w := status.NewWriter(s.memory(), application, store.NewOwner())
			w.Count(store.Key{Topic: topic}, status.Counts{Ran: 1}, 0)
			s.check(w.SendReport(s.Context(), status.ProcessState{}))
		}
		a, _ := ops.New(s.records, ops.Options{Broker: s})
		if _, err := a.Messages(s.Context(), key("1"), 0); !strings.Contains(fmt.Sprint(err), "Options.Topics") {
			s.Errorf("got %v, want to be asked for the topics", err)
		}
		s.reach(ops.Done)
		if got, err := a.Messages(s.Context(), key("1"), 0); len(got) != 1 || err != nil {
			s.Errorf("got %v, %v, want the message", got, err)
		}
	})
}

func TestMessagesAreSortedAndThoseWithoutAKeyAreCounted(t *testing.T) {
	inShop(t, func(s *shop) {
		early := time.Now()
		late := early.Add(time.Hour)
		tagged := key("1")
		tagged.Tag = "eu"
		s.useBroker(&recordingBroker{errSearch: errDown, messages: []inspect.Message{
			{Key: store.Key{Application: "billing", Topic: "salaries"}, Number: 4, Dead: true},
			{Key: key(""), Number: 5, Dead: true},
			{Key: key(""), Number: 6, Retries: 1},
			{Key: key(""), Number: 6, Retries: 1},
			{Key: key(""), Number: 7},
			{Key: key("1"), Number: 1, ID: "b", Sent: late, Body: []byte("body"), Send: returns(nil)},
			{Key: tagged, Number: 1, ID: "a", Sent: late},
			{Key: key("1"), Number: 2, ID: "c", Sent: early},
			{Key: key("1"), Number: 2, ID: "c", Sent: late, Retries: 3, Dead: true},
		}}, "orders")
		want := []inspect.Message{
			{Key: key("1"), Number: 2, ID: "c", Sent: early, Retries: 3, Dead: true, Topic: "%DLQ%", Queue: "0", Offset: 2},
			{Key: tagged, Number: 1, ID: "a", Sent: late, Topic: "orders", Queue: "0", Offset: 4},
			{Key: key("1"), Number: 1, ID: "b", Sent: late, Body: []byte("body"), Size: 4, Topic: "orders", Queue: "0", Offset: 3},
		}
		got, err := s.Messages(s.Context(), key("1"), 0)
		if !reflect.DeepEqual(got, want) {
			s.Errorf("got %+v, want %+v", got, want)
		}
		if text := fmt.Sprint(err); !strings.HasPrefix(text, "down") || !strings.Contains(text, ": 2;") {
			s.Errorf("got %v, want the broker's error and two messages without a key", err)
		}
	})
}

func TestAReplayChoosesItsMessage(t *testing.T) {
	for name, c := range map[string]struct {
		recorded  uint64
		id        string
		errSearch error
		want      string
		wantErr   error
		read      int
	}{
		"the record names one":           {recorded: 1, want: "m1", read: 3},
		"the operator names another":     {recorded: 1, id: "m2", want: "m2", read: 1},
		"nobody names one":               {want: "m4", read: 4},
		"the named one is gone":          {id: "m9", want: "m4", wantErr: catalog.NoMessage, read: 4},
		"a partial search finds it":      {recorded: 1, errSearch: inspect.ErrIncomplete, want: "m1", read: 3},
		"a partial search may miss some": {errSearch: inspect.ErrIncomplete, want: "m4", wantErr: inspect.ErrIncomplete, read: 4},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.deliver("1", c.recorded, nil)
			b := &recordingBroker{errSearch: c.errSearch}
			for _, n := range []uint64{2, 4, 1, 3} {
				m := inspect.Message{Key: key("1"), Number: n, ID: fmt.Sprint("m", n), Sent: time.Unix(int64(n), 0)}
				m.Send = returns(nil)
				b.messages = append(b.messages, m)
			}
			s.useBroker(b)
			r := s.results(s.Context(), ops.Change{Action: ops.Replay, Force: true, DryRun: true, MessageID: c.id})[0]
			if r.MessageID != c.want || !errors.Is(r.Err, c.wantErr) || b.read != c.read {
				s.Errorf("got %s, %v after %d messages, want %+v", r.MessageID, r.Err, b.read, c)
			}
		})
	}
}

func TestAReplayNeedsAWorkingSearchAndAConsumer(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		s.deliver("2", 2, nil)
		s.useBroker(&recordingBroker{messages: s.messages[1:], errSearch: errDown})
		s.wantChange(replay, ops.Done, "down")

		s.messages[1].Number = 3 // Naming this other message would not help either.
		b := &recordingBroker{messages: s.messages, errGroup: map[string]error{"orders": errDown}}
		s.useBroker(b)
		for _, r := range slices.Concat(s.results(s.Context(), dryReplay), s.results(s.Context(), replay)) {
			if !errors.Is(r.Err, catalog.NoConsumer) || !errors.Is(r.Err, errDown) {
				s.Errorf("%v: got %v, want ErrNoConsumer with its cause", r.Entry.Key, r.Err)
			}
		}
		if want := []string{"orders true", "orders false"}; !slices.Equal(b.checks, want) {
			s.Errorf("got the checks %q, want %q", b.checks, want)
		}
	})
}

func TestIncompleteMessageListsIncludeTheReason(t *testing.T) {
	inShop(t, func(s *shop) {
		s.pay(1, nil)
		ctx, cancel := context.WithTimeout(s.Context(), 0)
		defer cancel()
		_, err := s.Messages(ctx, key("1"), 0)
		s.check(err) // The search was complete, although it used up the time.
		s.use(s.failing("get", errDown))
		if got, err := s.Messages(ctx, key("1"), 0); len(got) != 1 || !errors.Is(err, errDown) {
			s.Errorf("got %v, %v, want the message and the error of the store", got, err)
		}
		s.useBroker(&recordingBroker{messages: s.messages, errSearch: errDown}, "orders")
		if got, err := s.Messages(ctx, key("1"), 0); len(got) != 1 || !strings.Contains(fmt.Sprint(err), "search timed out") {
			s.Errorf("got %v, %v, want the message and a timeout", got, err)
		}
	})
}

func TestFindByMessagesReturnsEachRecordOnce(t *testing.T) {
	inShop(t, func(s *shop) {
		if _, err := s.FindByMessages(s.Context(), key("1"), 0); !errors.Is(err, errors.ErrUnsupported) {
			s.Errorf("got %v without a message, want ErrUnsupported", err)
		}
		for number := range uint64(3) {
			s.deliver("1", number, nil)
		}
		s.messages[2].Key.Tag = "without a record"
		for errSearch, want := range map[error]error{nil: nil, errDown: inspect.ErrIncomplete} {
			s.useBroker(&recordingBroker{messages: s.messages, errSearch: errSearch})
			if got, err := s.FindByMessages(s.Context(), key("1"), 0); len(got) != 1 || !errors.Is(err, want) {
				s.Errorf("got %v, %v, want one entry and %v", got, err, want)
			}
		}
		s.use(s.failing("get", errDown))
		if _, err := s.FindByMessages(s.Context(), key("1"), 0); !errors.Is(err, errDown) {
			s.Errorf("got %v, want the error of the store", err)
		}
	})
}

func TestShortenedKeyFindsMessageAndBinaryBodyIsPrintable(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver(strings.Repeat("x", 300), 1, nil)
		for size, kept := range map[int]int{64 << 10: 64 << 10, 65 << 10: 64<<10 - 4} {
			s.messages[0].Body = []byte("\n\t" + strings.Repeat("\x80", size-2))
			got, err := s.Messages(s.Context(), s.selected(everything)[0].Key, 0)
			if err != nil || len(got) != 1 || got[0].Size != size || got[0].Text() != "\n\t"+strings.Repeat(`\x80`, kept-2) {
				s.Errorf("got %d messages and %v, want one with %d of %d bytes, escaped", len(got), err, kept, size)
			}
		}
	})
}
