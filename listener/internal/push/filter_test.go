//go:build go1.26

package push

import (
	"testing"
	"testing/synctest"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

func TestThePullFilterDropsOnlyWhatIsFilteredOrSent(t *testing.T) {
	dropFirst := func(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) { return pull.Msg[1:], nil }
	for name, c := range map[string]struct {
		filter               pullFilter
		refusals, kept, sent int
	}{
		"a hook filters":                        {filter: pullFilter{hooks: []hooks.FilterMessageHook{dropFirst}}, kept: 1},
		"without batches the client sends back": {kept: 2},
		"a retry is sent back alone":            {filter: pullFilter{batches: true}, kept: 1, sent: 1},
		"a refused retry is kept":               {filter: pullFilter{batches: true}, refusals: 1, kept: 2},
		"a refused dead letter is sent again":   {filter: pullFilter{orderly: true}, refusals: 2, kept: 1, sent: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			sender, sent := recordingSender(c.refusals)
			f := c.filter
			f.sender = sender
			f.log = discard
			f.subscriptions = func() map[string]consumer.MessageSelector { return map[string]consumer.MessageSelector{} }
			f.handledTopics = func() []string { return []string{"orders"} }
			f.decompress = func(*primitive.MessageExt) error { return nil }
			msgs := []*primitive.MessageExt{retryOf("refunds", 0), retryOf("orders", 0)}
			kept, err := f.apply(&hooks.FilterMessageContext{MQ: msgs[0].Queue, Msg: msgs})
			if err != nil || len(kept) != c.kept || len(*sent) != c.sent {
				t.Errorf("%s: got %d kept, %q sent, %v; want %d kept and %d sent", name, len(kept), *sent, err, c.kept, c.sent)
			}
		})
	}
}
