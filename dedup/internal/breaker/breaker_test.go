package breaker_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/breaker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
)

// queueUp lets n callers wait in order. Each sends its number when it gets its turn.
func queueUp(t *testing.T, b *breaker.Breaker, n int) <-chan int {
	turns := make(chan int, n)
	b.Enter(n)
	for i := range n {
		go func() {
			if b.Await(t.Context(), time.Hour) == nil {
				turns <- i
			}
		}()
		synctest.Wait()
	}
	return turns
}

func TestWhileTheStoreIsDownCallersRetryOneAtATimeInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := breaker.New(nil)
		turns := queueUp(t, b, 5)
		for want := range 5 {
			start := time.Now()
			got := <-turns
			if took := time.Since(start); got != want || took < breaker.MaxDelay/2 || took > breaker.MaxDelay {
				t.Errorf("got caller %d after %v, want caller %d after one delay", got, took, want)
			}
			time.Sleep(time.Minute)
			if len(turns) > 0 || !b.IsOpen() {
				t.Fatalf("got %d more turns and open %v, want none and true", len(turns), b.IsOpen())
			}
			b.Report(false)
		}
		if b.Leave(4) || !b.Leave(1) || b.IsOpen() || b.Waiting() != 0 {
			t.Error("want the breaker to close when the last caller leaves")
		}
	})
}

func TestRetryConcurrencyDoublesOnSuccessHalvesOnFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := breaker.New(nil)
		turns := queueUp(t, b, 200)
		time.Sleep(breaker.MaxDelay)
		var inFlight []int
		for _, responded := range []bool{true, true, true, true, true, true, true, false} {
			<-turns
			b.Report(responded)
			synctest.Wait()
			inFlight = append(inFlight, len(turns))
		}
		if want := []int{2, 4, 8, 16, 32, 64, 64, 63}; !slices.Equal(inFlight, want) || b.IsOpen() {
			t.Errorf("got %v turns in flight and open %v, want %v and false", inFlight, b.IsOpen(), want)
		}
	})
}

func TestCanceledWaitReleasesItsSlot(t *testing.T) {
	for _, want := range []error{breaker.ErrTimeout, context.Canceled, protocol.ErrDraining} {
		synctest.Test(t, func(t *testing.T) {
			draining := make(chan struct{})
			b := breaker.New(draining)
			b.Enter(2)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			switch want {
			case context.Canceled:
				cancel()
			case protocol.ErrDraining:
				close(draining)
			}
			if err := b.Await(ctx, time.Millisecond); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			if err := b.Await(t.Context(), time.Second); err != nil && want != protocol.ErrDraining {
				t.Errorf("the next caller after %v: got %v, want its turn", want, err)
			}
		})
	}
}
