package console_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

type brokerWithoutConsumers struct{ fakebroker.Broker }

func (*brokerWithoutConsumers) CheckGroup(context.Context, string, bool) error {
	return errors.New("no members")
}

func TestABrowserShowsTheLag(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	broker := new(brokerWithoutConsumers)
	broker.Messages = slices.Repeat([]inspect.Message{{Key: order("A1"), Stored: time.Now().Add(-7 * time.Hour)}}, 40)
	a, _ := ops.New(s, ops.Options{Broker: broker, Topics: []string{"orders"}})
	s.handler = console.New((*admin.Admin)(a), console.Options{})
	b, address := browse(t, s)
	shows := showsIn(t, b)
	for language, want := range map[string]string{"en": "No consumer", "zh": "没有消费者"} {
		b.Open(address + "?lang=" + language)
		shows("#lag .warn", want)
		shows("#lag td:nth-child(2)", "40")
		shows("#lag td:nth-child(3)", "7")
	}
}
