package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// surveyor finds running and retrying keys without a scan, in the consumers' reports and in the inventory.
type surveyor struct {
	Survey
	reader    reader
	selection Selection                  // only Topic and OlderThan
	nodes     map[string]*status.Process // by node ID
	listed    map[string]bool            // the keys that are in the survey
	dead      queuedMessages
	pauses    Pauses
	failed    []Entry // all retrying messages that consumers have listed
}

// survey returns the running and retrying keys that a selection's Topic and OlderThan select.
func (rd reader) survey(
	ctx context.Context, selection Selection, dead queuedMessages, pauses Pauses,
) (Survey, error) {
	s := surveyor{reader: rd, selection: selection, listed: map[string]bool{}, dead: dead, pauses: pauses}
	s.Started = localtime.Of(time.Now())
	var err error
	if s.nodes, err = rd.processes(ctx); err != nil {
		return Survey{}, err
	}
	if len(s.nodes) == 0 {
		s.Unseen = append(s.Unseen, catalog.NoReports)
	}
	for _, node := range slices.Sorted(maps.Keys(s.nodes)) {
		if err := s.addRuns(ctx, s.nodes[node]); err != nil {
			return Survey{}, err
		}
	}
	if err := s.addRetrying(ctx); err != nil {
		return Survey{}, err
	}
	s.countErrors()
	return s.Survey, nil
}

// inTransactions returns the selected keys that consumers report as running, and that have no record.
func (rd reader) inTransactions(ctx context.Context, s Selection) ([]Entry, error) {
	if cmp.Or(s.Status, Running) != Running || s.Error != "" {
		return nil, nil
	}
	survey, err := rd.survey(ctx, Selection{Topic: s.Topic}, nil, nil)
	other := func(e Entry) bool { return e.Record.Status != 0 || !s.matches(&e) }
	return slices.DeleteFunc(survey.Running.Oldest, other), err
}

// addRuns adds the oldest runs that a process has reported, unless their records show that they have ended.
func (s *surveyor) addRuns(ctx context.Context, n *status.Process) error {
	allOld := len(n.Longest) >= status.MaxLongest
	for name, age := range n.Longest {
		young := n.Alive() && age+n.Age < s.selection.OlderThan
		allOld = allOld && !young
		k, err := store.ParseKey(name)
		if err != nil || young || !s.wants(k) {
			continue
		}
		e, err := s.entry(ctx, k)
		if err != nil {
			return err
		}
		owned := e.Record.Owner.Node() == n.Node
		switch {
		case !n.Alive() && s.dead.get(status.FailureIDOf(k, e.Record.Owner.Message())).Dead:
		case owned && e.Status == Running:
			s.add(&s.Running, e)
		case n.Alive() && e.Status == Absent: // The record of a transaction is invisible until its commit.
			e.Status = Running
			e.Owner = n.Process
			e.setSince(time.Now().Add(-age - n.Age))
			s.add(&s.Running, e)
		case n.Alive() && e.Status == Retrying && e.Age > n.Age: // The key was released, but its handler kept running.
			s.add(&s.Running, e)
		case owned && e.Status == Retrying && !n.Alive() && e.Age >= s.selection.OlderThan:
			s.add(&s.Retrying, e)
		}
	}
	unlisted := n.Running - len(n.Longest)
	switch {
	case !n.Alive() || unlisted <= 0:
	case s.selection == Selection{}:
		s.Running.Count += unlisted
	case allOld:
		s.Unseen = append(s.Unseen, catalog.RunningUnlisted.With(n.Process, unlisted))
	}
	return nil
}

// addRetrying adds the keys of the messages that wait for a retry. It reads the records of the oldest ones only.
func (s *surveyor) addRetrying(ctx context.Context) error {
	list, err := status.ReadInventory(ctx, s.reader.store, s.reader.application)
	if err != nil {
		return err
	}
	s.dead = useListedIDs(s.dead, list.Entries)
	var messages []status.Failure
	deadLetters := map[status.FailureID]bool{}
	for _, m := range list.Entries {
		switch {
		case m.State != status.Open:
		case m.Dead():
			deadLetters[m.ID()] = true
		case s.pauses.Holding(m.Key) != nil:
		case !s.dead.get(m.ID()).Dead:
			messages = append(messages, m)
		}
	}
	if list.MissingRetrying > 0 {
		s.Unseen = append(s.Unseen, catalog.RetryingUnlisted)
	}
	messages, err = s.addAlone(ctx, messages, deadLetters)
	if err != nil {
		return err
	}
	s.noteKeyless(messages)
	read := 0
	for _, m := range messages {
		if m.Key.ID == "" || !s.wants(m.Key) || max(time.Since(m.FirstFailed), 0) < s.selection.OlderThan {
			continue
		}
		e := Entry{Key: m.Key}
		if read < maxOldest {
			read++
			if e, err = s.entry(ctx, m.Key); err != nil {
				return err
			}
		}
		if e.Status != Corrupt { // The message may be in one of its attempts, or may never have claimed the key.
			e.Status = Retrying
		}
		e.Error = m.Error
		e.ErrorText = m.ErrorText
		e.Owner = cmp.Or(e.Owner, m.Process)
		e.setSince(m.FirstFailed)
		s.add(&s.Retrying, e)
		s.failed = append(s.failed, e)
	}
	return nil
}

// countErrors fills in RetryErrors.
func (s *surveyor) countErrors() {
	slices.SortStableFunc(s.failed, func(a, b Entry) int { return a.Since.Compare(b.Since) })
	groups := groupByError(slices.DeleteFunc(s.failed, func(e Entry) bool { return e.Error == "" }))
	for _, g := range groups[:min(len(groups), maxOldest)] {
		g.Oldest = []Entry{g.Oldest[0]}
		s.RetryErrors = append(s.RetryErrors, g)
	}
}

// addAlone adds the failing messages of ordered queues for which no later message waits, each with its ID and its next
// try. It leaves out the replays of open dead letters, which DeadLetters lists. It returns the other messages.
func (s *surveyor) addAlone(
	ctx context.Context, messages []status.Failure, deadLetters map[status.FailureID]bool,
) (others []status.Failure, _ error) {
	b, err := s.reader.reportedQueues(ctx)
	if err != nil {
		return nil, err
	}
	others = messages
	for _, q := range b.Alone {
		k, err := store.ParseKey(q.Key)
		if err != nil { // The message has no key.
			k = store.Key{Application: q.Application, Topic: q.Topic}
		}
		id := status.FailureIDOf(k, q.request.Number)
		if !q.isRetrying() || !s.wants(k) || deadLetters[id] {
			continue
		}
		e := Entry{
			Key: k, Status: Retrying, Owner: q.Process, Error: q.Error, NextTry: q.NextTry,
			Message: &MessageRef{ID: q.MessageID, Queue: q.Queue},
		}
		e.setSince(q.Since)
		if i := slices.IndexFunc(others, func(m status.Failure) bool { return m.ID() == id }); i >= 0 {
			e.Error = others[i].Error
			e.ErrorText = others[i].ErrorText
			e.setSince(others[i].FirstFailed) // The queue may have had another owner before.
			others = slices.Delete(others, i, i+1)
		}
		if e.Age >= s.selection.OlderThan {
			s.listed[q.Key] = true
			s.Retrying.add(e)
			s.failed = append(s.failed, e)
		}
	}
	return others, nil
}

// noteKeyless mentions the messages without a key whose next retry may still be to come, if they have been failing for
// a long time, or recently in a process that is still running. They do not count as retrying, because a success with a
// corrected key setting leaves their entries unchanged.
func (s *surveyor) noteKeyless(messages []status.Failure) {
	running := map[string]bool{}
	for _, n := range s.nodes {
		running[n.Process] = running[n.Process] || n.Alive()
	}
	keyless := slices.DeleteFunc(slices.Clone(messages), func(m status.Failure) bool {
		age := time.Since(m.LastFailed)
		long := m.LastFailed.Sub(m.FirstFailed) >= s.selection.OlderThan
		recent := running[m.Process] && age < s.selection.OlderThan
		return m.Key.ID != "" || !s.wants(m.Key) || (!long && !recent) || age > settings.MaxRetryAfter
	})
	if len(keyless) == 0 {
		return
	}
	last := slices.MaxFunc(keyless, func(a, b status.Failure) int { return a.LastFailed.Compare(b.LastFailed) })
	ago := max(time.Since(last.LastFailed), 0).Round(time.Second)
	s.Unseen = append(s.Unseen,
		catalog.KeylessRetrying.With(len(keyless), strconv.Quote(last.Error), strconv.Quote(last.Key.Topic), ago))
}

func (s *surveyor) wants(k store.Key) bool {
	ofTopic := s.selection.Topic == "" || s.selection.Topic == k.Topic
	return ofTopic && s.reader.covers(k.Application) && !s.listed[k.String()]
}

func (s *surveyor) entry(ctx context.Context, k store.Key) (Entry, error) {
	if s.reader.cannotLocate(k) {
		return Entry{Key: k, Status: Absent}, nil
	}
	r, err := s.reader.record(ctx, k)
	return entryOf(k, r, s.nodes), err
}

func (s *surveyor) add(g *Group, e Entry) {
	s.listed[e.Key.String()] = true
	g.add(e)
}

// retrying returns the inventory with only the messages that wait for a retry, the oldest first.
func (rd reader) retrying(ctx context.Context) (status.Inventory, error) {
	list, err := status.ReadInventory(ctx, rd.store, rd.application)
	other := func(m status.Failure) bool { return m.State != status.Open || m.Dead() }
	list.Entries = slices.DeleteFunc(list.Entries, other)
	return list, err
}

// CheckAbsent reports whether the inventory lists an open dead letter for a key without a record, with any tag, or
// with k.ID as its message ID. It returns an error if the key may be retrying although it is not listed.
func (a *Admin) CheckAbsent(ctx context.Context, k store.Key) (isDeadLetter bool, _ error) {
	list, err := readInventory(ctx, a.store, k.Application)
	s := Selection{Topic: k.Topic, ID: k.ID}
	isDeadLetter = slices.ContainsFunc(list.Entries, func(m status.Failure) bool {
		return m.OpenDeadLetter() && (m.MessageID == k.ID || s.matches(&Entry{Key: m.Key}))
	})
	return isDeadLetter, cmp.Or(err, checkRecordless(list))
}

// checkRecordless returns an error that wraps [inspect.ErrIncomplete] if the inventory omits retrying messages.
func checkRecordless(list status.Inventory) error {
	if list.MissingRetrying == 0 {
		return nil
	}
	return catalog.Detail.With(inspect.ErrIncomplete, catalog.RecordlessUnlisted)
}

// agesTimeout limits inventory reads that only serve to refine ages.
const agesTimeout = 3 * time.Second

// retryingIfQuick is like retrying, but returns nothing if the inventory cannot be read within agesTimeout.
func (rd reader) retryingIfQuick(ctx context.Context) []status.Failure {
	ctx, cancel := context.WithTimeout(ctx, agesTimeout)
	defer cancel()
	list, _ := rd.retrying(ctx)
	return list.Entries
}

// retries has one inventory entry for each key that waits for a retry, by the name of the key.
type retries map[string]status.Failure

// retriesOf sums up open messages, which must be in the order of their first failures. It leaves out dead letters.
func retriesOf(messages []status.Failure) retries {
	all := retries{}
	for _, m := range messages {
		earlier := all[m.Key.String()]
		if m.Key.ID != "" && !m.Dead() && !m.LastFailed.Before(earlier.LastFailed) {
			m.FirstFailed = cmp.Or(earlier.FirstFailed, m.FirstFailed)
			all[m.Key.String()] = m
		}
	}
	return all
}

// addTo measures a retrying entry's age from its first failure. A failed transaction leaves no record, so addTo
// also marks an absent key as retrying, unless an operator has forgotten it since.
func (all retries) addTo(e *Entry) {
	m, listed := all[e.Key.String()]
	if !listed {
		return
	}
	if e.Status == Absent && (!e.forgotten() || e.OperatorAt.Before(localtime.Of(m.LastFailed))) {
		e.Status = Retrying
		e.Owner = m.Process
		e.Error = m.Error
		e.ErrorText = m.ErrorText
	}
	if e.Status == Retrying {
		e.setSince(m.FirstFailed)
	}
}
