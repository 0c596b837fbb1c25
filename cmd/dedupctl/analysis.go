package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/duplicates"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/sizing"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// analysis is one run of "dedupctl analyze". Its exported fields are the result.
type analysis struct {
	Topic    string    `json:"topic"`
	From     time.Time `json:"from"` // later than --since if the topic has no older message
	To       time.Time `json:"to"`
	Complete bool      `json:"complete"`
	Note     string    `json:"note"`

	Messages           int64 `json:"messages"`
	WithoutKey         int64 `json:"without_key"`
	WithoutFingerprint int64 `json:"without_fingerprint"`
	duplicates.Counts
	Examples []duplicateExample `json:"examples,omitempty"`

	LongestDelay  float64    `json:"longest_delay_seconds"`
	Retention     float64    `json:"retention_seconds,omitempty"`
	KeysPerSecond float64    `json:"keys_per_second,omitempty"`
	Storage       []estimate `json:"storage,omitempty"`

	broker             inspect.Broker
	flags              *analyzeFlags
	ranges             []inspect.Range
	unseen             error // why the counts may be too low
	keyBytes, tagBytes int64 // of all messages with a key
	record             sizing.Record
}

// duplicateExample lets a person check a duplicate with the broker's own tools.
type duplicateExample struct {
	Key       string  `json:"key"`
	First     string  `json:"first"` // queue@offset
	Duplicate string  `json:"duplicate"`
	Delay     float64 `json:"delay_seconds"`
	Conflict  bool    `json:"conflict"`
}

const analysisNote = "This counts messages that were sent more than once. It cannot see redeliveries after a crash, " +
	"a rebalance, a retry or an offset reset, nor duplicates of messages from before this period."

func newAnalysis(b inspect.Broker, fl *analyzeFlags) *analysis {
	now := time.Now()
	return &analysis{Topic: fl.topic.Name, From: now, To: now, Note: analysisNote, broker: b, flags: fl}
}

// run fills in the result. It notes the errors of the broker in a.unseen, and returns those that leave no result.
func (a *analysis) run(ctx context.Context, bar *progress) error {
	defer bar.clear()
	total := a.findRanges(ctx)
	counter, err := duplicates.NewCounter(total)
	if err == nil {
		defer counter.Close()
		err = a.read(ctx, counter, func() { bar.show(int(a.Messages), int(total)) })
	}
	if err == nil {
		a.Counts, err = counter.Count(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("set TMPDIR to a writable directory with more space: %w", err)
	}
	if a.unseen == nil && a.Messages < total && a.ranges[0].Queue.Compacted {
		a.unseen = errors.New("compaction may have removed duplicates: if the topic is not compacted, grant DescribeConfigs")
	}
	a.Complete = a.unseen == nil
	for _, p := range slices.Concat(a.Latest, a.LatestConflicts) {
		if e := a.example(ctx, p); !slices.Contains(a.Examples, e) {
			a.Examples = append(a.Examples, e)
		}
	}
	return a.suggest()
}

// findRanges finds the offsets to read in each queue, and returns their number.
func (a *analysis) findRanges(ctx context.Context) (total int64) {
	since := a.flags.since
	queues, errQueues := a.broker.Queues(ctx, a.Topic)
	var errOffset, errDeleted error
	for _, q := range queues {
		from, err := a.broker.OffsetAt(ctx, q, since)
		switch {
		case err != nil:
			errOffset = err
			continue
		case from > q.Oldest:
			a.From = since
		}
		a.ranges = append(a.ranges, inspect.Range{Queue: q, From: from, To: q.End, Optional: true})
		total += q.End - from
	}
	if slices.ContainsFunc(a.ranges, func(r inspect.Range) bool { return r.MayBeTrimmed(a.ranges) }) {
		errDeleted = errors.New("the broker has deleted messages that may belong to this period: try a shorter --since")
	}
	a.unseen = errors.Join(errQueues, errOffset, errDeleted)
	return total
}

// read adds the messages that have a key to the counter, and returns the counter's error.
func (a *analysis) read(ctx context.Context, counter *duplicates.Counter, showProgress func()) (err error) {
	index := map[string]int{}
	for i, r := range a.ranges {
		index[r.Queue.Name] = i
	}
	since := a.flags.since
	empty := dedup.FingerprintOf("")
	limit := sleep.Limiter{PerSecond: a.flags.rate}
	errRead := a.broker.Read(ctx, a.ranges, func(m inspect.Message) bool {
		a.Messages++
		showProgress()
		if m.Stored.Before(a.From) && m.Stored.After(since) {
			a.From = m.Stored
		}
		if m.Key.ID == "" || m.Fallback {
			a.WithoutKey++
			return limit.Wait(ctx)
		}
		if m.Err != nil || m.Fingerprint == empty {
			a.WithoutFingerprint++
		}
		a.keyBytes += int64(len(m.Key.ID))
		a.tagBytes += int64(len(m.Key.Tag))
		err = counter.Add(m.Key, duplicates.Message{
			Queue: index[m.Queue], Offset: m.Offset, Stored: m.Stored.UnixMilli(), Fingerprint: m.Fingerprint,
		})
		return err == nil && limit.Wait(ctx)
	})
	a.unseen = errors.Join(a.unseen, errRead)
	return err
}

// example reads a duplicate again, because the counter has kept only a hash of its key.
func (a *analysis) example(ctx context.Context, p duplicates.Pair) duplicateExample {
	position := func(m duplicates.Message) string { return fmt.Sprintf("%s@%d", a.ranges[m.Queue].Queue.Name, m.Offset) }
	e := duplicateExample{
		First: position(p.First), Duplicate: position(p.Duplicate), Delay: p.Delay().Seconds(), Conflict: p.Conflict(),
	}
	one := inspect.Range{Queue: a.ranges[p.Duplicate.Queue].Queue, From: p.Duplicate.Offset, To: p.Duplicate.Offset + 1}
	_ = a.broker.Read(ctx, []inspect.Range{one}, func(m inspect.Message) bool { // the positions are useful without the key
		e.Key = m.Key.Bounded().ID
		return false
	})
	return e
}

// suggest sets the retention to twice the longest delay, in whole hours and at least the default, and estimates the
// storage for it.
func (a *analysis) suggest() (err error) {
	if a.Keys == 0 {
		return nil
	}
	if len(a.Latest) > 0 {
		a.LongestDelay = a.Latest[0].Delay().Seconds()
	}
	hours := min(math.Ceil(2*a.LongestDelay/time.Hour.Seconds()), store.MaxDuration.Hours())
	keyed := float64(a.Messages - a.WithoutKey)
	a.record = sizing.Record{
		Key:         sizing.ExampleKey(int(math.Round(float64(a.keyBytes) / keyed))),
		Retention:   max(time.Duration(hours)*time.Hour, settings.Retention),
		Fingerprint: a.flags.topic.Fingerprint != "",
	}
	a.record.Key.Topic = a.Topic
	a.record.Key.Tag = strings.Repeat("t", int(math.Round(float64(a.tagBytes)/keyed)))
	a.Retention = a.record.Retention.Seconds()
	records := a.Keys + a.WithoutKey // a message without a business key gets a record under its default key
	a.KeysPerSecond = float64(records) / max(a.To.Sub(a.From).Seconds(), 1)
	if a.KeysPerSecond*a.Retention <= maxRecords {
		a.Storage, err = estimates(a.record, a.KeysPerSecond, settings.CacheRetention)
	}
	return err
}

func (a *analysis) print(w io.Writer) {
	if !a.Complete {
		fmt.Fprintln(w, "Not everything could be read, so these counts may be too low.")
	}
	if a.Messages == 0 {
		fmt.Fprintf(w, "No message since %s was found in %s.\n", localtime.Format(a.flags.since), a.Topic)
		return
	}
	fmt.Fprintf(w, "%s from %s to %s\n", a.Topic, localtime.Format(a.From), localtime.Format(a.To))
	fmt.Fprintf(w, "messages:\t%d\nwithout the key:\t%d\n", a.Messages, a.WithoutKey)
	if a.Keys == 0 {
		return
	}
	fmt.Fprintf(w, "different keys:\t%d\n", a.Keys)
	fmt.Fprintf(w, "duplicates:\t%d (%.3g %%)\n", a.Duplicates, 100*float64(a.Duplicates)/float64(a.Messages))
	if a.record.Fingerprint {
		fmt.Fprintf(w, "  with another fingerprint:\t%d\nwithout the fingerprint:\t%d\n", a.Conflicts, a.WithoutFingerprint)
	}
	if a.Duplicates > 0 {
		a.printDuplicates(w)
	}
	fmt.Fprintf(w, "\n%s\n\n", a.Note)
	fmt.Fprintf(w, "suggested retention: %.0fh (twice the longest delay, and at least %.0fh for redeliveries)\n",
		a.record.Retention.Hours(), settings.Retention.Hours())
	if 2*a.LongestDelay > a.To.Sub(a.flags.since).Seconds() {
		fmt.Fprintln(w, "The longest delay is over half of the period, so longer ones are likely: try a longer --since.")
	}
	if a.Storage != nil {
		printEstimates(w, a.record, a.KeysPerSecond, a.Storage)
	}
}

func (a *analysis) printDuplicates(w io.Writer) {
	const width = 30
	fmt.Fprintln(w, "\nAFTER THE FIRST MESSAGE\tDUPLICATES\t")
	for _, b := range a.Delays {
		label := "later"
		if b.UpTo > 0 {
			label = fmt.Sprint("up to ", time.Duration(b.UpTo)*time.Second)
		}
		bar := strings.Repeat("#", int(math.Ceil(width*float64(b.Duplicates)/float64(a.Duplicates))))
		fmt.Fprintf(w, "%s\t%d\t%s\n", label, b.Duplicates, bar)
	}
	fmt.Fprintln(w, "\nEXAMPLE\tFIRST (QUEUE@OFFSET)\tDUPLICATE\tDELAY")
	for _, e := range a.Examples {
		delay := time.Duration(math.Round(1000*e.Delay)) * time.Millisecond
		fmt.Fprintf(w, "%q\t%s\t%s\t%v", e.Key, e.First, e.Duplicate, delay)
		if e.Conflict {
			fmt.Fprint(w, ", with another fingerprint")
		}
		fmt.Fprintln(w)
	}
}
