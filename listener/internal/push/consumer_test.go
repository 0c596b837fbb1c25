package push

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAFirstStartCommitsTheOffsetsThatTheUserAsksFor(t *testing.T) {
	for name, c := range map[string]struct {
		from   consumer.ConsumeFromWhere
		queue  fakeQueue
		offset int64
		log    []string
	}{
		"from the first offset": {consumer.ConsumeFromFirstOffset, fakeQueue{oldest: 2, end: 9}, 2, nil},
		"from the last offset":  {consumer.ConsumeFromLastOffset, fakeQueue{oldest: 8, end: 9}, 9, []string{"skipped=1\n"}},
		"no message is left":    {consumer.ConsumeFromLastOffset, fakeQueue{oldest: 9, end: 9}, 9, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withMember(t, func(t *testing.T, m *member) {
				m.setQueue(c.queue)
				m.configure(consumer.WithConsumeFromWhere(c.from))
				must(t, m.start())
				m.wantOffset(c.offset)
				m.wantLog(t, c.log...)
				wantEqual(t, "where the client starts a new queue", m.applied.FromWhere, consumer.ConsumeFromFirstOffset)
				wantEqual(t, "the retry topic's marker", m.broker.offset(retryTopic, markerID), time.Now().UnixMilli())
			})
		})
	}
}

func TestSkippedMessagesAreLoggedOnceForEachTopic(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.broker.put(ordersTopic, 0, fakeQueue{oldest: 1, end: 4})
		m.setQueue(fakeQueue{end: 9})
		m.broker.respondWith(remoting.UpdateOffset, hangUp)
		wantError(t, m.start(), "offsets of "+ordersTopic)
		m.wantLog(t)
		m.broker.respondWith(remoting.UpdateOffset, remoting.Success)
		m.run()
		m.wantLog(t, "topic="+ordersTopic+" skipped=12\n")
		m.setQueue(fakeQueue{offset: 9, end: 20})
		must(t, m.CheckNewTopic("orders", allTags))
		m.wantLog(t)
	})
}

// A queue's oldest offset is above its end if the topic is deleted between the two requests.
func TestAQueueWithAnInvalidRangeDoesNotHideSkippedMessages(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.broker.put(ordersTopic, markerID, fakeQueue{offset: rmq.MarkerStarting}) // A first start was interrupted.
		m.broker.put(ordersTopic, 0, fakeQueue{offset: 25, oldest: 20, end: 0})
		m.setQueue(fakeQueue{end: 9})
		must(t, m.start())
		m.wantLog(t, "an offset was out of range", "topic="+ordersTopic+" skipped=9\n")
	})
}

func TestAGroupWithoutOffsetsIsRecognizedWithOtherNameServers(t *testing.T) {
	// The store's entries are written out, because later versions must still read them.
	started := store.Metadata{Group: `rocketmq group "app" "shop%billing" "shop%orders"`, Name: "started"}
	sibling := store.Metadata{Group: `rocketmq group "app" "shop%mailing" "shop%orders"`, Name: "started"}
	firstStart := func(application string) store.Metadata {
		return store.Metadata{Group: `history "` + application + `" "orders"`, Name: "start", Text: `{"a/0":0}`}
	}
	onKafka := store.Metadata{Group: firstStart("shop%billing").Group, Name: "start", Text: `{"0":0}`}
	period := store.Metadata{Group: firstStart("shop%billing").Group, Name: "digest"} // A failed start saves one, too.
	waiting := fakeQueue{oldest: 2, end: 9}
	for name, c := range map[string]struct {
		application string
		saved       store.Metadata
		queue       fakeQueue
		rejected    bool
	}{
		"it has started":                   {"app", started, waiting, true},
		"an earlier version has started":   {"shop%billing", firstStart("shop%billing"), waiting, true},
		"it would skip nothing":            {"app", started, fakeQueue{oldest: 9, end: 9}, false},
		"it has only saved its settings":   {"shop%billing", period, waiting, false},
		"it has started on Kafka":          {"shop%billing", onKafka, waiting, false},
		"it shares the application":        {"app", sibling, waiting, false},
		"it shares an earlier first start": {"app", firstStart("app"), waiting, false},
		"it has another application":       {"other", started, waiting, false},
	} {
		t.Run(name, func(t *testing.T) {
			withMember(t, func(t *testing.T, m *member) {
				m.factory.Listener.Application = c.application
				m.configure()
				c.saved.Text = cmp.Or(c.saved.Text, "true")
				c.saved.Retention = time.Hour
				must(t, m.records.PutMetadata(t.Context(), []store.Metadata{c.saved}))
				m.setQueue(c.queue)
				if !c.rejected {
					must(t, m.start())
					m.wantOffset(9)
					return
				}
				for range 2 {
					wantError(t, m.start(), "started before with other name servers")
				}
				wantEqual(t, "commits", m.broker.received(remoting.UpdateOffset, "queueId"), nil)
				m.configure(consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
				must(t, m.start())
				m.wantOffset(2)
			})
		})
	}
}

func TestAConsumerStartsOnlyOnce(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*member)
		starts int
	}{
		"after a start":    {(*member).run, 1},
		"after a shutdown": {func(m *member) { must(m.t, m.Shutdown(m.client)) }, 0},
		"after the client has failed": {func(m *member) {
			m.client.err = errBroken
			wantEqual(m.t, "the client's error is wrapped", errors.Is(m.start(), errBroken), true)
		}, 1},
	} {
		withMember(t, func(t *testing.T, m *member) {
			c.before(m)
			wantError(t, m.start(), "already started or stopped")
			wantEqual(t, "starts "+name, m.client.starts, c.starts)
			wantEqual(t, "shutdowns "+name, m.client.shutdowns, 0)
		})
	}
}

func TestTheClientDoesNotStartWithoutItsOffsets(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.broker.respondWith(remoting.UpdateOffset, remoting.NoPermission)
		wantError(t, m.start(), "offsets of "+ordersTopic)
		m.broker.put(ordersTopic, 0, fakeQueue{offset: 1, end: 1})
		wantError(t, m.start(), "offsets of "+retryTopic)
		m.broker.respondWith(remoting.UpdateOffset, remoting.Success)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		wantError(t, m.Start(ended, m.client, nil), "canceled")
		wantEqual(t, "starts", m.client.starts, 0)
		m.run()
	})
}

func TestAConsumerStartsWithoutItsRetryTopic(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.broker.respondWith(remoting.SendBack, remoting.NoPermission)
		m.run()
		m.wantLog(t, "could not create the retry topic")
		m.wantRebalance(retryTopic, 0, 1)
	})
}

func TestANewTopicOfARunningConsumerIsCheckedAndPrepared(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		must(t, m.CheckNewTopic("refunds", allTags))
		m.run()
		wantError(t, m.CheckNewTopic("refunds", allTags), "shop%refunds does not exist")
		m.wantRebalance("shop%refunds")
		m.wantLog(t, "shop%refunds does not exist")
		m.broker.put("shop%refunds", 0, fakeQueue{end: 4})
		m.client.subscribe("shop%refunds", `a\b`)
		m.wantRebalance("shop%refunds")
		m.wantLog(t, "characters that the client does not escape")
		filter := consumer.MessageSelector{Type: consumer.SQL92, Expression: "a > 1"}
		wantError(t, m.CheckNewTopic("refunds", filter), "rejected the filter")
		must(t, m.CheckNewTopic("refunds", allTags))
		m.wantLog(t, "topic=shop%refunds skipped=4\n")
		wantEqual(t, "the offset", m.broker.offset("shop%refunds", 0), 4)
		m.wantRebalance("shop%refunds", 0, 1)
	})
}

func TestANewTopicWithAChangedKeySettingIsRejected(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		setting := func(string) keycheck.Setting { return keycheck.Setting{Name: "keys"} }
		claim := make([]store.Claim, 1)
		claim[0].Key.Topic = "refunds"
		keycheck.New(m.records, "app", setting, m.logger()).Store().Claim(t.Context(), claim)
		m.keyName = "json:id"
		m.run()
		wantError(t, m.CheckNewTopic("refunds", allTags), "the key setting has changed")
	})
}

func TestATopicIsPreparedAgainAfterItsSubscriptionHasEnded(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.run()
		m.client.subscriptions.Delete(ordersTopic)
		m.setQueue(fakeQueue{offset: 5, oldest: 7, end: 9})
		m.wantPoll()
		m.client.subscribe(ordersTopic, "*")
		m.wantRebalance(ordersTopic, 0, 1)
		m.wantOffset(7)
	})
}

func TestAStoppedConsumerGetsNoQueuesOfANewTopic(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		must(t, m.Shutdown(m.client))
		m.wantRebalance(ordersTopic)
		m.wantLog(t, "has been shut down")
	})
}

func TestTheUsersStrategySharesTheQueues(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.configure(consumer.WithStrategy(consumer.AllocateByConfig([]*primitive.MessageQueue{{QueueId: 1}})))
		m.wantRebalance(ordersTopic, 1)
		wantEqual(t, "the share of no queues", m.applied.Strategy("billing", "me", nil, nil), nil)
	})
}

func TestShutdownCorrectsTheClientsLastCommit(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.run()
		truncated := fakeQueue{offset: 5, end: 3, storeTime: 100}
		m.setQueue(truncated)
		m.wantPoll("cause=truncated")
		m.client.onShutdown = func() { m.setQueue(truncated) }
		m.client.err = errBroken
		wantError(t, m.Shutdown(m.client), "broken")
		m.wantOffset(3)
	})
}

func TestOnlyAMessageAtOffsetZeroDatesItsQueue(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		msg := &primitive.MessageExt{StoreTimestamp: 300}
		msg.Queue = &primitive.MessageQueue{Topic: ordersTopic, BrokerName: "a", QueueId: 1}
		m.Observe(t.Context(), msg)
		msg.QueueOffset = 1
		msg.StoreTimestamp = 400
		m.Observe(t.Context(), msg)
		m.Observe(t.Context(), new(primitive.MessageExt))
		m.wantStoreTime(300)
	})
}

func TestAStartWithManyTopicsSendsFewRequests(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		topics := map[string]consumer.MessageSelector{}
		for _, name := range "abcdefghijklmnopqrst" {
			topics[string(name)] = allTags
			m.broker.put("shop%"+string(name), 1, fakeQueue{offset: 5, end: 9, storeTime: 100})
		}
		must(t, m.prepareAll(t.Context(), topics))
		wantEqual(t, "requests for the group's settings", len(m.broker.received(remoting.GetGroup, "")), 1)
		if got := m.broker.countRequests() / len(topics); got > 13 {
			t.Errorf("got %d requests for each topic, want at most 13", got)
		}
	})
}

func TestFirstStartRereadsOffsetsOnlyIfAnotherStarted(t *testing.T) {
	for marker, want := range map[int64]int{0: 1, rmq.MarkerStarting: 2} {
		withMember(t, func(t *testing.T, m *member) {
			m.setQueue(fakeQueue{end: 9})
			m.broker.put(ordersTopic, markerID, fakeQueue{offset: marker})
			_, err := m.brokers.PrepareOffsets(t.Context(), ordersTopic, false)
			must(t, err)
			reads := map[string]int{}
			for _, id := range m.broker.received(remoting.QueryOffset, "queueId") {
				reads[id]++
			}
			wantEqual(t, "reads of the offset", reads["1"], want)
		})
	}
}
