package rmq_test

import (
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

func TestADeadLetterHasTheTopicOfItsOriginal(t *testing.T) {
	t.Parallel()
	for _, named := range []string{"paid_orders", "%RETRY%my_group_paid_orders", "%RETRY%my_group+paid_orders"} {
		m := new(primitive.MessageExt)
		m.WithProperty(primitive.PropertyRetryTopic, named)
		if got := rmq.TopicOfDeadLetter(m, "my_group"); got != "paid_orders" {
			t.Errorf("%s: got %s, want paid_orders", named, got)
		}
	}
}
