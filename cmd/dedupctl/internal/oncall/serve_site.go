package oncall

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/background"
)

// settingsInterval is how often the web UI checks whether the consumers' settings have changed.
const settingsInterval = 5 * time.Second

// site is the web UI of "dedupctl serve". The UI outlives deploys, so the site replaces its handler whenever the
// consumers' settings change. It is safe for concurrent use.
type site struct {
	options  console.Options
	changes  background.Runner // shared by all generations, so that results stay reachable
	retiring sync.WaitGroup    // the generations that wait for their last requests and changes

	refreshing sync.Mutex // is held while the settings are compared
	mu         sync.Mutex // guards current
	current    *generation
}

// generation is the page's handler for one state of the consumers' settings.
type generation struct {
	op       *operator // has the connections of the handler
	handler  http.Handler
	requests sync.WaitGroup
	replaced context.Context
	replace  context.CancelFunc
}

// newSite returns a site with the flags and the configuration of op. It opens its own connections.
func newSite(ctx context.Context, op *operator, o console.Options) (_ *site, err error) {
	s := &site{options: o}
	s.current, err = s.newGeneration(ctx, op)
	return s, err
}

func (s *site) newGeneration(ctx context.Context, from *operator) (*generation, error) {
	renewed, err := from.session.Renew(ctx, s.options.Authorize != nil)
	if err != nil {
		return nil, err
	}
	op := &operator{Tool: from.Tool, operatorFlags: from.operatorFlags, session: renewed}
	a, err := op.admin(ctx)
	if err != nil {
		_ = op.close() // Nothing was written.
		return nil, err
	}
	g := &generation{op: op, handler: console.New((*admin.Admin)(a), s.options)}
	g.replaced, g.replace = context.WithCancel(context.Background())
	return g, nil
}

// ServeHTTP passes a request to the current handler. Before a change, it checks that the settings are still current.
func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !reads {
		err := s.refresh(r.Context(), true)
		r = r.WithContext(background.WithRejection(r.Context(), err))
	}
	s.mu.Lock()
	g := s.current
	g.requests.Add(1)
	s.mu.Unlock()
	defer g.requests.Done()
	ctx, cancel := context.WithCancel(background.NewContext(r.Context(), &s.changes))
	defer cancel()
	if r.Header.Get("Accept") == "text/event-stream" { // The browser then connects again, to the new handler.
		defer context.AfterFunc(g.replaced, cancel)()
	}
	g.handler.ServeHTTP(w, r.WithContext(ctx))
}

// follow keeps the handler up to date until ctx is done.
func (s *site) follow(ctx context.Context) {
	for sleep.For(ctx, settingsInterval) {
		_ = s.refresh(ctx, false) // The page itself shows a store that is down.
	}
}

// refresh replaces the handler if the consumers' settings or their shards have changed.
func (s *site) refresh(ctx context.Context, beforeChange bool) error {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	old := s.current // Only a holder of refreshing changes it.
	if outdated, err := old.op.session.IsOutdated(ctx, beforeChange); !outdated {
		return err
	}
	next, err := s.newGeneration(ctx, old.op)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.current = next
	s.mu.Unlock()
	s.retiring.Go(func() { s.retire(old) })
	return nil
}

// retire closes the connections of a generation after its last request and its last change.
func (s *site) retire(g *generation) {
	g.replace()
	g.requests.Wait()
	s.changes.Wait()
	_ = g.op.close() // All changes have completed.
}

// lastRefresh is long enough for an open page to fetch the result of a change.
const lastRefresh = 2 * time.Second

// finishChanges rejects new changes, waits for the running ones, and prints their results.
func (s *site) finishChanges(stderr io.Writer) {
	running := s.changes.Close()
	if len(running) == 0 {
		return
	}
	fmt.Fprintln(stderr, "dedupctl: waiting for these changes; a second signal interrupts them:")
	for _, change := range running {
		fmt.Fprintln(stderr, " ", change)
	}
	s.changes.Wait()
	for _, change := range running {
		fmt.Fprintln(stderr, "dedupctl: finished", change)
	}
	time.Sleep(lastRefresh)
}

// close closes all connections. Call it after the server has stopped.
func (s *site) close() {
	s.retire(s.current)
	s.retiring.Wait()
}
