package oncall

import (
	"encoding/csv"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestALineThatCannotBeWrittenIsReported(t *testing.T) {
	var stderr strings.Builder
	op := &operator{Tool: &cli.Tool{Stdout: fullDisk{}, Stderr: &stderr}}
	op.say("no record")
	if !strings.Contains(stderr.String(), syscall.ENOSPC.Error()) {
		t.Errorf("got %q on standard error, want the failure", stderr.String())
	}
}

func TestALineNamesTheFlagsOfTheTool(t *testing.T) {
	var stdout strings.Builder
	op := &operator{Tool: &cli.Tool{Stdout: &stdout}}
	op.say("no: %v", catalog.NeedsForce)
	if got, want := stdout.String(), "no: this requires --force\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestASpreadsheetNeitherRunsNorChangesACell(t *testing.T) {
	for _, text := range []string{
		"", "A42", "订单", "-12.50", "0", "0.5", "-0.5", "1.0E7", "123456789012345", "0@15", "a=b",
		"59.699999999999996", "250.000000000000000000", "-12345678901234.56",
	} {
		if got := spreadsheetCell(text); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
	for _, text := range []string{
		"=1+1", "+8613800138000", "-1+1", "-A1", "@SUM(A1)", " =1", "\u3000＝1", `="7"`,
		"007", "12E3", "-01.5", "1234567890123456", "-1234567890123456",
	} {
		if got := spreadsheetCell(text); got != "'"+text {
			t.Errorf("got %q, want an apostrophe before %q", got, text)
		}
	}
	if got, want := spreadsheetCell("\t=1\r\n\x1b\xff;a; =2"), `\t=1\r\n\x1b\xff;a;' =2`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// exported is a dead letter with one field.
type exported struct {
	topic, id, amount string
	err               error
	note              *catalog.Code
	facts             ops.ExportFacts
	details           ops.MessageDetails
}

// conflictDetails returns the details of a dead letter that is a conflict, which only package ops can set.
func conflictDetails(t *testing.T) ops.MessageDetails {
	t.Helper()
	records, _ := memstore.New(memstore.Options{})             // The options are valid.
	a, _ := ops.New(records, ops.Options{Application: "shop"}) // So are these.
	k := store.Key{Application: "shop", Topic: "orders", ID: "A"}
	errSave := status.SaveDeadLetters(t.Context(), records, status.Failure{Key: k, Conflict: true, Died: time.Now()})
	letters, err := a.DeadLetters(t.Context(), ops.Selection{})
	if len(letters.Open) != 1 {
		t.Fatalf("got %+v, %v, %v; want one dead letter", letters, errSave, err)
	}
	return letters.Open[0].Message.MessageDetails
}

// export returns the business key, the amount and the note of each CSV row.
func export(t *testing.T, letters ...exported) (rows []string) {
	t.Helper()
	var out strings.Builder
	var merged deadLetterRows
	for _, l := range letters {
		e := ops.Entry{Key: store.Key{Topic: l.topic, ID: l.id}, Message: &ops.MessageRef{Note: l.note}}
		e.Message.MessageDetails = l.details
		merged.add(e, []ops.FieldValue{{Text: l.amount, Err: l.err}}, l.facts)
	}
	if err := merged.write(rowWriter{out: &out}); err != nil {
		t.Fatal(err)
	}
	records, err := csv.NewReader(strings.NewReader(out.String())).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for _, cells := range records {
		note := cells[slices.Index(csvColumns, "note")]
		rows = append(rows, strings.TrimSpace(cells[0]+" "+cells[len(csvColumns)]+" "+note))
	}
	return rows
}

func TestOnlyTheBusinessKeyIsGuardedAgainstBecomingADate(t *testing.T) {
	for id, guard := range map[string]string{
		"202701090001": "'", "7/12": "'", "2027-01-09": "'", "9:30": "'", "1.10": "'", "0123456789012": "'",
		"-1.2345678901234567": "'", "20270109001": "", "A-1": "", "7/A": "",
	} {
		if got, want := export(t, exported{id: id, amount: id})[0], guard+id+" "+spreadsheetCell(id); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnExportMergesOnlyCertainDuplicates(t *testing.T) {
	const (
		two   = " 2 dead letters with the same key and values, listed once"
		later = " " + noteRepeated
	)
	a := exported{id: "A", amount: "1"}
	with := func(f ops.ExportFacts) exported { return exported{id: "A", amount: "1", facts: f} }
	twice := func(l exported) []exported { return []exported{l, l} }
	for name, c := range map[string]struct {
		letters []exported
		want    []string
	}{
		"a resend":       {twice(a), []string{"A 1" + two}},
		"another topic":  {[]exported{a, {topic: "t", id: "A", amount: "1"}}, []string{"A 1", "A 1"}},
		"another amount": {[]exported{a, {id: "A", amount: "2"}, a}, []string{"A 1" + two, "A 2" + later}},
		"no value":       {twice(exported{id: "A"}), []string{"A", "A " + later}},
		"no key":         {twice(exported{amount: "1"}), []string{"1", "1"}},
		"an unset ID":    {twice(exported{id: "0", amount: "1"}), []string{"0 1", "0 1" + later}},
		"shadow mode":    {twice(with(ops.ExportFacts{Shadow: true})), []string{"A 1", "A 1" + later}},
		"unknown steps":  {[]exported{with(ops.ExportFacts{StepsUnknown: true})}, []string{"A 1 " + noteStepsUnknown}},
		"another day":    {[]exported{with(ops.ExportFacts{OthersOmitted: true})}, []string{"A 1 " + noteOmitted}},
		"another fingerprint": {
			[]exported{with(ops.ExportFacts{Fingerprint: 1}), with(ops.ExportFacts{Fingerprint: 2})},
			[]string{"A 1", "A 1" + later},
		},
		"a conflict": {
			twice(exported{id: "A", amount: "1", details: conflictDetails(t)}), []string{"A 1", "A 1" + later},
		},
		"no body": {
			twice(exported{id: "A", err: errNoBody}), []string{"A (body not found)", "A (body not found)" + later},
		},
		"the notes of all": {
			[]exported{with(ops.ExportFacts{Steps: true}), {id: "A", amount: "1", note: catalog.NoteUnlisted}},
			[]string{"A 1" + two + " | " + noteSteps + " | " + catalog.NoteUnlisted.Error()},
		},
	} {
		if got := export(t, c.letters...); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
