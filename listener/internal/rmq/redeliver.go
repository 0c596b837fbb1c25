package rmq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// Redeliver has a broker deliver a stored message again to a group that consumes over gRPC, and to no other group.
//
// Such a group does not read %RETRY%group, and brokers refuse a send to its own retry topics. So Redeliver changes the
// invisible time of the message, as if the group had just received it. Nobody acknowledges it, and the broker retries
// it. RocketMQ does not document the receipt handle that this needs.
func (g GroupClient) Redeliver(ctx context.Context, s QueueSet, id int, offset int64) error {
	const invisible = "1000" // milliseconds
	// The handle has the first offset of the receipt, its time, its invisible time, the queue of the broker's checkpoints,
	// 0 for a topic that is no retry topic, the broker, the queue and the offset. The broker also acknowledges that
	// receipt, so its time must be that of no real one. The present time could acknowledge the new delivery itself.
	handle := fmt.Sprintf("%d %d %s 0 0 %s %d %[1]d", offset, time.Now().Add(-longestReceipt).UnixMilli(), invisible,
		s.Broker, id)
	_, err := g.Request(ctx, remoting.ChangeInvisible, s, id, map[string]string{
		"extraInfo": handle, "offset": strconv.FormatInt(offset, 10), "invisibleTime": invisible,
		"suspend": "true", // The delivery uses up no retry. RocketMQ 5.3 ignores this.
	}, nil)
	return err
}

// longestReceipt is more than the longest invisible time that a proxy allows.
const longestReceipt = 24 * time.Hour

// CheckRedeliver returns an error that wraps errors.ErrUnsupported if the server of s refuses [GroupClient.Redeliver].
// It changes nothing, and returns nil if the server does not answer.
func (g GroupClient) CheckRedeliver(ctx context.Context, s QueueSet) error {
	// A proxy never answers the request of Redeliver, so it has to be recognized by another one.
	if _, err := g.Request(ctx, remoting.GetTopicStats, s, 0, nil, nil); HasCode(err, remoting.NotSupported) {
		return fmt.Errorf("%w: a proxy cannot replay to a group that consumes over gRPC: give the address of a name "+
			"server instead of the proxy's, or have the producer send the message again", errors.ErrUnsupported)
	}
	err := g.Redeliver(ctx, s, 0, -1) // The broker looks at the offset after it has checked the rights.
	if !IsRefused(err) || HasCode(err, remoting.NoMessage) {
		return nil
	}
	return fmt.Errorf("%w: %s refuses to deliver a message again: give the account the right to consume %s as the "+
		"group %s, or have the producer send the message again: %w", errors.ErrUnsupported, s.Broker, s.Topic, g.Group, err)
}
