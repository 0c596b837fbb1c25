package push_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// An attached consumer writes its group when it starts, so reading that field from another goroutine is a data race.
func TestRegisterDoesNotReadTheGroupOfAnotherConsumer(t *testing.T) {
	var logged strings.Builder
	for _, topic := range []string{"orders", "refunds"} {
		c := pushtest.NewPushConsumer(t, consumer.WithNameServer([]string{"127.0.0.1:1"}),
			consumer.WithGroupName("billing"), consumer.WithInstance(store.NewOwner().String()))
		if err := c.Subscribe(topic, consumer.MessageSelector{}, succeed); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(push.Register(c, slog.New(slog.NewTextHandler(&logged, nil))))
		*push.PrivateField[string](c, "defaultConsumer", "consumerGroup") = "being written"
	}
	if !strings.Contains(logged.String(), "two consumers of one group") {
		t.Errorf("got the log %q, want the warning about different topics", logged.String())
	}
}
