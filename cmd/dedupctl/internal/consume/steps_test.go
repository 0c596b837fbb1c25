//go:build unix

package consume

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// stepConsumer delivers messages of one key to the commands of --step. They append to the file $LOG.
type stepConsumer struct {
	*execHandler
	guard    *dedup.Guard
	log      string
	messages uint64
	policy   dedup.Policy
}

func newStepConsumer(t *testing.T, values ...string) *stepConsumer {
	t.Helper()
	s := &stepConsumer{execHandler: commandOf(t, ""), log: filepath.Join(t.TempDir(), "log")}
	s.env = []string{"LOG=" + s.log, "PATH=" + os.Getenv("PATH")}
	s.policy.Lease = wait.Limit
	records, _ := memstore.New(memstore.Options{})
	s.guard, _ = dedup.New(records, dedup.Options{
		Logger: slog.New(slog.DiscardHandler), CallTimeout: wait.Limit,
	})
	var err error
	if s.steps, err = parseSteps(values); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *stepConsumer) deliver(ctx context.Context) dedup.Result {
	s.messages++
	d := dedup.Delivery{Key: store.Key{Application: "g", Topic: "t", ID: "K"}, Message: s.messages, Policy: s.policy}
	return s.guard.Deliver(ctx, d, func(ctx context.Context) error {
		return s.handle(ctx, message{body: []byte("body")})
	})
}

func (s *stepConsumer) logged() string {
	text, _ := os.ReadFile(s.log) // it may not be there yet
	return string(text)
}

func TestStepResultRoundTrips(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`true`: "",
		`printf ' a=1,"b"\t<单>\r\n\n' >$DEDUP_RESULT`:                " a=1,\"b\"\t<单>\r\n\n",
		`printf '\0\377\300\n' >$DEDUP_RESULT`:                       "\x00\xff\xc0\n",
		`cat >$DEDUP_RESULT.new; mv $DEDUP_RESULT.new $DEDUP_RESULT`: "body",
		`printf %15000s >$DEDUP_RESULT`:                              strings.Repeat(" ", 15000),
	} {
		s := newStepConsumer(t, "锁 库存=printf 1 >>$LOG; "+line, `damage=echo x >"$DEDUP_RESULTS/锁 库存"`,
			`read=cat "$DEDUP_RESULTS/锁 库存" >>$LOG; test $DEDUP_ATTEMPT = 2`)
		first := s.deliver(t.Context())
		second := s.deliver(t.Context())
		if dedup.ClassOf(first.Err) != "exit status 1 in step read" || second.Outcome != dedup.Ran || s.logged() != "1"+want+want {
			t.Errorf("%s: got %v, %v and %.80q, want one run, and its result in both attempts", line, first, second, s.logged())
		}
	}
}

func TestStepWithUnusableResultDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		`printf %15999s >$DEDUP_RESULT`,
		`dd if=/dev/null of=$DEDUP_RESULT bs=1048576 seek=100000`, // a sparse file of 100 GB
		`rm $DEDUP_RESULT`,
		`rm $DEDUP_RESULT; mkfifo $DEDUP_RESULT`,
		`rm $DEDUP_RESULT; mkdir $DEDUP_RESULT`,
		`ln -sf $LOG $DEDUP_RESULT`,
		`rm -r "$(dirname $DEDUP_RESULT)"`,
	} {
		s := newStepConsumer(t, "pay=echo pay >>$LOG; "+line, "ship=echo ship >>$LOG")
		for range 2 {
			r := s.deliver(t.Context())
			if r.Outcome != dedup.Dead || !errors.Is(r.Err, dedup.ErrStepResultLost) || dedup.ClassOf(r.Err) != "result lost in step pay" {
				t.Errorf("%s: got %v, want a dead letter with a lost result", line, r)
			}
		}
		if got := s.logged(); got != "pay\n" {
			t.Errorf("%s: got %q, want one run of the first step only", line, got)
		}
	}
}

func TestInShadowModeNoStepRunsWithoutAnEarlierResult(t *testing.T) {
	t.Parallel()
	s := newStepConsumer(t, "pay=echo pay >>$LOG; rm $DEDUP_RESULT", "ship=echo ship >>$LOG")
	s.policy.Mode = dedup.Shadow
	if r := s.deliver(t.Context()); !errors.Is(r.Err, dedup.ErrStepResultLost) || s.logged() != "pay\n" {
		t.Errorf("got %v and %q, want a lost result and only the first step", r.Err, s.logged())
	}
}

func TestExitCodeAfterSIGTERMAppliesToOneStep(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{"199": "pay\nship\n", "0": "pay\npay\nship\n"} {
		s := newStepConsumer(t,
			`pay=trap "exit `+code+`" TERM; echo pay >>$LOG; test $DEDUP_ATTEMPT = 2 || while :; do sleep 0.1; done`,
			"ship=echo ship >>$LOG")
		s.runner.Grace = time.Minute
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			for s.logged() == "" && t.Context().Err() == nil {
				time.Sleep(10 * time.Millisecond)
			}
			stop()
		}()
		first := s.deliver(ctx)
		second := s.deliver(t.Context())
		if first.Outcome != dedup.Failed || second.Outcome != dedup.Ran || s.logged() != want {
			t.Errorf("exit code %s: got %v, %v and %q, want %q", code, first, second, s.logged(), want)
		}
	}
}

// Not parallel: TMPDIR is that of the whole process.
func TestTheFilesOfStepsArePrivateAndRemoved(t *testing.T) {
	s := newStepConsumer(t, "lock=echo lock >>$LOG",
		`pay=cd /; ls -ld $DEDUP_RESULTS/.. $DEDUP_RESULTS/* | cut -c1-10 | sort >>$LOG; exit 65`)
	t.Chdir(t.TempDir())
	t.Setenv("TMPDIR", "missing")
	if _, err := parseSteps([]string{"a=true"}); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("got %v, want an error at startup", err)
	}
	if r := s.deliver(t.Context()); !dedup.IsNotStarted(r.Err) || r.Outcome != dedup.Deferred {
		t.Errorf("got %v, want an attempt that does not count", r)
	}
	t.Setenv("TMPDIR", ".")
	r := s.deliver(t.Context())
	if left, _ := os.ReadDir("."); r.Outcome != dedup.Dead || len(left) > 0 || s.logged() != "lock\n-rw-------\ndrwx------\n" {
		t.Errorf("got %v, %q and the files %v, want a dead letter, private files and none left", r, s.logged(), left)
	}
}

func TestACommandStartsWithAForgedTag(t *testing.T) {
	t.Parallel()
	command := exec.CommandContext(t.Context(), "true")
	command.Env = messageEnv(dedup.Running{Key: store.Key{Tag: strings.Repeat("x", 1<<20)}}, message{})
	if err := command.Run(); err != nil {
		t.Error(err)
	}
}
