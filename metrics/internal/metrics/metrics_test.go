package metrics_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/internal/metrics"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func nothing(string) struct{} { return struct{}{} }

func Example() {
	table := metrics.NewTable(nothing)
	k := store.Key{Application: "billing", Topic: "orders", ID: "A1"}
	table.Count(&dedup.Event{Key: k, Outcome: dedup.Skipped, Prevented: true})
	table.Each(func(topic string, c metrics.Counter, n int64) {
		if n > 0 {
			fmt.Println(topic, c.Name, n)
		}
	})
	// Output:
	// orders deliveries_total 1
	// orders duplicates_prevented_total 1
}

func TestEachEventHasItsCounters(t *testing.T) {
	for want, r := range map[string]dedup.Result{
		"ran":                         {Outcome: dedup.Ran, Unprotected: true, Shadow: true},
		"ran unprotected_total":       {Outcome: dedup.Ran, Unprotected: true},
		"ran unrecorded_total":        {Outcome: dedup.Ran, Unrecorded: true},
		"skipped":                     {Outcome: dedup.Skipped},
		"deferred":                    {Outcome: dedup.Deferred, Err: dedup.ErrBusy},
		"deferred not_started_total":  {Outcome: dedup.Deferred, Err: dedup.NotStarted(nil)},
		"deferred (held back)":        {Outcome: dedup.Deferred, Err: dedup.NotStarted(retry.ErrPaused)},
		"failed (with a delay)":       {Outcome: dedup.Failed, Err: dedup.RetryAfter(dedup.NotStarted(nil), time.Second)},
		"deferred store_errors_total": {Outcome: dedup.Deferred, Err: &store.Error{}},
		"dead":                        {Outcome: dedup.Dead},
		"failed":                      {Outcome: dedup.Failed},
		"failed cancelled_total":      {Outcome: dedup.Failed, Canceled: true},
		"skipped conflicts_total":     {Outcome: dedup.Skipped, Conflict: true},
		"dead conflicts_total":        {Outcome: dedup.Dead, Err: dedup.ErrConflict, Conflict: true},
		"ran keyless_total":           {Outcome: dedup.Ran},
	} {
		table := metrics.NewTable(nothing)
		table.Count(&dedup.Event{Key: store.Key{Topic: "t", ID: "1"}, Result: r, Fallback: strings.Contains(want, "keyless")})
		var got []string
		table.Each(func(_ string, c metrics.Counter, n int64) {
			if n > 0 {
				got = append(got, cmp.Or(c.Outcome, c.Name))
			}
		})
		if counters, _, _ := strings.Cut(want, " ("); strings.Join(got, " ") != counters {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestTopicsAreBoundedAndValidText(t *testing.T) {
	topics := 0
	table := metrics.NewTable(func(topic string) int {
		if topics++; !utf8.ValidString(topic) {
			t.Errorf("got the label %q, which Prometheus rejects", topic)
		}
		return 0
	})
	for i := range 2 * metrics.MaxTopics {
		table.Count(&dedup.Event{Key: store.Key{Topic: fmt.Sprint("\xff", i)}})
	}
	if topics != metrics.MaxTopics+1 {
		t.Errorf("got %d topics, want MaxTopics and one for the others", topics)
	}
}

type gauges []store.Gauge

func (g gauges) Gauges() []store.Gauge { return g }

func TestTopicsOfGaugesAreBoundedAndValidText(t *testing.T) {
	var all gauges
	for i := range 2 * metrics.MaxTopics {
		all = append(all, contract.PauseGauges(fmt.Sprint("\xff", i), i == metrics.MaxTopics+1, false)...)
	}
	got := metrics.NewTable(nothing).Gauges(all)
	if len(got) != 2*(metrics.MaxTopics+1) {
		t.Errorf("got %d gauges, want two each for MaxTopics and for the others", len(got))
	}
	for _, g := range got {
		if !utf8.ValidString(g.Topic) || (g.Value == 1) != (g.Name == "paused" && g.Topic == "(others)") {
			t.Errorf("got %+v, want a valid label, and only the others to be paused", g)
		}
	}
}

func TestEachAlertFiresAndNoneInAHealthyHour(t *testing.T) {
	promtool := filepath.Join(testserver.Shared(t, "DEDUP_TEST_PROMETHEUS"), "promtool")
	if out, err := exec.Command(promtool, "test", "rules", "testdata/alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestEachAlertHasATestAndARunbook(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(read("../../alerts.yml"), -1) {
		for file, want := range map[string]string{
			"testdata/alerts_test.yml": `alertname="` + alert[1] + `"`,
			"../../../docs/runbook.md": "### " + alert[1] + "\n",
			"../../alerts.yml":         "runbook.md#" + strings.ToLower(alert[1]) + "\n",
		} {
			if !strings.Contains(read(file), want) {
				t.Errorf("%s lacks %q", file, want)
			}
		}
	}
}
