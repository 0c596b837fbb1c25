package status

import (
	"context"
	"maps"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Coverage describes since when a store has held all of an application's records. ops.Coverage documents its fields.
type Coverage struct {
	Since time.Time
	Loss  time.Time
}

// The coverageGroup of an application has one entry of each kind.
const (
	coverageGroup groupKind = "coverage"

	kindSince   = "since"
	kindLoss    = "loss"
	kindServers = "servers"
)

// coverageEntry is the text of an entry in coverageGroup.
type coverageEntry struct {
	Application string            `json:"application"`
	Kind        string            `json:"kind"`
	Time        time.Time         `json:"time,omitzero"`
	Servers     map[string]string `json:"servers,omitempty"` // see Writer.SaveCoverage
}

func (e coverageEntry) metadata(retention time.Duration) store.Metadata {
	return store.Metadata{Group: coverageGroup.of(e.Application), Name: e.Kind, Text: encodeJSON(e), Retention: retention}
}

// ReadCoverage returns the coverage of an application. For "" it returns the latest times of all applications.
func ReadCoverage(ctx context.Context, s store.Monitor, application string) (Coverage, error) {
	byKind, err := readCoverage(ctx, s, application)
	return Coverage{Since: byKind[kindSince].Time, Loss: byKind[kindLoss].Time}, err
}

func readCoverage(ctx context.Context, s store.Monitor, application string) (map[string]coverageEntry, error) {
	entries, err := decodeKind[coverageEntry](ctx, s, coverageGroup, application)
	byKind := map[string]coverageEntry{}
	for _, entry := range entries {
		e := entry.value
		if !e.Time.Before(byKind[e.Kind].Time) {
			byKind[e.Kind] = e
		}
	}
	return byKind, err
}

// refreshEvery is how often a running process rewrites its coverage, scopes and settings so that they do not expire.
const refreshEvery = time.Hour

// lossDrift is how far slow processes may disagree about the time of the same loss.
const lossDrift = 10 * time.Second

// savedCoverage is what a writer knew when it last saved the coverage.
type savedCoverage struct {
	at      time.Time // zero before the first time
	loss    time.Time
	servers map[string]string
}

// SaveCoverage keeps the application's [Coverage] up to date. Call it after each heartbeat, with the time of the latest
// loss, if any, and the server process ID for each part of the store. It calls the store only the first
// time, after a loss or a change of servers, and once an hour. Like [SaveHistory], it bypasses the queue.
//
// The first call also records a loss if a server was restarted or replaced while no consumer was running.
func (w *Writer) SaveCoverage(ctx context.Context, loss time.Time, servers map[string]string) error {
	w.mu.Lock()
	before := w.coverage
	w.mu.Unlock()
	now := time.Now()
	if now.Sub(before.at) < refreshEvery && !isLaterLoss(loss, before.loss) && maps.Equal(servers, before.servers) {
		return nil
	}
	application := w.Application()
	saved, err := readCoverage(ctx, w.store, application)
	if err != nil {
		return err
	}
	if before.at.IsZero() && anyReplaced(saved[kindServers].Servers, servers) {
		loss = now
	}
	var entries []store.Metadata
	left := settings.SuspectedLossRetention - now.Sub(loss)
	if left > time.Second && isLaterLoss(loss, saved[kindLoss].Time) {
		entries = append(entries, coverageEntry{Application: application, Kind: kindLoss, Time: loss}.metadata(left))
	}
	since, found := saved[kindSince]
	if !found {
		since = coverageEntry{Application: application, Kind: kindSince, Time: now}
	}
	// A Since that is not before Loss shows that the store was emptied. That must remain so if a slow response from the
	// store made the same loss seem later.
	if known := saved[kindLoss].Time; !since.Time.Before(known) && loss.After(since.Time) && loss.Sub(known) < lossDrift {
		since.Time = loss
	}
	entries = append(entries, since.metadata(settings.SuspectedLossRetention))
	list := coverageEntry{Application: application, Kind: kindServers, Servers: servers}
	if n := list.metadata(settings.SuspectedLossRetention); len(n.Text) <= settings.MaxMetadata { // about 300 servers
		entries = append(entries, n)
	}
	if err := w.store.PutMetadata(ctx, entries); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.coverage = savedCoverage{at: now, loss: loss, servers: servers}
	if !before.at.IsZero() {
		w.queueScopes()
		w.queueSettings()
	}
	return nil
}

// isLaterLoss reports whether loss is later than known. The time of one loss varies a little, because each
// heartbeat computes it again.
func isLaterLoss(loss, known time.Time) bool { return loss.Sub(known) > 50*time.Millisecond }

func anyReplaced(before, now map[string]string) bool {
	for part, id := range now {
		if was, known := before[part]; known && was != id {
			return true
		}
	}
	return false
}
