package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// Stats holds the combined counts of all consumers.
type Stats struct {
	Since     time.Time  `json:"since"`
	Total     Counts     `json:"total"`
	Topics    []Topic    `json:"topics"`    // by application and name
	Consumers []Consumer `json:"consumers"` // the running ones, sorted by name
	Coverage  Coverage   `json:"coverage"`  // counts are lost together with records
	Shadow    bool       `json:"shadow"`    // consumers last handled some topic in shadow mode
	WithJava  bool       `json:"with_java"` // Java consumers may share the store; they report nothing

	// Gauges combines all consumers' gauges. Ratios, seconds and shared counts use the maximum; the rest are summed.
	Gauges map[string]float64 `json:"gauges"`

	Minutes [60]Minute `json:"-"` // the last hour; the final minute is still in progress
}

// Topic holds the counts for one topic in one application.
type Topic struct {
	Application string `json:"application"`
	Name        string `json:"name"`
	Total       Counts `json:"total"`
	LastMinute  Counts `json:"last_minute"`
}

// Consumer describes one consumer process.
type Consumer struct {
	Application string             `json:"application"`
	Process     string             `json:"process"` // host name and process id
	Gauges      map[string]float64 `json:"gauges"`
}

// Minute holds the counts for one minute, except for Skipped.
type Minute struct {
	Start time.Time
	Counts
}

// Counts holds the number of deliveries by outcome.
type Counts struct {
	Ran       int64 `json:"ran"`
	Skipped   int64 `json:"skipped"`
	Deferred  int64 `json:"deferred"`
	Failed    int64 `json:"failed"`
	Dead      int64 `json:"dead"`
	Prevented int64 `json:"duplicates_prevented"` // the duplicates that would have run without this library
	Shadow    int64 `json:"shadow,omitempty"`     // deliveries in shadow mode, where prevented duplicates do run
}

func (c *Counts) add(more status.Counts) { *c = Counts(more.Plus(status.Counts(*c))) }

// Stats sums the consumers' counts since the given time, rounded down to the hour and limited to the last 24 hours.
func (a *Admin) Stats(ctx context.Context, since time.Time) (Stats, error) {
	all, err := a.reader.reports(ctx, since)
	if err != nil {
		return Stats{}, err
	}
	nodes, err := a.reader.processes(ctx)
	if err != nil {
		return Stats{}, err
	}
	coverage, err := a.Coverage(ctx, "", "")
	if err != nil {
		return Stats{}, err
	}
	if oldest := time.Now().Add(-status.MaxReportAge); since.Before(oldest) {
		since = oldest
	}
	s := Stats{
		Since: since.Truncate(time.Hour), Gauges: map[string]float64{}, Coverage: coverage, WithJava: a.reader.withJava,
	}
	for _, shadow := range shadowTopics(nodes) {
		s.Shadow = s.Shadow || shadow
	}
	now := time.Now().Truncate(time.Minute)
	for i := range s.Minutes {
		s.Minutes[i].Start = now.Add(time.Duration(i+1-len(s.Minutes)) * time.Minute)
	}
	for i := range all {
		s.count(&all[i])
	}
	latest := status.LatestReports(all)
	for node, p := range nodes {
		if p.Alive() {
			s.gauge(p, cmp.Or(latest[node], &status.Report{}))
		}
	}
	slices.SortFunc(s.Consumers, func(a, b Consumer) int { return cmp.Compare(a.Process, b.Process) })
	return s, nil
}

func (s *Stats) count(r *status.Report) {
	first := int(r.Hour.Sub(s.Minutes[0].Start) / time.Minute)
	for i, n := range r.Minutes {
		if at := first + i; at >= 0 && at < len(s.Minutes) {
			s.Minutes[at].add(status.Counts{Ran: n[0], Prevented: n[1], Deferred: n[2], Failed: n[3], Dead: n[4]})
		}
	}
	if r.Hour.Before(s.Since) {
		return
	}
	for name, c := range r.Topics {
		t := s.topic(r.Application, name)
		s.Total.add(c)
		t.Total.add(c)
	}
}

func (s *Stats) gauge(p *status.Process, r *status.Report) {
	s.Consumers = append(s.Consumers, Consumer{printable.Line(p.Application), p.Process, r.Gauges})
	for name, c := range r.LastMinute {
		t := s.topic(r.Application, name)
		t.LastMinute.add(c)
	}
	for name, v := range r.Gauges {
		shared := strings.HasPrefix(name, "filter_") || name == "open_dead_letters"
		if shared || strings.HasSuffix(name, "_ratio") || strings.HasSuffix(name, "_seconds") {
			s.Gauges[name] = max(s.Gauges[name], v)
		} else {
			s.Gauges[name] += v
		}
	}
}

// topic returns the counts of a topic, and adds the topic to the sorted list if it is new.
func (s *Stats) topic(application, name string) *Topic {
	t := Topic{Application: printable.Line(application), Name: printable.Line(name)}
	at, found := slices.BinarySearchFunc(s.Topics, t, func(a, b Topic) int {
		return cmp.Or(cmp.Compare(a.Application, b.Application), cmp.Compare(a.Name, b.Name))
	})
	if !found {
		s.Topics = slices.Insert(s.Topics, at, t)
	}
	return &s.Topics[at]
}
