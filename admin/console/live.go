package console

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

// refresh is how often the overview and the list of keys are updated.
const refresh = 2 * time.Second

func (c *console) home(v *view) error {
	v.Stats, v.Err = c.stats.get(v.request.Context())
	return nil
}

// update is one server-sent event: the parts of the page to replace.
type update struct {
	Parts map[string]string `json:"parts"`           // HTML by the id of its element
	Chart [][]int64         `json:"chart,omitempty"` // times, ran, prevented, deferred, failed, dead

	// Offset is how many seconds the page's time zone is ahead of UTC. The chart uses it instead of the browser's zone.
	Offset int `json:"offset"`

	// The browser warns if the latest data from any source is old.
	Source string  `json:"source"`
	Age    float64 `json:"age"`    // how many seconds ago the data was read
	Failed bool    `json:"failed"` // the source's earlier data stays on the page, and so keeps aging
}

// events streams updates of the overview, or of the list of keys, until the request's context is done. The overview's
// counts and keys are sent independently, because listing keys is slow in a large store. If middleware prevents
// flushing, each part is sent once, and the browser then connects again.
func (c *console) events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // stops nginx from buffering the stream
	ctx := r.Context()
	var mu sync.Mutex // guards w
	send := func(u update) (more bool) {
		if ctx.Err() != nil { // The update would report the canceled query as a failure of the store.
			return false
		}
		text, _ := json.Marshal(u) // strings and numbers always marshal
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(w, "data: %s\n\n", text)
		return http.NewResponseController(w).Flush() == nil
	}
	var streams sync.WaitGroup
	sources := []func(context.Context, *view) update{
		c.counts, c.waiting, c.blockedQueues, c.pausedTopics, c.openKeys, c.deadLetterGroups,
	}
	switch r.Form.Get("page") {
	case "letters":
		sources = []func(context.Context, *view) update{c.listedDeadLetters}
	case "keys":
		sources = []func(context.Context, *view) update{c.listedKeys}
		if r.Form.Get("status") != "" {
			sources = append(sources, c.otherTabs)
		}
	}
	for _, next := range sources {
		v := c.view(r)
		streams.Go(func() {
			for {
				v.checker = nil
				stop := c.watchStore(v)
				u := next(v.request.Context(), v)
				stop()
				if !send(u) || !sleep.For(ctx, refresh) {
					return
				}
			}
		})
	}
	streams.Wait()
}

func (c *console) counts(ctx context.Context, v *view) update {
	v.Stats, v.Err = c.stats.get(ctx)
	v.readAt = c.stats.readAt()
	if v.Err != nil {
		return c.failure(v, "health", "state")
	}
	u := c.parts(v, "health", "today", "topics", "state", "zone")
	_, u.Offset = time.Now().Zone()
	u.Chart = make([][]int64, 6)
	for _, m := range v.Stats.Minutes[:len(v.Stats.Minutes)-1] { // a minute that has just started looks like an outage
		for i, n := range []int64{m.Start.Unix(), m.Ran, m.Prevented, m.Deferred, m.Failed, m.Dead} {
			u.Chart[i] = append(u.Chart[i], n)
		}
	}
	return u
}

func (c *console) blockedQueues(ctx context.Context, v *view) update {
	v.Blocked, v.Err = c.blocked.get(ctx)
	v.readAt = c.blocked.readAt()
	return c.parts(v, "blocked")
}

func (c *console) waiting(ctx context.Context, v *view) update {
	v.Lag, v.Err = c.lag.get(ctx)
	v.readAt = c.lag.readAt()
	silent, err := c.silent.get(ctx)
	v.Silent = silent
	if v.Err == nil {
		v.Err = err
	}
	return c.parts(v, "lag")
}

func (c *console) openKeys(ctx context.Context, v *view) update {
	v.Survey, v.Err = c.survey.get(ctx)
	v.readAt = c.survey.readAt()
	return c.parts(v, "running")
}

func (c *console) listedKeys(ctx context.Context, v *view) update {
	v.Err = c.fillList(ctx, v)
	if v.Err != nil {
		return c.failure(v, "failure")
	}
	return c.parts(v, "failure", "summary", "rows", "pause-notices")
}

// otherTabs counts the keys of all statuses, and then updates the list with those counts.
func (c *console) otherTabs(ctx context.Context, v *view) update {
	_, _ = c.allStatuses(v).get(ctx) // the list is useful without the counts
	return c.listedKeys(ctx, v)
}

// Age returns how many seconds ago the view's data was read, or 0 if the view shows an error instead.
func (v *view) Age() float64 {
	if v.Err != nil || v.readAt.IsZero() {
		return 0
	}
	return time.Since(v.readAt).Seconds()
}

// failure returns an update that shows the view's error, and leaves the other parts of its source on the page.
func (c *console) failure(v *view, names ...string) update {
	u := c.parts(v, names...)
	u.Failed = true
	return u
}

func (c *console) parts(v *view, names ...string) update {
	u := update{Parts: map[string]string{}, Source: names[0], Age: v.Age()}
	for _, name := range names {
		text, err := c.render(name, v)
		if err != nil {
			text = html.EscapeString(err.Error())
		}
		u.Parts[name] = text
	}
	return u
}
