package anylistener_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// service is a listener whose log and store check belong to the test.
type service struct {
	*anylistener.Listener
	log   strings.Builder
	check func(context.Context) error
}

type serviceStore struct {
	*memstore.Store
	service *service
}

func (s serviceStore) Check(ctx context.Context) error { return s.service.check(ctx) }

// withService runs test under fake time, which also proves that no goroutine is left.
func withService(t *testing.T, test func(*testing.T, *service)) {
	synctest.Test(t, func(t *testing.T) {
		records, err := memstore.New(memstore.Options{})
		wantCause(t, err, nil)
		s := &service{check: func(context.Context) error { return nil }}
		saveDeadLetter := func(context.Context, anylistener.Message, error) error { return nil }
		s.Listener, err = anylistener.New("billing", serviceStore{records, s}, saveDeadLetter, anylistener.Options{
			Key:    key.MessageID(),
			Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
		})
		wantCause(t, err, nil)
		test(t, s)
	})
}

// work starts a message whose handler takes d, and returns a channel with Handle's result.
func (s *service) work(d time.Duration) <-chan error {
	result := make(chan error, 1)
	go func() {
		result <- s.Handle(context.Background(), anylistener.Message{Topic: "orders", ID: "1"},
			func(ctx context.Context) error {
				select {
				case <-time.After(d):
				case <-ctx.Done():
				}
				return ctx.Err()
			})
	}()
	time.Sleep(time.Second)
	return result
}

func (s *service) loggedStop() bool {
	return strings.Contains(s.log.String(), `level=ERROR msg="dedup: the listener has stopped`)
}

func wantCause(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func TestStartOutlivesItsContextAndCloseDrains(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ctx, cancel := context.WithCancel(t.Context())
		wantCause(t, s.Start(ctx, nil), nil)
		cancel()
		if s.Start(t.Context(), nil) == nil {
			t.Error("a second Start succeeded")
		}
		result := s.work(10 * time.Second)
		wantCause(t, s.Close(), nil)
		if n := s.Stats().Running; n != 0 || s.loggedStop() {
			t.Errorf("got %d running handlers and the log %q, want a clean stop", n, &s.log)
		}
		wantCause(t, <-result, nil)
		wantCause(t, s.Close(), nil)
	})
}

func TestCloseReportsADrainThatRanOutOfTime(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		wantCause(t, s.Start(t.Context(), nil), nil)
		result := s.work(time.Minute)
		wantCause(t, s.Close(), dedup.ErrDraining)
		if err := <-result; err == nil || !s.loggedStop() {
			t.Errorf("got the result %v and the log %q, want an error in both", err, &s.log)
		}
	})
}

func TestStartReturnsWhyItFailed(t *testing.T) {
	for want, interrupt := range map[string]func(*service) error{
		"no table":          func(*service) error { return errors.New("no table") },
		"deadline exceeded": func(*service) error { return nil },
		"was closed": func(s *service) error {
			go func() { _ = s.Close() }() // The test checks the result with its own call.
			return nil
		},
	} {
		withService(t, func(t *testing.T, s *service) {
			s.check = func(ctx context.Context) error {
				if err := interrupt(s); err != nil {
					return err
				}
				<-ctx.Done()
				return ctx.Err()
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := s.Start(ctx, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			wantCause(t, s.Close(), nil)
		})
	}
}

func TestFailureAfterStartIsReported(t *testing.T) {
	for _, cause := range []error{errors.New("the connection is closed"), nil} {
		withService(t, func(t *testing.T, s *service) {
			end := make(chan error)
			wantCause(t, s.Start(t.Context(), func(context.Context) error { return <-end }), nil)
			end <- cause
			time.Sleep(time.Minute)
			synctest.Wait()
			probe := httptest.NewRecorder()
			s.Probes().ServeHTTP(probe, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/readyz", nil))
			if probe.Code != http.StatusServiceUnavailable || !s.loggedStop() {
				t.Errorf("got the status %d and the log %q, want 503 and an error", probe.Code, &s.log)
			}
			wantCause(t, s.Close(), cause)
		})
	}
}

func TestCloseEndsRun(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		ended := make(chan error)
		go func() { ended <- s.Run(t.Context(), nil) }()
		result := s.work(10 * time.Second)
		wantCause(t, s.Close(), nil)
		if n := s.Stats().Running; n != 0 {
			t.Errorf("got %d running handlers, want none", n)
		}
		wantCause(t, errors.Join(<-result, <-ended), nil)
	})
}

func TestAHandlerCanCloseInAGoroutine(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		wantCause(t, s.Start(t.Context(), nil), nil)
		closed := make(chan error)
		err := s.Handle(t.Context(), anylistener.Message{Topic: "orders", ID: "1"}, func(ctx context.Context) error {
			go func() { closed <- s.Close() }()
			time.Sleep(time.Second)
			return ctx.Err()
		})
		wantCause(t, errors.Join(err, <-closed), nil)
	})
}

func TestNothingRunsAfterAnEarlyClose(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		result := s.work(0)
		wantCause(t, s.Close(), nil)
		wantCause(t, <-result, dedup.ErrDraining)
		wantCause(t, s.Run(t.Context(), nil), nil)
	})
}
