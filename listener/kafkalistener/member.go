package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

const (
	requestTimeout = 30 * time.Second // how long Kafka may take to respond to an admin or produce request
	checkInterval  = 10 * time.Second // how often the consumer checks that its topics still exist
	closeTime      = 20 * time.Second // how long a stop waits for the client to commit and leave the group
	leaveTime      = 2 * time.Second  // how long it then waits for its own request to leave
)

// errRecreated ends a session and starts a new client, because a franz-go client cannot use a deleted topic again.
var errRecreated = errors.New("a topic was deleted or recreated")

// member is the consumer-group member behind a [Listener] or a [Transform]. It chooses the start offset of each
// partition, notices topics that are created or deleted, and reports why no records arrive.
type member struct {
	group      string
	topics     []string
	retryTopic string   // optional; consumed whenever it exists, starting at its oldest record
	ownTopics  []string // the retry and dead-letter topics, which are created if they are missing
	log        *slog.Logger
	readiness  *readiness
	history    *history

	defaults        []kgo.Opt // client options that come before the user's
	transactionalID string    // "" for a Listener

	connect func(...kgo.Opt) (*kgo.Client, error)
	consume func(context.Context, *session) error // polls until the context ends

	assign func(*kgo.Client, map[string][]int32) // optional; gets the newly assigned partitions

	// resume is optional. It gets each newly assigned partition with its committed offset, before any of its records
	// is fetched.
	resume func(at topicPartition, topicID kadm.TopicID, committed kadm.Offset)

	// rewind is optional. It discards the fetched records of a partition whose log was truncated to the offset
	// end. It returns the offset to continue at: end, or that of the first unfinished record if it is lower.
	rewind func(at topicPartition, end int64) int64

	fromEnd   bool                                 // a first start skips old records
	connected bool                                 // Kafka has responded once, so later errors do not end run
	previous  map[string]map[int32]kgo.EpochOffset // the offsets at the end of the previous session
	warned    []string                             // the topics whose single replica has been logged
}

// session is a group member's state for the lifetime of one Kafka client.
type session struct {
	*member
	client *kgo.Client
	admin  *kadm.Client
	end    context.CancelCauseFunc
	abort  context.CancelFunc // makes all requests of the client fail

	mu  sync.Mutex
	ids map[string]kadm.TopicID // guarded by mu: the IDs of the topics that the client reads, by name
}

// run consumes until ctx ends, with a new client whenever a topic was deleted.
func (m *member) run(ctx context.Context, user []kgo.Opt) (err error) {
	o := m.options(user)
	m.fromEnd, err = m.checkOptions(user)
	for err == nil && ctx.Err() == nil {
		err = m.runSession(ctx, o)
	}
	return err
}

func (m *member) runSession(parent context.Context, o []kgo.Opt) (err error) {
	ctx, end := context.WithCancelCause(parent)
	defer end(nil)
	clientCtx, abort := context.WithCancel(clientContext(o))
	defer abort()
	s := &session{member: m, end: end, abort: abort, ids: map[string]kadm.TopicID{}}
	s.client, err = m.connect(append(slices.Clip(o), kgo.WithContext(clientCtx),
		// The client must not move an offset on its own: initOffsets and reset do that, and report it.
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.AdjustFetchOffsetsFn(s.initOffsets), kgo.OnPartitionsAssigned(s.assigned), kgo.WithHooks(m.readiness))...)
	if err != nil {
		return err
	}
	defer func() {
		cancel := s.abortAfter(parent, closeTime)
		defer cancel()
		s.client.CloseAllowingRebalance()
	}()
	s.admin = kadm.NewClient(s.client)
	err = s.check(ctx)
	if err != nil && !m.connected && ctx.Err() == nil {
		return err
	}
	m.connected = true
	var watching sync.WaitGroup
	watching.Go(func() { s.watch(ctx) })
	end(m.consume(ctx, s))
	watching.Wait()
	m.previous = s.client.CommittedOffsets()
	if parent.Err() != nil || errors.Is(context.Cause(ctx), errRecreated) {
		return nil
	}
	return context.Cause(ctx)
}

// abortAfter aborts the client's requests d after ctx is done, unless cancel is called before ctx is done. The client
// would wait for a silent broker for minutes.
func (s *session) abortAfter(ctx context.Context, d time.Duration) (cancel func() bool) {
	return context.AfterFunc(ctx, func() {
		if sleep.For(s.client.Context(), d) {
			s.leave()
			s.abort()
		}
	})
}

// leave tries briefly to leave the group. Kafka may be healthy, and the client only waiting for a rebalance. The other
// members would then wait for this one's session to time out. A static member stays, as it does when its client closes.
func (s *session) leave() {
	if id, _ := s.client.OptValue(kgo.InstanceID).(string); id != "" {
		return
	}
	ctx, cancel := context.WithTimeout(s.client.Context(), leaveTime)
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group = s.group
	request.MemberID, _ = s.client.GroupMetadata()
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: request.MemberID}}
	_, _ = request.RequestWith(ctx, s.client) // After an error, the session times out.
}

// assigned is the OnPartitionsAssigned callback. If no partitions were added, it notes for Listener.Ready that the
// group is joined. Otherwise initOffsets does that, once the new partitions have their offsets.
func (s *session) assigned(_ context.Context, client *kgo.Client, added map[string][]int32) {
	if s.assign != nil {
		s.assign(client, added)
	}
	if len(added) == 0 {
		s.readiness.joined()
	}
}

func (s *session) watch(ctx context.Context) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			_ = s.check(ctx) // check reports its error through the status
		}
	}
}

// check creates missing retry and dead-letter topics, subscribes to topics that have appeared, and reports
// problems with any topic.
func (s *session) check(ctx context.Context) error {
	call, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	names := append(slices.Clip(s.topics), s.ownTopics...)
	if s.retryTopic != "" && !slices.Contains(names, s.retryTopic) {
		names = append(names, s.retryTopic)
	}
	found, err := describe(call, s.admin, names...)
	if err == nil {
		findings := examineSources(found.Topics, s.topics)
		err = s.createOwnTopics(call, found.Topics)
		s.warnOfSingleReplica(found.Topics)
		leaderless := examineLeaders(found.Topics, append(slices.Clip(s.topics), s.retryTopic))
		s.readiness.checked(findings, leaderless, err)
		s.syncTopics(call, found)
	} else if ctx.Err() == nil {
		s.readiness.checked(nil, nil, err)
	}
	return err
}

// syncTopics subscribes to topics that now exist, and replaces the Kafka client if a topic was deleted or recreated.
func (s *session) syncTopics(ctx context.Context, found kadm.Metadata) {
	var added []string
	for name, topic := range found.Topics {
		if !slices.Contains(s.topics, name) && name != s.retryTopic {
			continue
		}
		switch id := s.id(name); {
		case !found.Topics.Has(name):
			s.history.saveMissing(ctx, found.Cluster, name)
			if id != "" {
				s.end(errRecreated)
			}
		case topic.Err != nil: // the next check tries again
		case id == "":
			added = append(added, name)
			s.mu.Lock()
			s.ids[name] = topic.ID
			s.mu.Unlock()
		case id != topic.ID.String():
			s.end(errRecreated)
		}
	}
	s.client.AddConsumeTopics(added...)
}

// id returns the ID of a topic as text, or "" if the client does not read that topic.
func (s *session) id(topic string) string {
	if id, reads := s.topicID(topic); reads {
		return id.String()
	}
	return ""
}

func (s *session) topicID(topic string) (id kadm.TopicID, reads bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, reads = s.ids[topic]
	return id, reads
}

// verify checks that no topic was recreated since the client subscribed to it, and returns the cluster ID.
func (s *session) verify(ctx context.Context, topics ...string) (cluster string, _ error) {
	found, err := describe(ctx, s.admin, topics...)
	err = cmp.Or(err, found.Topics.Error())
	if err != nil {
		return "", err
	}
	for _, topic := range topics {
		if found.Topics[topic].ID.String() != s.id(topic) {
			s.end(errRecreated)
			return "", errRecreated
		}
	}
	return found.Cluster, nil
}

// describe fetches the topics' metadata with the operations that ACLs allow, which also bypasses the client's cache.
func describe(ctx context.Context, admin *kadm.Client, topics ...string) (kadm.Metadata, error) {
	found, err := admin.Metadata(kadm.WithAuthorizedOps(ctx), topics...)
	if err != nil {
		return found, fmt.Errorf("describe topics %v: %w", topics, err)
	}
	return found, nil
}
