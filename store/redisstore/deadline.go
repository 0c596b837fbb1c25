package redisstore

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// A go-redis client with default options ignores the deadline of a context. If the server stops responding, the client
// waits so long that no time is left to renew a lease over another connection. The Store must not change the options of
// a client that the application shares. With such a client it therefore runs each round trip in a goroutine, and
// enforces the timeout itself.

// processor is a go-redis client, or the client of one master of a cluster.
type processor interface {
	Process(context.Context, redis.Cmder) error
	Pipeline() redis.Pipeliner
}

// send sends the commands in one round trip. If it returns nil, each command holds its own reply or error.
// Otherwise it has stopped waiting, and the commands must not be read, because go-redis may still write to them.
func (s *Store) send(ctx context.Context, client processor, cmds ...redis.Cmder) error {
	if !s.settings.background {
		process(ctx, client, cmds)
		return nil
	}
	return s.sendInBackground(ctx, client, cmds)
}

// sendInBackground waits for a round trip until the deadline of ctx or the timeout of one try. Like go-redis, it
// keeps waiting when ctx is cancelled: the caller would otherwise release a claim that has yet to arrive.
func (s *Store) sendInBackground(ctx context.Context, client processor, cmds []redis.Cmder) error {
	if err := ctx.Err(); err != nil {
		return neterr.NotSent(err)
	}
	until := time.Now().Add(s.settings.timeout)
	deadline, ok := ctx.Deadline()
	endsAtDeadline := ok && deadline.Before(until)
	if endsAtDeadline {
		until = deadline
	}
	try, cancel := context.WithDeadline(context.WithoutCancel(ctx), until)
	defer cancel()
	wrappers := make([]expiringCmd, len(cmds))
	wrapped := make([]redis.Cmder, len(cmds))
	for i, cmd := range cmds {
		wrappers[i] = expiringCmd{cmd, try.Done()}
		wrapped[i] = &wrappers[i]
	}
	err := s.background.Await(try, func() { process(try, client, wrapped) })
	if err == nil || endsAtDeadline {
		return err
	}
	return fmt.Errorf("no answer within %v: %w", s.settings.timeout, os.ErrDeadlineExceeded)
}

// expiringCmd is a command that cannot be sent once expired is closed. go-redis would otherwise still send it after
// a slow handshake, when its caller has given up and has sent newer commands.
type expiringCmd struct {
	redis.Cmder
	expired <-chan struct{}
}

// Args returns the arguments of the command. Once the command has expired, Args appends an argument that go-redis
// cannot encode, so that sending the command fails.
func (c *expiringCmd) Args() []any {
	select {
	case <-c.expired:
		return append(slices.Clone(c.Cmder.Args()), unsendable{})
	default:
		return c.Cmder.Args()
	}
}

// await calls f, which uses the client, and returns by the deadline of ctx. If it returns an error, f may still be
// running, and the caller must not read what f writes.
func (s *Store) await(ctx context.Context, f func()) error {
	if !s.settings.background {
		f()
		return nil
	}
	return s.background.Await(ctx, f)
}

// masterFor returns the client of the master that stores the named Redis key. A cluster client asks the servers
// for this only until it has a slot map.
func (s *Store) masterFor(ctx context.Context, cluster clusterClient, name string) (*redis.Client, error) {
	if !s.settings.background || s.hasSlotMap.Load() {
		return cluster.MasterForKey(ctx, name)
	}
	var master *redis.Client
	var errMaster error
	if err := s.await(ctx, func() { master, errMaster = cluster.MasterForKey(ctx, name) }); err != nil {
		return nil, err
	}
	if errMaster == nil {
		s.hasSlotMap.Store(true)
	}
	return master, errMaster
}

// sendByMaster gives the calls for each master of a cluster a pipeline of their own. No reply of a pipeline can be
// read after the Store has stopped waiting for it, so one silent master would otherwise fail the calls of all.
func (s *Store) sendByMaster(ctx context.Context, cluster clusterClient, calls []*call, verb string) {
	byMaster := map[*redis.Client][]*call{}
	for _, c := range calls {
		master, err := s.masterFor(ctx, cluster, c.name)
		if err != nil {
			s.sendPipeline(ctx, calls, verb) // Sending the calls will report the same error.
			return
		}
		byMaster[master] = append(byMaster[master], c)
	}
	var wg backport.WaitGroup
	for _, part := range byMaster {
		wg.Go(func() { s.sendPipeline(ctx, part, verb) })
	}
	wg.Wait()
}
