package demo

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestALedgerFileTellsTheNextProcessWhatWasRecorded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "ledger")
	first := openTestLedger(t, path)
	l := newLedger([]string{"A", "B", "C"}, first)
	for _, order := range []string{"A", "B"} {
		if err := l.charge(order); err != nil {
			t.Fatal(err)
		}
	}
	m := member{simulation: &simulation{ledger: l}}
	m.Observe(t.Context(), dedup.Event{Key: store.Key{ID: "A"}, Result: dedup.Result{Outcome: dedup.Ran}})
	m.Observe(t.Context(), dedup.Event{Key: store.Key{ID: "B"}, Result: dedup.Result{Outcome: dedup.Ran, Unrecorded: true}})

	second := openTestLedger(t, path)
	if got, want := second.String(), "1 orders were charged and recorded before, 1 charged only"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	l = newLedger([]string{"A", "B", "C", "A"}, second)
	for _, order := range []string{"A", "B"} { // A must not be, B may be
		if err := l.charge(order); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := l.result(), (Result{Distinct: 3, Ran: 2, Extra: 1, Lost: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAFileThatIsNoLedgerIsLeftAlone(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "letter")
	if err := os.WriteFile(path, []byte("Dear Sirs\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openLedgerFile(path); err == nil || !strings.Contains(err.Error(), "is not the ledger of a demo") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func openTestLedger(t *testing.T, path string) *ledgerFile {
	t.Helper()
	b, err := openLedgerFile(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.file.Close() })
	return b
}
