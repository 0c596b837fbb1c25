package push_test

import (
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

func TestSelectorsMeanTheSameToTheBroker(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"": "*", " * ": "*", "paid || *": "*", "||": "*", "paid||created": "paid||created",
		"paid ||\tcreated\n": "paid || created",
		"order paid":         "order paid", "paid||": "paid||", "it's": "it's", "a,b || *": "*",
		"a\u3000||\u3000b": "a || b",
		"已支付":              "已支付 || dedup-hash-25=K;DE", // both have the hash 23935227 in Java
		`say "paid" now`:   "", `a\b`: "", "\xff": "", "a\tb": "", "a ||~": "a ||~",
		"\U0001F600": "\U0001F600 || dedup-hash-24DK=LK", // two UTF-16 units, with the hash 1772899
	} {
		got, err := push.BrokerSelector(consumer.MessageSelector{Expression: given})
		if want == "" {
			pushtest.WantError(t, err, "check the tag in the handler")
			continue
		}
		again, _ := push.BrokerSelector(got)
		if err != nil || got.Expression != want || got.Type != consumer.TAG || again != got {
			t.Errorf("%q: got %v, then %v, %v; want the tags %q", given, got, again, err, want)
		}
	}
}

// A framework may hide its consumer from Attach. Nobody sees the error then, so the selector must still work.
func TestARejectedSelectorIsStillRewritten(t *testing.T) {
	t.Parallel()
	got, err := push.BrokerSelector(consumer.MessageSelector{Expression: "已支付 || a,b"})
	pushtest.WantError(t, err, "U+002C")
	if want := "已支付 || a,b || dedup-hash-25=K;DE"; got.Expression != want {
		t.Errorf("got %q, want %q", got.Expression, want)
	}
}
