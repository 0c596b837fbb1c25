package keycheck_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func newChecker(s store.Store, name string, log *slog.Logger) *keycheck.Checker {
	return keycheck.New(s, "billing", func(string) keycheck.Setting { return keycheck.Setting{Name: name} }, log)
}

// counting counts the reads of metadata.
type counting struct {
	*memstore.Store
	reads int
}

func (s *counting) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	s.reads++
	return s.Store.GetMetadata(ctx, groups)
}

func TestTheKeySettingsOfManyTopicsAreReadTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // With fake time, a stall cannot use up the timeout of Check.
		memory, err := memstore.New(memstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		s := &counting{Store: memory}
		newChecker(s, "keys", slog.Default()).Store().Claim(t.Context(), []store.Claim{{Key: store.Key{Topic: "t99"}}})
		c := newChecker(s, "json:id", slog.Default())
		var topics []string
		for i := range 256 {
			topics = append(topics, fmt.Sprint("t", i))
		}
		s.reads = 0
		got := fmt.Sprint(c.Check(t.Context(), topics...))
		if s.reads > 3 || !strings.HasPrefix(got, "topic t99:") || strings.Contains(got, "\n") {
			t.Errorf("got %s after %d reads, want a conflict only for t99 after 3", got, s.reads)
		}
	})
}

func TestOnlyARecordOfABusinessKeyBlocksAnotherSetting(t *testing.T) {
	order := store.Key{Application: "billing", Topic: "orders", ID: "A1"}
	keyless := store.Key{Application: "billing", Topic: "orders"}
	for k, blocks := range map[store.Key]bool{order: true, order.OfDeadLetter(7): false, keyless.OfDeadLetter(7): false} {
		for name, write := range map[string]func(store.Store){
			"claim":  func(s store.Store) { s.Claim(t.Context(), []store.Claim{{Key: k}}) },
			"settle": func(s store.Store) { s.Settle(t.Context(), []store.Settlement{{Key: k, End: store.DeadLetter}}) },
		} {
			s, err := memstore.New(memstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			write(newChecker(s, "json:nr", slog.Default()).Store())
			err = newChecker(s, "json:no", slog.New(slog.DiscardHandler)).Check(t.Context(), "orders")
			if (err != nil) != blocks {
				t.Errorf("%s of %v: got %v, want a conflict: %t", name, k, err, blocks)
			}
		}
	}
}

func TestAStartWithoutTheRecordsOfATopicIsLogged(t *testing.T) {
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	c := newChecker(s, "keys", slog.New(slog.NewTextHandler(&log, nil)))
	c.Store().Claim(t.Context(), []store.Claim{{Key: store.Key{Topic: "orders"}}})
	err = c.Check(t.Context(), "orders", "refunds")
	if got := log.String(); err != nil || strings.Count(got, "is new") != 1 || !strings.Contains(got, "topic=refunds") {
		t.Errorf("got %v and the log %q, want one line about refunds", err, got)
	}
}
