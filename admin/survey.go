package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/sizing"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Survey has the keys that are not done.
type Survey struct {
	Began    time.Time `json:"began"` // a survey of a million records in Redis takes half a minute
	Running  Group     `json:"running"`
	Retrying Group     `json:"retrying"`
	Dead     []Group   `json:"dead"` // by the class of their error, the largest first; the first 100 classes
}

// Group is a number of keys with the same status and, if they are dead, the same class of error.
type Group struct {
	Error  string  `json:"error,omitempty"` // of dead keys
	Count  int     `json:"count"`
	Oldest []Entry `json:"oldest"` // up to ten, the oldest first
}

const (
	maxGroups = 100
	maxOldest = 10
)

// Survey lists the store three times. It leaves out running and retrying keys that are younger than
// olderThan, unless their claim is held by a consumer that is gone. A topic of "" means all.
func (a *Admin) Survey(ctx context.Context, topic string, olderThan time.Duration) (Survey, error) {
	s := Survey{Began: report.Local(time.Now()), Dead: []Group{}}
	err := a.reader.scan(ctx, Selection{Topic: topic}, func(e Entry) bool {
		switch {
		case e.Status == Dead:
			s.addDead(e)
		case e.Status == Running && (e.Age >= olderThan || e.OwnerGone):
			s.Running.add(e)
		case e.Status == Retrying && e.Age >= olderThan:
			s.Retrying.add(e)
		}
		return true
	}, store.StatusRunning, store.StatusRetrying, store.StatusDead)
	if err != nil {
		return Survey{}, err
	}
	slices.SortFunc(s.Dead, func(a, b Group) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.Error, b.Error)) })
	return s, nil
}

func (s *Survey) addDead(e Entry) {
	i := slices.IndexFunc(s.Dead, func(g Group) bool { return g.Error == e.Error })
	switch {
	case i >= 0:
		s.Dead[i].add(e)
	case len(s.Dead) < maxGroups:
		s.Dead = append(s.Dead, Group{Error: e.Error, Count: 1, Oldest: []Entry{e}})
	}
}

func (g *Group) add(e Entry) {
	g.Count++
	at, _ := slices.BinarySearchFunc(g.Oldest, e, func(a, b Entry) int { return cmp.Compare(b.Age, a.Age) })
	g.Oldest = slices.Insert(g.Oldest, at, e)[:min(g.Count, maxOldest)]
}

// Census counts the records of a store.
type Census struct {
	Records map[Status]int `json:"records"`

	// Estimates of the storage used: memory in Redis, or disk space in MySQL with random keys. SQLite is similar.
	MemoryBytes int64 `json:"redis_bytes"`
	DiskBytes   int64 `json:"sql_bytes"`
}

// Census lists all records. It calls progress, if that is not nil, with the number so far.
func (a *Admin) Census(ctx context.Context, progress func(int)) (Census, error) {
	c := Census{Records: map[Status]int{}}
	n := 0
	err := a.reader.walk(ctx, Selection{}, func(e Entry) bool {
		r := sizing.Record{Key: e.Key}
		c.Records[e.Status]++
		c.MemoryBytes += int64(r.Redis()[0].Bytes)
		c.DiskBytes += int64(r.MySQL(false)[0].Bytes)
		n++
		if progress != nil {
			progress(n)
		}
		return true
	})
	return c, err
}
