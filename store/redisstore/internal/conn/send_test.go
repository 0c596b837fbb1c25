package conn

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

func TestSendWaitsUntilTheDeadlineOrTheTimeoutOfOneTry(t *testing.T) {
	const short = readTimeout / 2
	for name, c := range map[string]struct {
		reply, deadline, cancel time.Duration
		want                    error
		wantAfter               time.Duration
	}{
		"the deadline comes first":     {time.Hour, short, time.Hour, context.DeadlineExceeded, short},
		"the timeout comes first":      {time.Hour, time.Hour, time.Hour, os.ErrDeadlineExceeded, readTimeout},
		"a canceled caller waits, too": {short, time.Hour, time.Millisecond, nil, short},
		"the deadline has passed":      {short, 0, time.Hour, neterr.NotSent(context.DeadlineExceeded), 0},
	} {
		inBubble(t, name, func(t *testing.T) {
			client := wrap(t, stubbed(t, slow(c.reply)))
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			time.AfterFunc(c.cancel, cancel)
			start := time.Now()
			err := client.Send(ctx, get("a"))
			if took := time.Since(start); !errors.Is(err, c.want) || took != c.wantAfter {
				t.Errorf("got %v after %v, want %v after %v", err, took, c.want, c.wantAfter)
			}
		})
	}
}

func TestHooksSeeTheCallersValuesAndTheDeadlineOfTheTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type trace struct{}
		client := wrap(t, stubbed(t, func(ctx context.Context, _ []redis.Cmder) error {
			if deadline, _ := ctx.Deadline(); ctx.Value(trace{}) != 7 || time.Until(deadline) != readTimeout {
				t.Errorf("got %v, want the value 7 and a timeout of %v", ctx, readTimeout)
			}
			return nil
		}))
		if _, err := client.SendBatched(context.WithValue(t.Context(), trace{}, 7), "a", get("a")); err != nil {
			t.Error(err)
		}
	})
}

func TestACommandCannotBeSentAfterTheTimeoutOfItsTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := wrap(t, stubbed(t, func(_ context.Context, cmds []redis.Cmder) error {
			time.Sleep(2 * readTimeout)
			if got, want := cmds[0].Args(), []any{"get", "a", unsendable{}}; !slices.Equal(got, want) {
				t.Errorf("got the arguments %v, want %v", got, want)
			}
			return nil
		}))
		if _, err := client.SendBatched(t.Context(), "a", get("a")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestSendToAsksOnlyTheGivenMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := wrap(t, stubbed(t, slow(time.Hour)))
		if err := client.SendTo(t.Context(), stubbed(t, slow(0)), get("a")); err != nil {
			t.Error(err)
		}
	})
}

func TestOneFailedCommandDoesNotFailItsPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := wrap(t, stubbed(t, func(_ context.Context, cmds []redis.Cmder) error {
			cmds[1].SetErr(redis.Nil)
			return redis.Nil
		}))
		cmds := []redis.Cmder{get("a"), get("b")}
		err := client.Send(t.Context(), cmds...)
		if got, want := []error{err, cmds[0].Err(), cmds[1].Err()}, []error{nil, nil, redis.Nil}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestCanceledCallerIsToldWhetherItsCommandWasSent(t *testing.T) {
	const slowAfter = 20 * time.Millisecond // how long the first call delays the second
	for name, c := range map[string]struct {
		deadline time.Duration
		wantSent bool
	}{
		"its batch is still waiting": {slowAfter / 2, false},
		"its batch is in flight":     {slowAfter * 2, true},
	} {
		inBubble(t, name, func(t *testing.T) {
			client := wrap(t, stubbed(t, slow(time.Hour)))
			client.Go(func() {
				_, err := client.SendBatched(context.Background(), "a", get("a"))
				if !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("the other caller: got %v, want a timeout", err)
				}
			})
			synctest.Wait()
			pending, err := client.SendBatched(within(t, c.deadline), "b", get("b"))
			if !neterr.IsContext(err) || neterr.IsNotSent(err) == c.wantSent || (pending != nil) != c.wantSent {
				t.Errorf("got %v, %#v, want a missed deadline with sent = %v", pending, err, c.wantSent)
			}
		})
	}
}

func TestCommandsShareAPipelineOnlyWithThoseForTheSameMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		masters := map[string]*redis.Client{"a": stubbed(t, nil), "b": stubbed(t, nil)}
		masters["b"].Options().Addr = "127.0.0.1:2"
		trips := make(chan string, 6)
		record := func(_ context.Context, cmds []redis.Cmder) error {
			var names string
			for _, cmd := range cmds {
				names += cmd.Args()[1].(string)
			}
			trips <- names
			time.Sleep(time.Millisecond)
			return nil
		}
		client := wrap(t, fakeCluster{stubbed(t, record), func(name string) (*redis.Client, error) {
			if master := masters[name[:1]]; master != nil {
				return master, nil
			}
			return nil, io.EOF
		}})
		for _, name := range []string{"a0", "b0", "x0", "a1", "b1", "x1", "a2", "b2", "y1"} {
			client.Go(func() {
				if _, err := client.SendBatched(context.Background(), name, get(name)); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		got := []string{<-trips, <-trips, <-trips, <-trips, <-trips, <-trips}
		slices.Sort(got)
		if want := []string{"a0", "a1a2", "b0", "b1b2", "x0", "x1y1"}; !slices.Equal(got, want) {
			t.Errorf("got the pipelines %q, want %q", got, want)
		}
	})
}
