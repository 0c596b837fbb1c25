package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// reader reads the records, and what consumers report about them. It changes nothing.
type reader struct {
	application string // "" for all
	group       string // see Options.Group
	store       store.Store
	withJava    bool // the store shares its records with the Java library
}

// record reads the record of a key. It returns the zero Record if there is none.
func (rd reader) record(ctx context.Context, k store.Key) (store.Record, error) {
	if !rd.covers(k.Application) {
		return store.Record{}, catalog.Invalid(catalog.OtherApplication.With(k, rd.application))
	}
	if rd.cannotLocate(k) {
		return store.Record{}, catalog.Digest
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r, err := rd.store.Get(ctx, k)
	if errors.Is(err, store.ErrNoRecord) {
		return store.Record{}, nil
	}
	return r, err
}

// canRead reports whether the store can have a record under k. The key of a dead letter may be empty or shortened.
func (rd reader) canRead(k store.Key) bool { return k.Validate() == nil && !rd.cannotLocate(k) }

// cannotLocate reports whether a part of k is a digest, although the store needs the full key.
func (rd reader) cannotLocate(k store.Key) bool {
	_, hashed := k.Bounded().Unbounded()
	return rd.withJava && hashed && len(k.ID) <= settings.MaxPart
}

func (rd reader) covers(application string) bool {
	return rd.application == "" || rd.application == application
}

// processes returns the latest state of the consumer processes, by node ID.
func (rd reader) processes(ctx context.Context) (map[string]*status.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return status.ReadProcesses(ctx, rd.store, rd.application)
}

// groupProcesses is processes without those of other consumer groups that share the application.
func (rd reader) groupProcesses(ctx context.Context) (map[string]*status.Process, error) {
	nodes, err := rd.processes(ctx)
	maps.DeleteFunc(nodes, func(_ string, p *status.Process) bool {
		return rd.group != "" && p.Group != "" && p.Group != rd.group
	})
	return nodes, err
}

func (rd reader) reports(ctx context.Context, since time.Time) ([]status.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return status.ReadReports(ctx, rd.store, rd.application, since)
}

func (rd reader) walk(ctx context.Context, s Selection, visit func(Entry) bool) error {
	if err := s.Validate(); err != nil {
		return err
	}
	stored := []store.Status{store.Status(max(slices.Index(statuses, s.Status), 0))}
	if s.Status == Dead { // a key whose message used up the broker's retries is stored as retrying
		stored = append(stored, store.StatusRetrying)
	}
	return rd.scan(ctx, s, visit, stored...)
}

// scan pages through the records with the given statuses, and calls visit for each match until it returns false. The
// retrying keys without a record come last. If some of those may be missing, it then returns the error of
// checkRecordless.
func (rd reader) scan(ctx context.Context, s Selection, visit func(Entry) bool, stored ...store.Status) error {
	nodes, err := rd.processes(ctx)
	if err != nil {
		return err
	}
	var errUnlisted error
	retrying := sync.OnceValues(func() (retries, error) {
		list, err := rd.retrying(ctx)
		errUnlisted = checkRecordless(list)
		return retriesOf(list.Entries), err
	})
	shadow := shadowTopics(nodes)
	visitAll := func(entries []Entry) bool {
		for _, e := range entries {
			e.Shadow = shadow[topicOf(e.Key)]
			if e.HasError(s.Error) && !visit(e) {
				return false
			}
		}
		return true
	}
	for after := ""; len(stored) > 0; {
		q := store.Query{Application: rd.application, Status: stored[0], After: after, Limit: pageSize}
		entries, next, err := rd.page(ctx, q, s, nodes, retrying)
		if err != nil || !visitAll(entries) {
			return err
		}
		after = next
		if next == "" {
			stored = stored[1:]
		}
	}
	if s.Status != "" && s.Status != Retrying {
		return nil
	}
	left, err := retrying()
	if err != nil {
		return err
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(left)), pageSize) {
		entries, err := rd.withoutRecord(ctx, left, names, s)
		if err != nil || !visitAll(entries) {
			return err
		}
	}
	return errUnlisted
}

// withoutRecord returns the entries of the named keys that are selected and retrying, and have no record.
func (rd reader) withoutRecord(ctx context.Context, all retries, names []string, s Selection) ([]Entry, error) {
	entries := make([]Entry, len(names))
	err := readEach(len(names), func(i int) error {
		k := all[names[i]].Key
		if !rd.canRead(k) {
			return nil
		}
		switch r, err := rd.record(ctx, k); {
		case errors.Is(err, store.ErrInvalid): // No command can change a key that the store rejects.
		case err != nil:
			return err
		case r.Status == 0:
			entries[i] = Entry{Key: k, Status: Absent}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return e.Status != Absent })
	err = rd.annotate(ctx, entries, nil, func(*Entry) bool { return true })
	for i := range entries {
		all.addTo(&entries[i])
	}
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.Status == Absent || !s.matches(&e) }), err
}

// page returns the selected entries of one page of records. It removes the retrying keys that it reads from retrying.
func (rd reader) page(
	ctx context.Context, q store.Query, s Selection, nodes map[string]*status.Process,
	retrying func() (retries, error),
) (entries []Entry, next string, _ error) {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	page, err := rd.store.Scan(call, q)
	if err != nil {
		return nil, "", err
	}
	all := make([]Entry, len(page.Records))
	for i, r := range page.Records { // The ages must become times now, because the first call of retrying can be slow.
		all[i] = entryOf(r.Locator(), r, nodes)
	}
	for _, e := range all {
		if e.Status == Retrying {
			left, err := retrying()
			if err != nil {
				return nil, "", err
			}
			left.addTo(&e)
			delete(left, e.Key.String())
		}
		if !isInternal(e.Record.Key) && s.matches(&e) {
			entries = append(entries, e)
		}
	}
	return entries, page.Next, rd.annotate(ctx, entries, nodes, func(e *Entry) bool { return e.Status != Done })
}

// annotate fills in Error, Operator, Cached and dismissed from the store's metadata, for the wanted entries.
func (rd reader) annotate(
	ctx context.Context, entries []Entry, nodes map[string]*status.Process, wanted func(*Entry) bool,
) error {
	byGroup := map[string]*Entry{}
	for i := range entries {
		if e := &entries[i]; wanted(e) {
			byGroup[status.KeyGroup(e.Key)] = e
		}
	}
	if len(byGroup) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	metadata, err := rd.store.GetMetadata(ctx, slices.Collect(maps.Keys(byGroup)))
	failed := map[*Entry]time.Time{}
	read := time.Now()
	for _, n := range metadata {
		switch e := byGroup[n.Group]; n.Name {
		case status.MetaError:
			failed[e] = read.Add(-n.Age)
			e.Error, e.ErrorText = status.SplitError(n.Text)
		case status.MetaDead:
			e.Error = cmp.Or(e.Error, printable.Line(n.Text))
			if e.Record.Status == store.StatusDead && e.Record.Attempt > 1 { // The last claim ended without a run.
				e.Record.Attempt--
			}
		case status.MetaOperator:
			e.setNote(n.Text, read.Add(-n.Age))
		case status.MetaMemoryCaches:
			if e.Status != Done && anyCacheAlive(n.Text, nodes) {
				e.Cached = CachedInMemory
			}
		}
	}
	var dead []*Entry
	for _, e := range byGroup {
		e.replay.failed = failed[e].After(e.replay.at)
		if e.Status == Dead {
			e.Error = cmp.Or(e.Error, "unknown")
			dead = append(dead, e)
		}
	}
	if err != nil {
		return err
	}
	return rd.readDismissals(ctx, dead)
}

// readDismissals notes in each dead entry whether an operator dismissed the message that its record refers to.
func (rd reader) readDismissals(ctx context.Context, dead []*Entry) error {
	messages := make([]status.Failure, len(dead))
	for i, e := range dead {
		messages[i] = status.Failure{Key: e.Key, Number: e.Record.Owner.Message()}
	}
	err := status.FillStates(ctx, rd.store, messages)
	for i, e := range dead {
		e.dismissed = messages[i].State == status.Dismissed
		if e.dismissed {
			e.setDismissal(messages[i].Note)
		}
	}
	return err
}
