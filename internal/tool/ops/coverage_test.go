package ops_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestCoverageIsIncompleteForOneRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		startConsumer := func(server string) {
			w := status.NewWriter(s.records, "billing", store.NewOwner())
			if err := w.SaveCoverage(t.Context(), time.Time{}, map[string]string{"0": "a", "1": server}); err != nil {
				t.Fatal(err)
			}
		}
		want := func(complete bool, warning string) {
			t.Helper()
			c, err := s.Coverage(t.Context(), "", "")
			if err != nil || c.Complete != complete || !strings.Contains(c.Warning(), warning) {
				t.Errorf("got %+v, %q, %v, want complete %v and %q", c, c.Warning(), err, complete, warning)
			}
		}
		want(false, "no consumer")
		startConsumer("b")
		want(false, localtime.Format(time.Now()))
		time.Sleep(25 * time.Hour)
		startConsumer("b")
		want(true, "")
		startConsumer("b after a restart")
		loss := localtime.Format(time.Now())
		time.Sleep(23 * time.Hour)
		startConsumer("b after a restart")
		want(false, loss)
		time.Sleep(2 * time.Hour)
		want(true, loss)
	})
}

func TestShadowModeEndsWithNextReleaseOnQuietTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		for _, mode := range []string{"shadow", "enforce"} {
			w := status.NewWriter(s.records, "billing", store.NewOwner())
			w.SetSettings(status.Settings{
				Group: "billing", Application: "billing", Topics: map[string]status.Values{key("1").Topic: {"mode": mode}},
			}, time.Hour)
			for _, ended := range []bool{false, true} {
				time.Sleep(time.Second)
				w.SendReport(t.Context(), status.ProcessState{Ended: ended})
				if e, err := s.Get(t.Context(), key("1")); err != nil || e.Shadow != (mode == "shadow") {
					t.Errorf("mode %s, ended %v: got Shadow %v, %v", mode, ended, e.Shadow, err)
				}
			}
		}
	})
}

func TestCoverageOfANewGroupIsCompleteBeforeItsFirstMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		saved := status.Settings{Group: "billing", Application: "billing", Topics: map[string]status.Values{"orders": {}}}
		err := errors.Join(
			s.records.PutMetadata(t.Context(), append(saved.Metadata(0), status.FirstStart("billing", "orders", nil))),
			status.NewWriter(s.records, "billing", store.NewOwner()).SaveCoverage(t.Context(), time.Time{}, nil))
		if err != nil {
			t.Fatal(err)
		}
		for topic, want := range map[string]bool{"": true, "orders": true, "refunds": false} {
			if c, err := s.Coverage(t.Context(), "", topic); err != nil || c.Complete != want {
				t.Errorf("topic %q: got %+v, %v, want complete %v", topic, c, err, want)
			}
		}
	})
}

// scanCounter counts the records that scans return.
type scanCounter struct {
	*memstore.Store
	read int
}

func (c *scanCounter) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	page, err := c.Store.Scan(ctx, q)
	c.read += len(page.Records)
	return page, err
}

func TestFindDoesNotReadAllRecords(t *testing.T) {
	for _, c := range []struct {
		name, id    string
		tags        int
		watches     bool
		found, read int
		want        error
	}{
		{"a tagged order", "4999", 3, true, 1, 0, nil},
		{"an unknown order", "none", 3, true, 0, 1000, nil},
		{"a tagged order without reports", "4999", 1, false, 1, 2000, inspect.ErrIncomplete},
		{"an unknown order without reports", "none", 1, false, 0, 2000, errors.ErrUnsupported},
		{"too many tags", "none", 600, true, 0, 2000, errors.ErrUnsupported},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				ctx, stop := context.WithCancel(t.Context())
				if c.watches {
					go s.tracker.Run(ctx)
					synctest.Wait()
				}
				for i := range 5000 {
					d := dedup.Delivery{Key: key(fmt.Sprint(i)), Policy: dedup.Policy{Retention: 90 * 24 * time.Hour}}
					d.Key.Tag = fmt.Sprint(strings.Repeat("a long tag", 30), i%c.tags)
					s.guard.Deliver(ctx, d, func(context.Context) error { return nil })
				}
				stop()
				time.Sleep(72 * time.Hour) // The hourly reports have expired by then.
				counter := &scanCounter{Store: s.records.(*memstore.Store)}
				s.use(counter)
				found, err := s.Find(t.Context(), "", c.id)
				if len(found) != c.found || counter.read > c.read || !errors.Is(err, c.want) {
					t.Errorf("got %d entries after %d records, %v, want %+v", len(found), counter.read, err, c)
				}
			})
		})
	}
}

func TestStatsReachBackADayAndSaySo(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		got, err := s.Stats(s.Context(), time.Now().Add(-72*time.Hour))
		if err != nil || got.Total.Ran != 1 || time.Since(got.Since) > 25*time.Hour {
			s.Errorf("got %+v since %v, %v, want one run in the last day", got.Total, got.Since, err)
		}
	})
}
