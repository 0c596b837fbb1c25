package grpclistener

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

const (
	// pollTime is how long a request for messages waits for the first one. It is the shortest time that the proxy
	// allows, because the start and the stop of a listener wait for such a request.
	pollTime = 5 * time.Second

	pausePoll = 100 * time.Millisecond // how often a poller checks whether its topic has resumed

	maxBatch = 32 // the most messages that the proxy returns for one request
)

// poller receives the messages of one topic from one broker, by long polling.
type poller struct {
	*run
	subscription

	workers *workers // shared by the pollers of its topic

	// unsettled is a semaphore for messages that are next in line for a worker, running, or waiting for the broker to
	// accept their result. A broker that accepts no results thus blocks only its own messages, and cannot fill memory.
	unsettled chan struct{}

	queue      *pb.MessageQueue
	session    *session
	stop       context.CancelFunc
	deliveries sync.WaitGroup
	firstError chan error // gets the result of the first poll
}

func startPoller(t *topic, queue *pb.MessageQueue) *poller {
	ctx, stop := context.WithCancel(t.stopping)
	p := &poller{
		run: t.run, subscription: t.subscription, workers: t.workers, unsettled: make(chan struct{}, 2*t.options.Parallel),
		queue: queue, stop: stop, firstError: make(chan error, 1),
	}
	t.polling.Add(1)
	t.tasks.Go(func() { p.pollUntilStopped(ctx) })
	return p
}

// awaitFirstResponses returns an error if a broker rejects its first poll, or if none responds. The listener starts
// even if some brokers are down.
func awaitFirstResponses(ctx context.Context, pollers []*poller) error {
	var failures []error
	for _, p := range pollers {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-p.firstError:
			if isRejection(err) {
				return err
			}
			if err != nil {
				failures = append(failures, err)
			}
		}
	}
	if len(failures) == len(pollers) {
		return failures[0]
	}
	return nil
}

// pollUntilStopped returns when ctx has ended and all its messages are settled.
func (p *poller) pollUntilStopped(ctx context.Context) {
	var err error
	p.session, err = p.access.open(p.access.proxyOf(p.queue))
	if err != nil {
		p.report(err)
		p.polling.Done()
		return
	}
	defer p.session.release()
	defer p.deliveries.Wait()
	defer p.polling.Done()
	_, _ = p.session.awaitRegistration(ctx) // If it has failed, the poll fails, too.
	// Even a paused topic is polled once. A new group gets its offsets only then, and would skip all earlier messages.
	polled := false
	for ctx.Err() == nil {
		paused := p.consumer.Pauses.IsPausedManually(p.topic)
		if paused && polled {
			p.report(nil) // An earlier problem does not wait for the next poll.
			sleep.For(ctx, pausePoll)
			continue
		}
		if p.workers.checkAllHung() {
			sleep.For(ctx, failureDelay)
			continue
		}
		batch := min(p.options.Parallel, maxBatch)
		if paused {
			batch = 1 // The broker counts a delivery for each message that this process holds when it crashes.
		}
		messages, err := p.poll(batch)
		polled = polled || err == nil
		p.report(err)
		p.dispatch(messages)
		if err != nil {
			sleep.For(ctx, failureDelay)
		}
	}
	if p.stopping.Err() == nil { // Its broker has left the route. After a stop, the problem stays in the gauge.
		p.setProblem(p, "", nil)
	}
}

// report passes a poll's result to the startup code, the log and the gauges.
func (p *poller) report(err error) {
	select {
	case p.firstError <- err:
	default:
	}
	broker := printable.Line(p.queue.GetBroker().GetName())
	p.setProblem(p, "topic "+p.topic+" cannot be read from "+broker, err)
}

// poll requests messages once. It returns the messages that it received, even on error.
func (p *poller) poll(batch int) (messages []*pb.Message, _ error) {
	ctx, cancel := context.WithTimeout(p.closing, pollTime+callTimeout)
	defer cancel()
	stream, err := p.session.rpc.ReceiveMessage(ctx, &pb.ReceiveMessageRequest{
		Group: p.session.group(), MessageQueue: p.queue, FilterExpression: p.filter, BatchSize: int32(batch),
		InvisibleDuration: durationpb.New(p.options.Invisible), LongPollingTimeout: durationpb.New(pollTime),
	})
	var result *pb.Status
	for err == nil {
		var response *pb.ReceiveMessageResponse
		response, err = stream.Recv()
		switch {
		case response.GetStatus() != nil:
			result = response.GetStatus()
		case response.GetMessage() != nil && len(messages) == maxBatch:
			err = fmt.Errorf("the proxy sent more than %d messages although the batch size is %d", len(messages), batch)
		case response.GetMessage() != nil:
			messages = append(messages, response.GetMessage())
		}
	}
	if !errors.Is(err, io.EOF) {
		return messages, p.session.check(nil, err)
	}
	if result.GetCode() == pb.Code_MESSAGE_NOT_FOUND {
		return messages, nil
	}
	return messages, p.session.check(result, nil)
}

// dispatch starts a goroutine for each message. It returns when none of them waits for a worker any more, so the number
// of messages in memory is bounded.
func (p *poller) dispatch(messages []*pb.Message) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for _, m := range messages {
		d := newDelivery(p, m)
		waiting.Add(1)
		p.deliveries.Go(func() {
			hasWorker := d.awaitWorker()
			waiting.Done()
			d.finish(hasWorker)
		})
	}
}
