package clients

import (
	"context"

	"github.com/zeromicro/go-queue/kq"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// RunKQ runs the listener and charges each order once, until ctx ends. The process must end afterwards.
func RunKQ(ctx context.Context, c kq.KqConf, l *anylistener.Listener, charge kq.ConsumeHandler) error {
	c.Consumers, c.Processors = 1, 1 // With more, kq commits past unfinished records. Raise Conns instead.
	queue := kq.MustNewQueue(c, kq.WithHandle(func(ctx context.Context, key, value string) error {
		m := anylistener.Message{Topic: c.Topic, Key: key, Body: []byte(value)}
		if l.Handle(ctx, m, func(ctx context.Context) error { return charge.Consume(ctx, key, value) }) != nil {
			select {} // The listener is stopping. If this function returned, kq would commit the record.
		}
		return nil
	}))
	go queue.Start()
	defer queue.Stop()
	return l.Run(ctx, nil)
}
