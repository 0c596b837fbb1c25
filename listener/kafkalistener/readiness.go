package kafkalistener

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
)

// readiness collects the reasons why a consumer gets no records, for the log, the broker_problems gauge and Ready.
type readiness struct {
	*health.Reporter
	ready    chan struct{} // closed when the member is in its group without a problem for the first time
	logStart func()        // called just before ready is closed

	mu         sync.Mutex                 // guards the fields below
	topics     []diag.Finding             // the findings of the latest topic check
	leaderless []diag.Finding             // partitions without a leader, which do not delay Ready
	group      []diag.Finding             // why the member is not in its group
	fetches    map[diag.Finding]time.Time // when each fetch error last occurred
	stopped    []diag.Finding             // fetch errors that do not recur, because the client gives up
	inGroup    bool
	wasReady   bool
}

var _ kgo.HookGroupManageError = (*readiness)(nil)

func newReadiness(r *health.Reporter, logStart func()) *readiness {
	return &readiness{Reporter: r, ready: make(chan struct{}), logStart: logStart, fetches: map[diag.Finding]time.Time{}}
}

// checked saves the problems found by the periodic check of the topics. It also forgets fetch errors older than two
// check intervals, because a persistent one would have recurred within seconds.
func (s *readiness) checked(findings, leaderless []diag.Finding, err error) {
	if err != nil {
		findings = append(findings, requestFailed("topic", err))
	}
	s.update(func() {
		s.topics = findings
		s.leaderless = leaderless
		maps.DeleteFunc(s.fetches, func(_ diag.Finding, at time.Time) bool { return time.Since(at) > 2*checkInterval })
	})
}

func (s *readiness) fetchFailed(topic string, err error) {
	_, stopped := errors.AsType[*kgo.ErrDecompressTooLarge](err)
	fix := checkAccess
	switch {
	case stopped:
		fix = "raise kgo.MaxDecompressBatchBytes and restart the consumer"
	case errors.Is(err, kerr.CorruptMessage):
		fix = "check the broker's log and disk"
	}
	f := diag.Found("topic", "%s cannot be read: %v", topic, err).If(true, diag.Problem, noRecords, fix)
	s.update(func() {
		if !stopped {
			s.fetches[f] = time.Now()
		} else if !slices.Contains(s.stopped, f) {
			s.stopped = append(s.stopped, f)
		}
	})
}

func (s *readiness) joined() {
	s.update(func() {
		s.group = nil
		s.inGroup = true
	})
}

// OnGroupManageError is called by the client when it cannot join the group or stay in it. It then tries again.
func (s *readiness) OnGroupManageError(err error) {
	f := diag.Found("group", "the consumer cannot join its group: %v", err).If(true, diag.Problem, noRecords,
		"check Kafka's health, the user's permissions, the session timeout and the other members' balancers")
	s.update(func() {
		s.group = []diag.Finding{f}
		s.inGroup = false
	})
}

func (s *readiness) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	blocking := slices.Concat(s.topics, s.group, s.stopped, slices.Collect(maps.Keys(s.fetches)))
	s.SetProblems(slices.Concat(blocking, s.leaderless))
	failing := slices.ContainsFunc(blocking, func(f diag.Finding) bool { return f.Level == diag.Problem })
	if s.inGroup && !failing && !s.wasReady {
		s.wasReady = true
		s.logStart()
		close(s.ready)
	}
}
