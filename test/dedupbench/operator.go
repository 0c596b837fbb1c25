package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/delayproxy"
)

// cost is what one command or page takes.
type cost struct {
	time  time.Duration
	trips int64   // to the store
	bytes float64 // the peak resident memory of dedupctl; 0 without /proc
}

// operator runs dedupctl during an incident. The tool reaches the store through a proxy that counts its round trips.
type operator struct {
	*incident
	flags []string // for every command
	trips roundTrips
}

func newOperator(ctx context.Context, in *incident, distance time.Duration) (*operator, error) {
	op := &operator{incident: in, flags: []string{"--group", in.Group, "--name-server", in.NameServer}}
	if in.Store == inRedis {
		address, err := delayproxy.StartWith(ctx, op.trips.dial, in.Redis, distance)
		op.flags = append(op.flags, "--redis", fmt.Sprintf("redis://%s/%d", address, in.RedisDatabase), "--prefix", in.Prefix)
		return op, err
	}
	cfg, err := in.mysqlConfig()
	if err != nil {
		return nil, err
	}
	cfg.Addr, err = delayproxy.StartWith(ctx, op.trips.dial, cfg.Addr, distance)
	op.flags = append(op.flags, "--mysql", cfg.FormatDSN(), "--table", in.Table)
	return op, err
}

// command returns the run of a task that calls dedupctl, and checks its exit code and its output.
func (op *operator) command(code int, check func([]byte) bool, args ...string) taskRun {
	return func(ctx context.Context, build string) (cost, error) {
		var stdout, stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, build, slices.Concat(args, op.flags)...)
		cmd.Stdout = &stdout
		cmd.Stderr = &stderr
		if err := cmd.Start(); err != nil {
			return cost{}, err
		}
		c, _ := op.measure(cmd.Process.Pid, cmd.Wait) // The exit code is checked below.
		if cmd.ProcessState.ExitCode() != code || !check(slices.Concat(stdout.Bytes(), stderr.Bytes())) {
			return c, fmt.Errorf("unexpected result (%v)\n%.1000s\n%.1000s", cmd.ProcessState, &stdout, &stderr)
		}
		return c, nil
	}
}

var servedAt = regexp.MustCompile(`(?s)the password (\w+).* at http://(.*?/)`)

// page returns the run of a task that visits the web UI. Each visit has a new server, whose caches are empty.
func (op *operator) page(visit func(context.Context, site) error) taskRun {
	return func(ctx context.Context, build string) (cost, error) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		args := []string{"serve", "--listen", "127.0.0.1:0", "--allow-changes", "--change-log", os.DevNull}
		cmd := exec.CommandContext(ctx, build, slices.Concat(args, op.flags)...)
		stderr, err := cmd.StderrPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return cost{}, err
		}
		defer func() {
			stop()
			_ = cmd.Wait() // It was killed.
		}()
		var log string
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			log += lines.Text() + "\n"
			if found := servedAt.FindStringSubmatch(log); found != nil {
				s := site("http://benchmark:" + found[1] + "@" + found[2])
				return op.measure(cmd.Process.Pid, func() error { return visit(ctx, s) })
			}
		}
		return cost{}, fmt.Errorf("the server did not start\n%s", log)
	}
}

// measure returns the cost of a process while do runs. It polls the peak memory, because the figure that Linux reports
// after a process has ended includes the memory of its parent.
func (op *operator) measure(pid int, do func() error) (c cost, err error) {
	started := time.Now()
	before := op.trips.count.Load()
	ended := make(chan error)
	go func() { ended <- do() }()
	for running := true; running; c.bytes = max(c.bytes, peakMemory(pid)) {
		select {
		case err = <-ended:
			running = false
		case <-time.After(5 * time.Millisecond):
		}
	}
	c.time = time.Since(started)
	c.trips = op.trips.count.Load() - before
	return c, err
}

// peakMemory returns the most bytes that a running process has had in memory, or 0 if that is unknown.
func peakMemory(pid int) float64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, after, _ := strings.Cut(string(text), "VmHWM:")
	kilobytes, _, _ := strings.Cut(after, "kB")
	return number(strings.TrimSpace(kilobytes)) * 1024
}

// site is the address of the web UI, with a name and a password.
type site string

// load requests a page, or posts a form that is not nil. It reads the response until it has all the wanted texts.
func (s site) load(ctx context.Context, path string, form url.Values, want ...string) (string, error) {
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, string(s)+path, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }() // All that matters has been read.
	var page strings.Builder
	for lines := bufio.NewReader(response.Body); len(want) > 0 && err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		page.WriteString(line)
		want = slices.DeleteFunc(want, func(text string) bool { return strings.Contains(line, text) })
	}
	if len(want) > 0 || response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("/%s: got %s without %q", path, response.Status, want)
	}
	return page.String(), nil
}
