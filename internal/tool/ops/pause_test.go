package ops_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var byAnn = ops.Change{Who: "ann", Reason: "the bank is down"}

// member is a process of a consumer group. Its zero value consumes orders and refunds, and obeys.
type member struct {
	group, namespace string
	limit            string // "" means 3h; "none" means that it is too old
	application, key string
	anyTopic         bool
	unsaved          bool // the store has lost the settings of its topics
	deaf, ended      bool
	pausesAgain      bool               // a new automatic pause follows a forced resume
	own              status.PausedTopic // what it reports about orders in any case
}

// join saves the settings of a member, and makes it report every second.
func (s *shop) join(m member) {
	name := status.GroupName{Namespace: m.namespace, Name: cmp.Or(m.group, "billing")}
	values := status.Values{"key": cmp.Or(m.key, "keys"), status.PauseLimit: cmp.Or(m.limit, "3h")}
	if m.limit == "none" {
		delete(values, status.PauseLimit)
		m.deaf = true
	}
	topics := map[string]status.Values{"orders": values, "refunds": values}
	if m.anyTopic {
		topics = map[string]status.Values{status.AnyTopic: values}
	}
	application := cmp.Or(m.application, "billing")
	w := status.NewWriter(s.records, application, store.NewOwner())
	saved := status.Settings{Group: name.Name, Namespace: name.Namespace, Application: application, Topics: topics}
	w.SetSettings(saved, day)
	report := func() {
		held := m.own
		entries, _ := status.ReadPauses(s.Context(), s.records, name) // It fails only when the test has ended.
		for _, p := range entries {
			if p.Topic == "orders" && !m.deaf {
				if slices.Contains(p.Ends, held.AutomaticID) {
					held.AutomaticID = "next"
					if !m.pausesAgain {
						held.Automatic = time.Time{}
					}
				}
				held.Group = ""
				if p.Left() > 0 {
					held.Group = p.ID
					held.Since = time.Now().Add(-p.Elapsed())
				}
			}
		}
		state := status.ProcessState{Ended: m.ended}
		if held.Local || held.Group != "" || !held.Automatic.IsZero() {
			held.Topic = "orders"
			state.Paused = []status.PausedTopic{held}
		}
		_ = w.SendReport(s.Context(), state) // It fails only when the test has ended.
	}
	report()
	for topic := range topics {
		if m.unsaved {
			entries := saved.Metadata(day)
			lost := entries[slices.IndexFunc(entries, func(e store.Metadata) bool { return strings.Contains(e.Text, topic) })]
			lost.Text = "damaged"
			s.check(s.records.PutMetadata(s.Context(), []store.Metadata{lost}))
		}
	}
	go func() {
		for !m.ended && sleep.For(s.Context(), time.Second) {
			report()
		}
	}()
}

// expectTopics lets the Admin make changes although the shop's own consumer saves no settings.
func (s *shop) expectTopics(b inspect.Broker) {
	s.Admin, _ = ops.New(s.records, ops.Options{ // The store is valid.
		Application: "billing", Broker: b, ChangeLog: slog.New(slog.DiscardHandler),
		Expected: consumers.Expected{Topics: map[string]map[string]string{"orders": {}, "refunds": {}}},
	})
}

func (s *shop) pause(length time.Duration) {
	s.Helper()
	_, err := s.Pause(s.Context(), byAnn, "orders", length)
	s.check(err)
}

func (s *shop) resume() {
	s.Helper()
	_, err := s.Resume(s.Context(), ops.Change{Who: "ann"}, "orders")
	s.check(err)
}

func (s *shop) savedPauses(namespace string) []status.Pause {
	all, err := status.ReadPauses(s.Context(), s.records, status.GroupName{Namespace: namespace, Name: "billing"})
	s.check(err)
	return all
}

func TestAPauseStaysWithinItsSafeLimit(t *testing.T) {
	paused := func(length, passes time.Duration) func(*shop) {
		return func(s *shop) {
			s.pause(length)
			time.Sleep(passes)
		}
	}
	resumed := func(ago time.Duration) func(*shop) {
		return func(s *shop) {
			paused(3*time.Hour, 150*time.Minute)(s)
			s.resume()
			time.Sleep(ago)
		}
	}
	const minute = time.Minute
	for name, c := range map[string]struct {
		limits       []string
		before       func(*shop)
		length, want time.Duration // to the minute
		risk         error
	}{
		"an hour by default":  {want: time.Hour},
		"the smallest limit":  {limits: []string{"3h", "20m", "none"}, want: 20 * minute},
		"up to the limit":     {length: 3 * time.Hour, want: 3 * time.Hour},
		"beyond the limit":    {length: 4 * time.Hour, want: 4 * time.Hour, risk: catalog.PauseTooLong},
		"no limit is known":   {limits: []string{"none"}, want: time.Hour, risk: catalog.PauseLimitUnknown},
		"a renewal":           {before: paused(3*time.Hour, 150*minute), want: 30 * minute},
		"a long renewal":      {before: paused(3*time.Hour, 150*minute), length: time.Hour, want: time.Hour, risk: catalog.PauseTooLong},
		"just after the end":  {before: paused(3*time.Hour, 3*time.Hour+minute/2), want: time.Hour, risk: catalog.PauseTooLong},
		"long after the end":  {before: paused(3*time.Hour, 3*time.Hour+2*minute), want: time.Hour},
		"just after a resume": {before: resumed(10 * time.Second), want: 30 * minute},
		"long after a resume": {before: resumed(2 * minute), want: time.Hour},
		"the program paused first": {before: func(s *shop) {
			s.join(member{deaf: true, own: status.PausedTopic{Local: true, Since: time.Now().Add(-170 * minute)}})
		}, want: 10 * minute},
	} {
		inQuietShop(t, name, func(s *shop) {
			if c.limits == nil {
				s.join(member{ended: true})
			}
			for _, limit := range c.limits {
				s.join(member{limit: limit})
			}
			if c.before != nil {
				c.before(s)
			}
			change := byAnn
			if c.risk != nil {
				_, err := s.Pause(s.Context(), change, "orders", c.length)
				if !errors.Is(err, c.risk) || !errors.Is(err, catalog.NeedsForce) || !errors.Is(err, catalog.PauseRepeats) {
					s.Fatalf("got %v, want a rejection with %v", err, c.risk)
				}
				change.Force = true
			}
			r, err := s.Pause(s.Context(), change, "orders", c.length)
			if (err != nil && !r.Changed) || !errors.Is(r.Risk, c.risk) {
				s.Fatalf("got %+v, %v; want a pause with the risk %v", r, err, c.risk)
			}
			if got := s.savedPauses("")[0]; got.Left().Round(minute) != c.want {
				s.Errorf("got %+v, want it to last %v", got, c.want)
			}
		})
	}
}

func TestASecondPauseDoesNotShortenTheFirstUnlessForced(t *testing.T) {
	const first = 2 * time.Hour
	for name, c := range map[string]struct {
		length    time.Duration
		force     bool
		rejection error
		want      time.Duration
		by        string
		says      error
	}{
		"sooner":                {length: 40 * time.Second, rejection: catalog.NeedsForce, want: first, by: "ann"},
		"sooner, forced":        {length: time.Hour, force: true, want: time.Hour, by: "bob", says: catalog.PauseReplaces},
		"later":                 {length: 150 * time.Minute, want: 150 * time.Minute, by: "bob", says: catalog.PauseReplaces},
		"no length":             {want: first, by: "ann", says: catalog.PauseKept},
		"no length, but forced": {force: true, want: first, by: "ann", says: catalog.PauseKept},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.join(member{})
			s.pause(first)
			r, err := s.Pause(s.Context(), ops.Change{Who: "bob", Reason: "deploy", Force: c.force}, "orders", c.length)
			if !errors.Is(err, c.rejection) || !errors.Is(r.Other, c.says) || r.Changed != (c.by == "bob") {
				s.Fatalf("got %+v, %v; want %v, %v", r, err, c.says, c.rejection)
			}
			if text := cmp.Or(err, r.Other).Error(); !strings.Contains(text, "by ann until 2") || !strings.Contains(text, byAnn.Reason) {
				s.Errorf("got %q, want who has paused, why and until when", text)
			}
			if got := s.savedPauses("")[0]; got.Left().Round(time.Minute) != c.want || got.By != c.by {
				s.Errorf("got %+v, want a pause of %v by %s", got, c.want, c.by)
			}
			if r, err = s.Resume(s.Context(), byAnn, "orders"); err != nil || !strings.Contains(r.Other.Error(), "by "+c.by) {
				s.Errorf("resume: got %+v, %v; want that it names %s", r, err, c.by)
			}
		})
	}
}

func TestOnlyAForcedResumeEndsAnAutomaticPause(t *testing.T) {
	automatic := func(id string) status.PausedTopic {
		return status.PausedTopic{Automatic: time.Now(), AutomaticID: id}
	}
	for name, c := range map[string]struct {
		members       []member
		plain, paused bool
		ends          []string
		want          error
	}{
		"plain":            {members: []member{{own: automatic("a")}}, plain: true, want: catalog.PausedAutomatically},
		"forced":           {members: []member{{own: automatic("a")}, {}, {own: automatic("b")}}, ends: []string{"a", "b"}},
		"nothing to end":   {members: []member{{}}},
		"it has stopped":   {members: []member{{own: automatic("a"), ended: true}}},
		"it is too old":    {members: []member{{own: automatic("")}, {own: automatic("b")}}, ends: []string{"b"}, want: catalog.ResumeIgnored},
		"it does not read": {members: []member{{own: automatic("a"), deaf: true}}, ends: []string{"a"}, want: catalog.NotAllObey},
		"it pauses again":  {members: []member{{own: automatic("a"), pausesAgain: true}}, ends: []string{"a"}, want: catalog.PausedAgain},
		"ann has paused":   {members: []member{{own: automatic("a")}}, paused: true, want: catalog.ResumeOperatorFirst},
	} {
		inQuietShop(t, name, func(s *shop) {
			for _, m := range c.members {
				m.own.Since = time.Now()
				s.join(m)
			}
			if c.paused {
				s.pause(0)
			}
			r, err := s.Resume(s.Context(), ops.Change{Who: "bob", Force: !c.plain}, "orders")
			if !errors.Is(err, c.want) || errors.Is(err, catalog.PausedAgain) != errors.Is(c.want, catalog.PausedAgain) {
				s.Errorf("got %v, want %v", err, c.want)
			}
			saved := s.savedPauses("")[0]
			if !slices.Equal(slices.Sorted(slices.Values(saved.Ends)), c.ends) || (saved.For > 0) != c.paused {
				s.Errorf("got %+v, want it to end %q", saved, c.ends)
			}
			if errors.Is(r.Risk, catalog.ResumeUsesRetries) != (c.ends != nil) {
				s.Errorf("got the risk %v, want one only if an automatic pause ends", r.Risk)
			}
		})
	}
}

func TestAPauseShowsItsOwnStart(t *testing.T) {
	inQuietShop(t, "after a resume", func(s *shop) {
		s.join(member{})
		s.pause(0)
		time.Sleep(30 * time.Minute)
		s.resume()
		time.Sleep(30 * time.Second)
		start := time.Now()
		s.pause(0)
		all, err := s.Pauses(s.Context())
		if err != nil || all[0].Since.Sub(start).Abs() > time.Second || !errors.Is(all[0].Text(), catalog.PausedBefore) {
			s.Errorf("got %+v, %v; want the start %v, and a note about the earlier pause", all, err, start)
		}
	})
}

func TestAPauseNeedsOneGroupAndOneOfItsTopics(t *testing.T) {
	for name, c := range map[string]struct {
		members          []member
		topic, rejection string
	}{
		"no group":           {nil, "orders", "no consumer"},
		"two groups":         {[]member{{}, {group: "mail"}}, "orders", "billing, mail"},
		"another topic":      {[]member{{}}, "order", "orders, refunds"},
		"a namespace prefix": {[]member{{namespace: "ns"}}, "ns%orders", ""},
		"unlisted topics":    {[]member{{anyTopic: true}}, "orders", ""},
		"the retry topic":    {[]member{{anyTopic: true}}, "%RETRY%billing", "its retries pause"},
		"all topics":         {[]member{{anyTopic: true}}, "*", "specify one topic"},
	} {
		inQuietShop(t, name, func(s *shop) {
			var namespace string
			for _, m := range c.members {
				s.join(m)
				namespace = m.namespace
			}
			_, err := s.Pause(s.Context(), byAnn, c.topic, 0)
			saved := s.savedPauses(namespace)
			if c.rejection == "" && (err != nil || saved[0].Topic != "orders") {
				s.Errorf("got %v, %v; want that orders is paused", saved, err)
			}
			if c.rejection != "" && (!strings.Contains(catalog.Go.Text(err), c.rejection) || len(saved) > 0) {
				s.Errorf("got %v, %v; want only a rejection with %q", saved, err, c.rejection)
			}
		})
	}
}

func TestPauseAndResumeReportEachInstance(t *testing.T) {
	for name, c := range map[string]struct {
		member            member
		paused, resumed   ops.InstanceState
		errPause, remains error
	}{
		"it obeys":         {member{}, ops.Paused, ops.Consuming, nil, nil},
		"none runs":        {member{ended: true}, "", "", nil, nil},
		"it does not read": {member{deaf: true}, ops.Unconfirmed, ops.Consuming, catalog.NotAllObey, nil},
		"it is too old":    {member{limit: "none"}, ops.TooOld, ops.TooOld, catalog.NotAllObey, nil},
		"it keeps another pause": {
			member{deaf: true, own: status.PausedTopic{Group: "lost"}},
			ops.Unconfirmed, ops.Unconfirmed, catalog.NotAllObey, catalog.PausedByLostEntry,
		},
		"its program has paused": {
			member{own: status.PausedTopic{Local: true}}, ops.Paused, ops.Paused, nil, catalog.PausedByProgram,
		},
		"its failures have paused": {
			member{own: status.PausedTopic{Automatic: time.Now()}}, ops.Paused, ops.Paused, nil, catalog.PausedAutomatically,
		},
	} {
		inQuietShop(t, name, func(s *shop) {
			state := func(r ops.PauseResult) ops.InstanceState { return append(r.Instances, ops.Instance{})[0].State }
			c.member.own.Since = time.Now()
			s.join(c.member)
			forced := byAnn
			forced.Force = true
			if r, err := s.Pause(s.Context(), forced, "orders", 0); state(r) != c.paused || !errors.Is(err, c.errPause) {
				s.Errorf("pause: got %+v, %v; want %q, %v", r, err, c.paused, c.errPause)
			}
			if r, err := s.Resume(s.Context(), byAnn, "orders"); state(r) != c.resumed || !errors.Is(err, c.remains) {
				s.Errorf("resume: got %+v, %v; want %q, %v", r, err, c.resumed, c.remains)
			}
			all, err := s.Pauses(s.Context())
			if err != nil || !errors.Is(append(all, ops.Pause{})[0].Text(), c.remains) {
				s.Errorf("got the pauses %+v, %v; want %v", all, err, c.remains)
			}
			if log := s.changeLog.String(); !strings.Contains(log, "action=pause") || !strings.Contains(log, "action=resume") {
				s.Errorf("got the change log %q, want both changes", log)
			}
		})
	}
}

func TestAPauseDoesNotWaitForTheInstancesOfAnotherNamespace(t *testing.T) {
	inQuietShop(t, "namespaces", func(s *shop) {
		s.join(member{})
		s.join(member{namespace: "staging"})
		s.Admin, _ = ops.New(s.records, ops.Options{ // The store is valid.
			Application: "billing", Expected: consumers.Expected{Group: "billing"}, ChangeLog: slog.New(slog.DiscardHandler),
		})
		if r, err := s.Pause(s.Context(), byAnn, "orders", 0); err != nil || len(r.Instances) != 1 {
			s.Errorf("got %+v, %v; want one instance", r.Instances, err)
		}
	})
}

func TestPauseAndResumeWorkDuringABadDeploy(t *testing.T) {
	for name, c := range map[string]struct {
		members   []member
		expected  consumers.Expected
		rejection error
	}{
		"the keys differ":         {members: []member{{}, {key: "tag"}}},
		"some have not saved":     {members: []member{{}, {key: "tag", unsaved: true}}},
		"none has saved":          {members: []member{{unsaved: true}}, rejection: catalog.NeedsForce},
		"the applications differ": {members: []member{{}, {application: "shop"}}},
		"another key is given": {members: []member{{}}, expected: consumers.Expected{Topics: map[string]map[string]string{
			"orders": {"key": "tag"},
		}}},
		"another group is given": {[]member{{}}, consumers.Expected{Group: "mail"}, catalog.UnusedStore},
	} {
		inQuietShop(t, name, func(s *shop) {
			for _, m := range c.members {
				s.join(m)
			}
			s.Admin, _ = ops.New(s.records, ops.Options{ // The store is valid.
				Application: "billing", Expected: c.expected, ChangeLog: slog.New(slog.DiscardHandler),
			})
			if _, err := s.Pause(s.Context(), byAnn, "orders", 0); !errors.Is(err, c.rejection) {
				s.Fatalf("pause: got %v, want %v", err, c.rejection)
			}
			forced := byAnn
			forced.Force = true
			paused, errPause := s.Pause(s.Context(), forced, "orders", 0)
			_, errResume := s.Resume(s.Context(), byAnn, "orders")
			if c.expected.Group != "" {
				if !errors.Is(errPause, c.rejection) || !errors.Is(errResume, c.rejection) {
					s.Errorf("got %v, %v; want %v", errPause, errResume, c.rejection)
				}
			} else if errPause != nil || errResume != nil || len(paused.Instances) != len(c.members) {
				s.Errorf("got %+v, %v, %v; want that all instances follow", paused, errPause, errResume)
			}
		})
	}
}

func TestAResumeEndsAPauseWhoseEntryWasLost(t *testing.T) {
	inQuietShop(t, "lost", func(s *shop) {
		s.join(member{own: status.PausedTopic{Group: "lost", Since: time.Now(), Overdue: true}})
		if all, err := s.Pauses(s.Context()); err != nil || len(all) != 1 || !all[0].ByOperator() || !all[0].Overdue {
			s.Fatalf("got %+v, %v; want an operator's overdue pause", all, err)
		}
		s.resume()
		if all, err := s.Pauses(s.Context()); err != nil || len(all) > 0 {
			s.Errorf("got %+v, %v; want no pause", all, err)
		}
	})
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errDown }

func TestAPauseIsNotSavedWithoutItsLogLineOrInADryRun(t *testing.T) {
	inQuietShop(t, "log", func(s *shop) {
		s.join(member{})
		s.Admin, _ = ops.New(s.records, ops.Options{ChangeLog: slog.New(slog.NewTextHandler(fullDisk{}, nil))})
		_, errDry := s.Pause(s.Context(), ops.Change{DryRun: true}, "orders", 0)
		_, err := s.Pause(s.Context(), byAnn, "orders", 0)
		if saved := s.savedPauses(""); errDry != nil || !errors.Is(err, catalog.Unlogged) || len(saved) > 0 {
			s.Errorf("got %v, %v, %v; want no entry", saved, errDry, err)
		}
	})
}

func TestAPauseHidesOnlyTheVerdictsOfItsOwnTopic(t *testing.T) {
	for _, failing := range []string{"orders", "refunds"} {
		inBacklogShop(t, "retries of "+failing, func(s *backlogShop) {
			s.join(member{})
			s.expectTopics(&s.broker)
			failed := s.send(failing, 3)
			s.run(slices.Clone(failed), 0, errDown)
			for i := range failed {
				failed[i].Topic = inspect.RetryTopic
			}
			s.send("orders", 40)
			s.send("refunds", 40)
			s.pause(0)
			lags, err := s.lagLater()
			if err != nil || !lags[0].Paused || lags[0].Stalled != nil || lags[1].Stalled == nil {
				s.Fatalf("got %+v, %v; want orders paused, and refunds stalled", lags, err)
			}
			survey, err := s.Survey(s.Context(), "", settings.StalledAfter)
			if want := failing == "refunds"; err != nil || (lags[2].Stalled != nil) != want || (survey.Retrying.Count > 0) != want {
				s.Errorf("got %+v, %+v, %v; want stuck retries: %v", lags[2], survey.Retrying, err, want)
			}
		})
	}
}

// deserted is a broker that knows no consumer, and whose queues are closed in the topic refunds.
type deserted struct{ inspect.Broker }

func (deserted) CheckGroup(context.Context, string, bool) error { return errDown }

func (b deserted) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	queues, err := b.Broker.Queues(ctx, topic)
	for i := range queues {
		queues[i].Closed = topic == "refunds"
	}
	return queues, err
}

func TestAPauseHidesNeitherAStoppedGroupNorAClosedQueue(t *testing.T) {
	for name, ended := range map[string]bool{"stopped": true, "it only does not poll": false} {
		inBacklogShop(t, name, func(s *backlogShop) {
			s.join(member{ended: ended})
			s.expectTopics(deserted{&s.broker})
			for _, topic := range []string{"orders", "refunds"} {
				s.send(topic, 3)
				if r, err := s.Pause(s.Context(), byAnn, topic, 0); !r.Changed {
					s.Fatal(err)
				}
			}
			lags, err := s.lagLater()
			if err != nil || lags[0].NoConsumer != ended || lags[1].Stalled != catalog.StalledClosed {
				s.Errorf("got %+v, %v; want no consumer: %v, and a closed queue", lags, err, ended)
			}
		})
	}
}

func TestAReplayDoesNotWaitSilentlyInAPausedTopic(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Dead)
		s.join(member{})
		s.expectTopics(s)
		s.pause(0)
		dead := s.selected(ops.Selection{Status: ops.Dead})
		if err := s.apply(replay, dead); !errors.Is(err, catalog.ResumeFirst) || len(s.sent) > 0 {
			s.Errorf("got %v and %d messages, want only a rejection", err, len(s.sent))
		}
		s.resume()
		time.AfterFunc(5*time.Second, func() { s.pause(0) })
		waiting := replay
		waiting.Wait = time.Minute
		if err := s.apply(waiting, dead); !errors.Is(err, catalog.NotRun) || !errors.Is(err, catalog.TopicPaused) {
			s.Errorf("paused after the send: got %v, want the pause as the cause", err)
		}
	})
}

func TestTheAuditKnowsThatAPauseDelaysRetries(t *testing.T) {
	for topic, want := range map[string]string{"orders": "retrying", "refunds": "cannot_tell"} {
		synctest.Test(t, func(t *testing.T) {
			g := newAuditedGroup(t)
			g.claim(g.send("A"), store.NewOwner())
			g.consumeFor(3 * time.Hour)
			saved := status.Settings{Group: "billing", Application: "billing"}
			g.must(g.records.PutMetadata(t.Context(), saved.Metadata(day)))
			g.put(status.Pause{Topic: topic, ID: "1", For: time.Hour}.Metadata(status.GroupName{Name: "billing"}))
			if _, got := g.audit(); !strings.HasPrefix(got, want) {
				t.Errorf("while %s is paused: got %q, want %s", topic, got, want)
			}
		})
	}
}
