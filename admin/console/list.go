package console

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Limits of a list of keys.
const (
	maxShown   = 200              // rows on a page, and therefore keys in a selection
	maxCounted = 100_000          // keys that are read to sort and count them
	maxReading = 45 * time.Second // less than readTimeout, so that a part of a huge store can still be shown
	maxLists   = 32               // different queries that are cached
)

// byUrgency is the default sort order of the statuses. Those that need an operator's attention come first.
var byUrgency = []ops.Status{ops.Dead, ops.Corrupt, ops.Retrying, ops.Running, ops.Dismissed, ops.Done}

// listQuery specifies which keys a list contains, and in which order.
type listQuery struct {
	ops.Selection
	filter errorFilter // Selection.Error has its text
	sort   string      // "oldest" or "newest"; anything else sorts by urgency
	start  int         // the first row of the page
}

// compare orders two rows. The default order does not use the age, so that rows keep their positions between updates.
func (q listQuery) compare(a, b ops.Entry) int {
	first := slices.Index(byUrgency, a.Status) - slices.Index(byUrgency, b.Status)
	switch q.sort {
	case "oldest":
		first = since(a).Compare(since(b))
	case "newest":
		first = since(b).Compare(since(a))
	}
	return cmp.Or(first, cmp.Compare(a.Key.Application, b.Key.Application), cmp.Compare(a.Key.Topic, b.Key.Topic),
		cmp.Compare(a.Key.ID, b.Key.ID), cmp.Compare(a.Key.Tag, b.Key.Tag), cmp.Compare(letterName(a), letterName(b)))
}

// letterName returns the name of the open dead letter that a row stands for, or "" if the row stands for its key.
func letterName(e ops.Entry) string {
	if e.Status != ops.Dead || e.Message == nil {
		return ""
	}
	return e.Message.Name
}

// rows yields the entries that match q, some of them twice. As in "dedupctl ls", the dead ones are the open dead
// letters. They come first, so that a list that is cut short has them.
func (q listQuery) rows(ctx context.Context, a *ops.Admin, d ops.DeadLetters) iter.Seq2[ops.Entry, error] {
	matches := func(e ops.Entry) bool {
		ofTopic := cmp.Or(q.Topic, e.Key.Topic) == e.Key.Topic
		return ofTopic && cmp.Or(q.Status, e.Status) == e.Status && q.filter.matches(e)
	}
	scanned := ops.Selection{Status: q.Status, Topic: q.Topic}
	if q.Status == ops.Dismissed { // The store has no such status.
		scanned.Status = ""
	}
	return func(yield func(ops.Entry, error) bool) {
		hasLetter := map[store.Key]bool{}
		for _, e := range d.Open {
			hasLetter[e.Key.Bounded()] = true
			if matches(e) && !yield(e, nil) {
				return
			}
		}
		for e, err := range a.ListWith(ctx, scanned, d) {
			e.Status = e.ShownStatus()
			dateByDismissal(&e)
			if e.Status == ops.Dead && hasLetter[e.Key.Bounded()] {
				continue
			}
			if (err != nil || matches(e)) && !yield(e, err) {
				return
			}
		}
	}
}

// since returns the time by which e is sorted: e.Since or, for a running key whose start time is unknown, the time when
// its lease was last renewed.
func since(e ops.Entry) time.Time {
	if e.Since.IsZero() && e.Status == ops.Running {
		return e.LeaseEnds.Add(-e.Record.Lease)
	}
	return e.Since
}

// list is the result of a listQuery. Visitors share it, so it must not be changed.
type list struct {
	ReadAt  time.Time
	Entries []ops.Entry // one page
	Pager   pager
	Counts  map[ops.Status]int
	Total   int
	Partial bool // reading stopped at a limit: Entries and Counts cover only a part of the store

	OmitsDone bool  // the store keeps compact records
	Unseen    error // why dead letters may be missing
	Unlisted  error // why retrying keys may be missing
}

// readList counts the keys that match q and keeps those of its page.
func readList(ctx context.Context, a *ops.Admin, q listQuery, letters reading[ops.DeadLetters]) (list, error) {
	l := list{ReadAt: letters.at, Counts: map[ops.Status]int{}, Unseen: letters.value.Unseen}
	seen := map[string]bool{}
	var first []ops.Entry
	l.OmitsDone = a.OmitsDone(ctx, q.Selection)
	reading, cancel := context.WithTimeout(ctx, maxReading)
	defer cancel()
	for e, err := range q.rows(reading, a, letters.value) {
		if errors.Is(err, catalog.RecordlessUnlisted) {
			l.Unlisted = catalog.RecordlessUnlisted
			break
		}
		if err != nil && (reading.Err() == nil || ctx.Err() != nil) {
			return list{}, err
		}
		if err != nil || len(seen) == maxCounted {
			l.Partial = true
			break
		}
		name := e.Key.String() + " " + letterName(e)
		if seen[name] {
			continue
		}
		seen[name] = true
		l.Counts[e.Status]++
		first = append(first, e)
		if needed := q.start + maxShown; len(first) == 2*needed { // Sorting now and then bounds the memory.
			slices.SortFunc(first, q.compare)
			first = first[:needed]
		}
	}
	slices.SortFunc(first, q.compare)
	l.Total = len(seen)
	l.Pager = newPager(q.start, l.Total)
	l.Entries = slices.Clone(first[l.Pager.Start:l.Pager.End])
	return l, nil
}

// listCaches has a cache for each recent query.
type listCaches struct {
	mu      sync.Mutex // guards byQuery
	byQuery map[listQuery]*cache[list]
}

func (l *listCaches) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byQuery = nil
}

func (c *console) listCache(q listQuery) *cache[list] {
	c.lists.mu.Lock()
	defer c.lists.mu.Unlock()
	if cached := c.lists.byQuery[q]; cached != nil {
		return cached
	}
	if c.lists.byQuery == nil || len(c.lists.byQuery) == maxLists {
		c.lists.byQuery = map[listQuery]*cache[list]{}
	}
	var cached *cache[list]
	cached = newCache(func(ctx context.Context) (l list, err error) {
		start := time.Now()
		letters, err := c.deadLettersFor(ctx, q)
		cached.waited = time.Since(start)
		if err != nil {
			return list{}, err
		}
		err = c.inTurn(ctx, func(ctx context.Context) error {
			l, err = readList(ctx, c.admin, q, letters)
			return err
		})
		return l, err
	})
	cached.maxAge = cacheFactor * maxReading // A list scans the whole store.
	c.lists.byQuery[q] = cached
	return cached
}

// deadLettersFor returns the dead letters that the other pages show, unless they cannot affect the list. It does not
// wait for a slow broker.
func (c *console) deadLettersFor(ctx context.Context, q listQuery) (reading[ops.DeadLetters], error) {
	none := reading[ops.DeadLetters]{at: time.Now()}
	if q.Status == ops.Running || q.Status == ops.Done {
		return none, nil
	}
	recent, err := c.letters.getOrLatest(ctx)
	if recent == nil {
		none.value.Unseen = catalog.StillReading
		return none, err
	}
	return *recent, err
}

// tab is a link to the keys in one status, with their number.
type tab struct {
	Status  ops.Status // "" for all
	Counted bool       // false until the list of all statuses has been read
	Count   int
	Partial bool // there may be more than Count
	Current bool
}

func (c *console) keys(v *view) error { return c.fillList(v.request.Context(), v) }

// listQuery returns the query that the form asks for.
func (v *view) listQuery() listQuery {
	status := ops.Status(v.Form.Get("status"))
	filter := v.errorFilter()
	selection := ops.Selection{Status: status, Topic: v.Form.Get("topic"), Error: filter.text}
	return listQuery{Selection: selection, filter: filter, sort: v.Form.Get("sort"), start: v.start()}
}

// allStatuses returns the cache for the view's query without its status filter. That list has the counts of all tabs.
func (c *console) allStatuses(v *view) *cache[list] {
	q := v.listQuery()
	q.Status = ""
	q.start = 0
	return c.listCache(q)
}

// fillList fills the view with the list that its form asks for. The other tabs have counts only if the list of all
// statuses is cached, because reading it can take much longer.
func (c *console) fillList(ctx context.Context, v *view) (err error) {
	q := v.listQuery()
	if v.List, err = c.listCache(q).get(ctx); err != nil {
		return err
	}
	all := &v.List
	if q.Status != "" {
		all = nil
		if cached := c.allStatuses(v).latest.Load(); cached != nil {
			all = &cached.value
		}
	}
	v.readAt = v.List.ReadAt
	v.Entries = v.List.Entries
	v.Pager = v.List.Pager
	v.Tabs = nil
	for _, s := range append([]ops.Status{""}, byUrgency...) {
		t := tab{Status: s, Current: s == q.Status}
		from := all
		if t.Current {
			from = &v.List
		}
		if from != nil {
			t.Counted = true
			t.Count = from.Counts[s]
			t.Partial = from.Partial || (from.Unlisted != nil && cmp.Or(s, ops.Retrying) == ops.Retrying)
		}
		if from != nil && s == "" {
			t.Count = from.Total
		}
		if s != ops.Dismissed || t.Current || t.Count > 0 {
			v.Tabs = append(v.Tabs, t)
		}
	}
	return nil
}

// RowActions returns the actions that the visitor may apply to a listed key during these pauses.
func (v *view) RowActions(e ops.Entry, pauses ops.Pauses) []ops.Action {
	isPaused := pauses.Holding(e.Key) != nil
	return slices.DeleteFunc(v.BulkActions(e.Status), func(a ops.Action) bool { return isPaused && a == ops.Replay })
}

// ListOffers returns the actions that the visitor may apply to at least one key on the page during these pauses.
func (v *view) ListOffers(pauses ops.Pauses) (o offers) {
	var pause catalog.Text
	for _, e := range v.Entries {
		if slices.Contains(v.BulkActions(e.Status), ops.Replay) {
			pause = cmp.Or(pause, pauses.Holding(e.Key))
		}
		for _, action := range v.RowActions(e, pauses) {
			if !slices.Contains(o.Actions, action) {
				o.Actions = append(o.Actions, action)
			}
		}
	}
	slices.SortFunc(o.Actions, func(a, b ops.Action) int { return cmp.Compare(b, a) }) // Replay comes before MarkDone.
	if pause != nil && !slices.Contains(o.Actions, ops.Replay) {
		o.WhyNoReplay = catalog.ResumeFirst.With(pause)
	}
	return o
}
