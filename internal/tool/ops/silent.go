package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

// Silent returns the processes that stopped reporting at least after ago without shutting down, most recent first. Lag
// may not reveal them, because a RocketMQ consumer that cannot reach the store sends its messages back to the broker.
//
// To ignore processes that were killed and replaced, Silent returns nothing unless the group has more members than
// reporting consumers. If the broker cannot list the members, the newest report must be from a silent process instead.
func (a *Admin) Silent(ctx context.Context, after time.Duration) ([]string, error) {
	nodes, err := a.reader.groupProcesses(ctx)
	if err != nil {
		return nil, err
	}
	return a.reader.silent(ctx, a.options.Broker, nodes, after), nil
}

// silent implements Admin.Silent. The broker may be nil.
func (rd reader) silent(
	ctx context.Context, broker inspect.Broker, nodes map[string]*status.Process, after time.Duration,
) (names []string) {
	var reporting int
	for _, n := range slices.SortedFunc(maps.Values(nodes), compareAges) {
		if n.Alive() {
			reporting++
		} else if isSilent(n, after) {
			names = append(names, n.Process)
		}
	}
	if len(names) == 0 {
		return nil
	}
	missing := lastIsSilent(nodes, after)
	if broker != nil && !rd.withJava { // Members in Java never report.
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if members, known := broker.Members(ctx); known {
			missing = members > reporting
		}
	}
	if !missing {
		return nil
	}
	return names
}

func isSilent(n *status.Process, after time.Duration) bool {
	return !n.Ended && !n.Alive() && n.Age >= after
}

// lastIsSilent reports whether the most recent reporter has stopped reporting without shutting down.
func lastIsSilent(nodes map[string]*status.Process, after time.Duration) bool {
	return len(nodes) > 0 && isSilent(slices.MinFunc(slices.Collect(maps.Values(nodes)), compareAges), after)
}

func compareAges(a, b *status.Process) int { return cmp.Compare(a.Age, b.Age) }
