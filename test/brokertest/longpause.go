package brokertest

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// longPauseScenarios take minutes. Their sleeps set the length of a pause and the rate of its load.
func longPauseScenarios(b Broker) []scenario {
	all := []scenario{
		{name: "long: the heap stays flat for ten minutes", run: HeapStaysFlat},
		{name: "long: members join, stop and are killed", run: membersChangeInPause},
	}
	if b.HasPauseAfter {
		all = append(all, scenario{name: "long: the bank is down for longer than all retries", run: longOutage},
			scenario{name: "long: healthy orders wait behind 200 that always fail", run: healthyBehindFailing(200, 0)},
			scenario{name: "long: healthy orders wait behind 60 that time out", run: healthyBehindFailing(60, 5*time.Second)})
	}
	return all
}

func longOutage(f *Fixture) {
	b := &bank{charges: map[string]int{}}
	f.Options.PauseAfter = 10
	f.Options.Retries = 15
	f.Handle = func(_ context.Context, m Message, _ int) error { return b.charge(m.Headers[IDHeader]) }
	f.Create(Orders, 1)
	f.Consume()
	closed := time.Now()
	ids := f.sendUnrelated("order", 2000)
	time.Sleep(time.Until(closed.Add(200 * time.Second)))
	calls := b.reopen(0)
	reopened := time.Now()
	f.Await("the first success", func() bool { return len(b.charged()) > 0 })
	first := time.Since(reopened)
	f.awaitCharges(b, ids)
	f.Logf("figure: orders=%d calls_to_dead_bank=%d dead_letters=%d first_success=%.1fs all_done=%.1fs",
		len(ids), calls, len(f.Read(DeadLetters)), first.Seconds(), time.Since(reopened).Seconds())
	if most := 2 * int(reopened.Sub(closed).Seconds()); calls >= most {
		f.Errorf("got %d calls while the bank was down, want fewer than %d", calls, most)
	}
}

// healthyBehindFailing sends one healthy order just after the failing ones, and another when those have all run.
func healthyBehindFailing(failing int, timeout time.Duration) func(*Fixture) {
	return func(f *Fixture) {
		f.Handle = func(ctx context.Context, m Message, run int) error {
			err := FailByKey(ctx, m, run)
			if err != nil {
				time.Sleep(timeout)
			}
			return err
		}
		f.Options.PauseAfter = 10
		f.Options.Retries = 15
		f.Create(Orders, 1)
		c := f.Consume()
		f.sendUnrelated("dead", failing)
		f.awaitPaused(c, true)
		awaitHealthy := func(prefix string) time.Duration {
			sent := time.Now()
			id := f.sendUnrelated(prefix, 1)[0]
			for runs := f.Runs(); runs[id] == 0; runs = f.Runs() {
				f.Await("the first run of another order", func() bool { return len(f.Runs()) > len(runs) })
			}
			return time.Since(sent)
		}
		first := awaitHealthy("first")
		f.AwaitCount("the first run of every order", failing+1, f.keysRun)
		f.Logf("figure: failing=%d timeout=%v wait_behind_untried=%.1fs wait_behind_tried=%.1fs",
			failing, timeout, first.Seconds(), awaitHealthy("second").Seconds())
	}
}

func membersChangeInPause(f *Fixture) {
	const queues = 4
	g := newFleet(f, queues)
	stopped, killed := g.start(), g.start()
	var orders, mails []string
	load := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
			orders = append(orders, f.sendInSequence(fmt.Sprint("order-", len(mails)), 5*queues, queues)...)
			mails = append(mails, fmt.Sprint(mailPrefix, len(mails)))
			f.Send(Mails, Order(mails[len(mails)-1]))
		}
	}
	load(15 * time.Second)
	f.pauseGroup(time.Hour)
	saved := time.Now()
	f.Await("the members to pause", func() bool { return stopped.paused.Load() && killed.paused.Load() })
	obeyed := time.Since(saved)
	f.AwaitMailRetry()
	before := f.orderRuns()
	firstMail := len(mails)

	load(30 * time.Second)
	g.start()
	load(30 * time.Second)
	f.Must(stopped.stop())
	load(30 * time.Second)
	killed.kill()
	load(time.Until(saved.Add(3 * time.Minute)))
	delays := g.awaitRetries(mails[firstMail:])
	if got := f.orderRuns(); !maps.Equal(got, before) {
		f.Errorf("%d orders had run at the end of the pause, want the %d from its start", len(got), len(before))
	}

	f.pauseGroup(0)
	paused := time.Since(saved)
	load(5 * time.Second)
	f.AwaitRuns(1, orders...)
	f.wantSequence(g.sequence(), orders, queues)
	f.WantNoDeadLetter()
	f.Logf("figure: orders=%d before_pause=%d pause=%.0fs obeyed_after=%.1fs other_retries=%d "+
		"retry_delay_median=%.1fs retry_delay_p95=%.1fs retry_delay_max=%.1fs",
		len(orders), len(before), paused.Seconds(), obeyed.Seconds(), len(delays),
		delays[len(delays)/2].Seconds(), delays[len(delays)*95/100].Seconds(), delays[len(delays)-1].Seconds())
}

// HeapStaysFlat is [HeapGrowthInPause] for a consumer whose memory must be bounded.
func HeapStaysFlat(f *Fixture) {
	if share := HeapGrowthInPause(f); share > 0.25 {
		f.Errorf("the heap grew by %.0f %% of what was added to the backlog, want it to stay flat", 100*share)
	}
}

// HeapGrowthInPause pauses a consumer for ten minutes while its backlog grows to 100 MB, and checks that every order
// runs once afterwards. It returns how much the heap grew after the second minute, as a share of the backlog's growth.
func HeapGrowthInPause(f *Fixture) float64 {
	const bodySize, megabyte = 20 << 10, 1 << 20
	g := newFleet(f, 1)
	m := g.start()
	f.pauseGroup(time.Hour)
	f.Await("the member to pause", m.paused.Load)
	var ids []string
	send := func(n int) {
		messages := make([]Message, n)
		for i := range messages {
			ids = append(ids, fmt.Sprint("order-", len(ids)))
			messages[i] = Order(ids[len(ids)-1])
			messages[i].Body = make([]byte, bodySize)
			_, _ = rand.Read(messages[i].Body) // It never fails.
		}
		f.Send(Orders, messages...)
	}
	for range 40 { // This fills the client's buffers.
		send(50)
	}
	var heap, backlog []int64 // in MB, after each minute
	for end := time.Now(); len(heap) < 10; {
		for end = end.Add(time.Minute); time.Now().Before(end); time.Sleep(5 * time.Second) {
			send(25)
		}
		heap = append(heap, m.heap.Load()/megabyte)
		backlog = append(backlog, int64(len(ids))*bodySize/megabyte)
	}
	f.Logf("figure: heap_mb_by_minute=%v backlog_mb_by_minute=%v", heap, backlog)
	f.AwaitRuns(0, ids...)
	f.pauseGroup(0)
	f.AwaitRuns(1, ids...)
	f.WantNoDeadLetter()
	return float64(heap[9]-heap[1]) / float64(backlog[9]-backlog[1])
}

// groupEnv has the consumer group in a process that a fleet has started.
const groupEnv = "BROKERTEST_GROUP"

// JoinedGroup returns "" unless a scenario has started this process as a member of its group. A driver must then use
// that group, which exists with its topics and accounts, in place of a new one.
func JoinedGroup() string { return os.Getenv(groupEnv) }

// fleet runs the members of a group as processes, on the shared Redis. Their runs count in the fixture.
type fleet struct {
	f *Fixture

	mu   sync.Mutex // guards runs
	runs []memberRun
}

type memberRun struct {
	id      string
	attempt int
	at      time.Time
}

// newFleet creates the topics. It must be the first step of its scenario: each member runs the same test again, and
// there newFleet consumes and never returns.
func newFleet(f *Fixture, queues int) *fleet {
	client := redis.NewClient(&redis.Options{Addr: testserver.Shared(f.T, "DEDUP_TEST_REDIS")})
	f.Cleanup(func() { f.Must(client.Close()) })
	prefix := f.GroupName() + ":"
	records, err := redisstore.New(client, redisstore.Options{Prefix: prefix})
	f.Must(err)
	f.Store = records
	if JoinedGroup() != "" {
		consumeAsMember(f)
	}
	testserver.CleanUpRedis(f.T, prefix)
	f.CreateWithMails(queues)
	return &fleet{f: f}
}

// consumeAsMember reports each run and its own state on standard output, until standard input closes. It exits without
// the test's cleanup, which would delete the topics.
func consumeAsMember(f *Fixture) {
	f.Options.WithMails = true
	f.Options.Guard.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("pid", os.Getpid())
	c, err := f.Start(f.Store, f.Options, func(ctx context.Context, m Message) error {
		running, _ := dedup.FromContext(ctx)
		fmt.Println("run", m.Headers[IDHeader], running.Attempt, time.Now().UnixNano())
		return FailByKey(ctx, m, running.Attempt)
	})
	if err == nil {
		go reportState(f, c)
		_, _ = io.Copy(io.Discard, os.Stdin) // An error ends the process, too.
		err = c.Stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func reportState(f *Fixture, c Consumer) {
	var memory runtime.MemStats
	for i := 0; ; i++ {
		if i%50 == 0 {
			runtime.GC()
			runtime.ReadMemStats(&memory)
		}
		fmt.Println("state", f.isPaused(c), memory.HeapAlloc+memory.StackInuse)
		time.Sleep(200 * time.Millisecond)
	}
}

// member is a process of a fleet.
type member struct {
	paused atomic.Bool
	heap   atomic.Int64 // the live bytes, including stacks; 0 until it has started

	stop func() error // stops it gracefully
	kill func()
}

// start starts a member, which is killed when the test ends.
func (g *fleet) start() *member {
	f := g.f
	f.Helper()
	test := "^" + strings.ReplaceAll(regexp.QuoteMeta(f.T.Name()), "/", "$/^") + "$"
	process := exec.Command(os.Args[0], "-test.run", test)
	process.Env = append(os.Environ(), groupEnv+"="+f.GroupName())
	process.Stderr = logWriter{f}
	in, err := process.StdinPipe()
	f.Must(err)
	out, err := process.StdoutPipe()
	f.Must(err)
	f.Must(process.Start())
	m := new(member)
	ended := make(chan error, 1)
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			g.note(m, lines.Text())
		}
		ended <- process.Wait()
	}()
	wait := sync.OnceValue(func() error { return <-ended })
	m.stop = func() error {
		f.Must(in.Close())
		return wait()
	}
	m.kill = func() {
		_ = process.Process.Kill() // It may have ended already.
		_ = wait()                 // It reports the signal.
	}
	f.Cleanup(m.kill)
	f.Await("a member to start", func() bool { return m.heap.Load() > 0 })
	return m
}

// note records a line that a member has printed.
func (g *fleet) note(m *member, line string) {
	var r memberRun
	var paused bool
	var number int64
	if _, err := fmt.Sscanf(line, "state %t %d", &paused, &number); err == nil {
		m.paused.Store(paused)
		m.heap.Store(number)
		return
	}
	if _, err := fmt.Sscanf(line, "run %s %d %d", &r.id, &r.attempt, &number); err != nil {
		g.f.Options.Guard.Logger.Info("a member has printed a line", "line", line)
		return
	}
	r.at = time.Unix(0, number)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runs = append(g.runs, r)
	g.f.count(r.id)
}

// sortedRuns returns the runs of all members, by the time of their start.
func (g *fleet) sortedRuns() []memberRun {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(g.runs), func(a, b memberRun) int { return a.at.Compare(b.at) })
}

func (g *fleet) sequence() (ids []string) {
	for _, r := range g.sortedRuns() {
		ids = append(ids, r.id)
	}
	return ids
}

// awaitRetries waits for the second attempt of each mail, and returns the times since their first, sorted.
func (g *fleet) awaitRetries(mails []string) (delays []time.Duration) {
	g.f.Helper()
	g.f.AwaitCount("the retries of all mails", len(mails), func() int {
		first := map[string]time.Time{}
		waited := map[string]time.Duration{}
		for _, r := range g.sortedRuns() {
			if first[r.id].IsZero() {
				first[r.id] = r.at
			}
			if r.attempt > 1 && slices.Contains(mails, r.id) {
				waited[r.id] = r.at.Sub(first[r.id])
			}
		}
		delays = slices.Sorted(maps.Values(waited))
		return len(delays)
	})
	return delays
}
