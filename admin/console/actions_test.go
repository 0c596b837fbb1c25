package console

import (
	"context"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

func TestDisconnectingVisitorDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	var c actionCache
	deadLetters := []ops.Entry{{Message: &ops.MessageRef{Name: "m"}}}
	ctx, leave := context.WithCancel(t.Context())
	leave()
	c.get(ctx, deadLetters, func() offers { return offers{} })
	if got := c.get(t.Context(), deadLetters, func() offers { return offers{Actions: []ops.Action{ops.Replay}} }); len(got.Actions) != 1 {
		t.Errorf("got %v, want a replay", got)
	}
}
