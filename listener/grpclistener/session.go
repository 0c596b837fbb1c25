package grpclistener

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

const (
	heartbeatInterval = 10 * time.Second
	failureDelay      = time.Second // before a failed request is sent again
	leaveTimeout      = time.Second // for telling a proxy that the consumer has stopped
)

// client is one member of a consumer group, with its sessions. It is safe for concurrent use.
type client struct {
	server   Server
	headers  signer
	settings *pb.Settings // what the client tells each proxy about itself

	mu       sync.Mutex          // guards sessions, and their field users
	sessions map[string]*session // by their addresses
}

// session is the connection to one proxy. The proxy serves only clients that have registered their settings, and
// forgets them when it restarts. So the session registers again after every failure.
type session struct {
	*client
	rpc pb.MessagingServiceClient

	addresses string
	users     int
	resolver  *manual.Resolver // tells conn the IP addresses
	conn      *grpc.ClientConn
	stop      context.CancelFunc
	tasks     sync.WaitGroup

	failed     chan struct{} // requests a new registration
	registered chan struct{} // closed when the first registration has succeeded or failed
	response   *pb.Settings  // of the first registration
	err        error         // of the first registration
}

func newClient(l *Listener, server Server, accessPoint *pb.Endpoints) *client {
	host, _ := os.Hostname() // The name only helps operators identify consumers.
	if !hostName.MatchString(host) {
		host = "unknown"
	}
	c := &client{server: server, sessions: map[string]*session{}}
	c.headers = signer{
		server: server, namespace: l.options.Namespace, clientID: fmt.Sprintf("%s@%d@%s", host, os.Getpid(), rand.Text()),
	}
	subscribed := &pb.Subscription{Group: c.resource(l.group), LongPollingTimeout: durationpb.New(pollTime)}
	for _, s := range l.subscriptions {
		entry := &pb.SubscriptionEntry{Topic: c.resource(s.topic), Expression: s.filter}
		subscribed.Subscriptions = append(subscribed.Subscriptions, entry)
	}
	c.settings = &pb.Settings{
		ClientType: pb.ClientType_SIMPLE_CONSUMER.Enum(), AccessPoint: accessPoint,
		RequestTimeout: durationpb.New(callTimeout), PubSub: &pb.Settings_Subscription{Subscription: subscribed},
		UserAgent: &pb.UA{Language: pb.Language_GOLANG, Version: sdkVersion, Platform: runtime.GOOS, Hostname: host},
	}
	return c
}

// resource returns the protocol's name for a group or a topic.
func (c *client) resource(name string) *pb.Resource {
	return &pb.Resource{ResourceNamespace: c.headers.namespace, Name: name}
}

func (c *client) group() *pb.Resource { return c.settings.GetSubscription().GetGroup() }

// proxyOf returns the addresses of the proxy that serves a queue. A proxy in cluster mode returns the hosts of
// Server.Endpoint with its own port, which is wrong behind a port mapping or a load balancer. So we keep the user's.
func (c *client) proxyOf(queue *pb.MessageQueue) *pb.Endpoints {
	named := queue.GetBroker().GetEndpoints()
	given := c.settings.GetAccessPoint()
	sameHost := func(a, b *pb.Address) bool { return a.GetHost() == b.GetHost() }
	if slices.EqualFunc(named.GetAddresses(), given.GetAddresses(), sameHost) {
		return given
	}
	return named
}

// open returns the session for the endpoints, and starts it if it is not in use yet. Call release when you are done.
func (c *client) open(endpoints *pb.Endpoints) (*session, error) {
	joined := strings.Join(addressesOf(endpoints), ";")
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.sessions[joined]; s != nil {
		s.users++
		return s, nil
	}
	resolver := manual.NewBuilderWithScheme("rocketmq")
	conn, err := c.server.dial(resolver, c.headers)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &session{
		client: c, rpc: pb.NewMessagingServiceClient(conn), addresses: joined, users: 1, conn: conn, stop: stop,
		resolver: resolver, failed: make(chan struct{}, 1), registered: make(chan struct{}),
	}
	c.sessions[joined] = s
	s.tasks.Go(func() { s.stayRegistered(ctx) })
	return s, nil
}

// release undoes open. After the last user, the session leaves the group at its proxy and closes its connection.
func (s *session) release() {
	s.mu.Lock()
	s.users--
	unused := s.users == 0
	if unused {
		delete(s.sessions, s.addresses)
	}
	s.mu.Unlock()
	if !unused {
		return
	}
	s.stop()
	s.tasks.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	// If this fails, the proxy forgets the consumer when its heartbeats stop.
	_, _ = s.rpc.NotifyClientTermination(ctx, &pb.NotifyClientTerminationRequest{Group: s.group()})
	_ = s.conn.Close() // It fails only if it is closed already.
}

// awaitRegistration waits for the result of the first registration.
func (s *session) awaitRegistration(ctx context.Context) (*pb.Settings, error) {
	select {
	case <-s.registered:
		return s.response, s.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// check returns the error of a request, and has the session register again after one.
func (s *session) check(result *pb.Status, err error) error {
	failure := s.server.check(result, err)
	if failure == nil {
		return nil
	}
	s.registerAgain()
	return failure
}

func (s *session) registerAgain() {
	select {
	case s.failed <- struct{}{}:
	default:
	}
}

// stayRegistered registers, sends heartbeats, and registers again after each failure, until ctx ends. It reports no
// errors, because the requests for messages fail, too.
func (s *session) stayRegistered(ctx context.Context) {
	stream, response, err := s.register(ctx)
	s.response = response
	s.err = err
	close(s.registered)
	for sleep.For(ctx, failureDelay) {
		if err == nil {
			s.sendHeartbeats(ctx)
			stream.close()
		}
		stream, _, err = s.register(ctx)
	}
}

// sendHeartbeats returns when any request has failed, or ctx has ended.
func (s *session) sendHeartbeats(ctx context.Context) {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.failed:
			return
		case <-ticker.C:
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		response, err := s.rpc.Heartbeat(call, &pb.HeartbeatRequest{Group: s.group(), ClientType: s.settings.GetClientType()})
		cancel()
		if s.server.check(response.GetStatus(), err) != nil {
			return
		}
	}
}

// telemetry is the stream on which a client registers. The proxy counts the client as a member while it is open.
type telemetry struct {
	ctx    context.Context
	close  context.CancelFunc
	stream pb.MessagingService_TelemetryClient
}

// register opens a stream, sends the client's settings, and returns the settings that the proxy responds with.
func (s *session) register(ctx context.Context) (t telemetry, response *pb.Settings, err error) {
	if s.conn.GetState() != connectivity.Ready { // The proxy may have moved.
		s.resolver.UpdateState(lookUp(ctx, strings.Split(s.addresses, ";")))
	}
	t.ctx, t.close = context.WithCancel(ctx)
	timeout := time.AfterFunc(callTimeout, t.close)
	command, err := s.exchangeSettings(&t)
	if !timeout.Stop() {
		err = fmt.Errorf("no response within %v", callTimeout)
	}
	if failure := s.server.check(command.GetStatus(), err); failure != nil {
		t.close()
		return t, nil, failure
	}
	s.tasks.Go(func() { s.watch(t) })
	return t, command.GetSettings(), nil
}

func (s *session) exchangeSettings(t *telemetry) (_ *pb.TelemetryCommand, err error) {
	t.stream, err = s.rpc.Telemetry(t.ctx)
	if err != nil {
		return nil, err
	}
	err = t.stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: s.settings}})
	if err != nil && !errors.Is(err, io.EOF) { // After io.EOF, Recv returns the real error.
		return nil, err
	}
	return t.stream.Recv()
}

// watch requests a new registration as soon as the stream breaks. It ignores the proxy's commands, which are for
// debugging and for producers.
func (s *session) watch(t telemetry) {
	for {
		if _, err := t.stream.Recv(); err != nil {
			break
		}
	}
	if t.ctx.Err() == nil {
		s.registerAgain()
	}
}
