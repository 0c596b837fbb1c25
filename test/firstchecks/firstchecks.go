// Package firstchecks runs the runbook's first checks and the rules of metrics/alerts.yml against a consumer group. The
// tests of dedupctl and those of the gRPC listener, which are in different modules, share it.
package firstchecks

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// Tool runs a line of dedupctl with only the group and the addresses, and returns its output and its exit code.
type Tool func(line string) (output string, code int)

// Result is a command's exit code and a pattern that its output must match.
type Result struct {
	Code    int
	Pattern string
}

// Want says what the checks must report. The zero value is a group whose orders are all handled, without any alarm.
type Want struct {
	Stuck, Audit Result
	Findings     []string // all findings of doctor that are more than a note, such as "warning mode"
	Alerts       []string // all alerts that fire
}

// serverWarnings are true of the test servers, which have no replica, skip the disk, and are busy with other tests.
var serverWarnings = []string{
	"warning persistence", "warning binlog", "warning replicas", "warning latency", "warning vacuum",
}

var finding = regexp.MustCompile(`(?m)^(problem|unknown|warning) +(.*?):`)

// Run performs all checks. Pass the metrics of every consumer that the group has had.
//
// It repeats no command after an alarm, because an alarm that ends by itself is a false one too.
func Run(t *testing.T, tool Tool, want Want, consumers ...*Metrics) {
	t.Helper()
	run := func(line string) (string, int) {
		out, code := tool(line)
		t.Logf("$ dedupctl %s\n%sexit code %d", line, out, code)
		return out, code
	}
	checkStuck(t, run, want)
	checkDoctor(t, run, want.Findings)
	checkAudit(t, run, want.Audit)
	CheckAlerts(t, consumers, want.Alerts)
}

func checkStuck(t *testing.T, tool Tool, want Want) {
	out, code := tool("stuck")
	expect(t, "stuck", out, code, cmp.Or(want.Stuck, Result{Pattern: `Nothing is stuck\.`}))
	if strings.Contains(out, "warning:") {
		t.Error("stuck prints a warning")
	}
	if strings.Contains(out, "dedupctl audit") && want.Audit.Code != 0 {
		if out, _ := tool("audit"); !strings.Contains(out, "Messages since") {
			t.Error("stuck suggests an audit, which is rejected")
		}
	}
}

func checkDoctor(t *testing.T, tool Tool, want []string) {
	out, code := tool("doctor")
	var got []string
	for _, match := range finding.FindAllStringSubmatch(out, -1) {
		if name := match[1] + " " + match[2]; !slices.Contains(serverWarnings, name) {
			got = append(got, name)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("doctor: got the findings %q, want %q", got, want)
	}
	verdict := Result{0, `No problem found \(`}
	if slices.ContainsFunc(want, func(name string) bool { return strings.HasPrefix(name, "problem") }) {
		verdict = Result{1, "Action required"}
	}
	expect(t, "doctor", out, code, verdict)
}

// checkAudit repeats the audit while it finds unfinished messages, because consumers commit with a delay.
func checkAudit(t *testing.T, tool Tool, want Result) {
	want.Pattern = cmp.Or(want.Pattern, "all are accounted for")
	for deadline := time.Now().Add(wait.Limit); ; time.Sleep(2 * time.Second) {
		out, code := tool("audit --since 1h")
		unfinished := code == 0 && strings.Contains(out, "not finished yet")
		if !unfinished || regexp.MustCompile(want.Pattern).MatchString(out) || time.Now().After(deadline) {
			expect(t, "audit", out, code, want)
			return
		}
	}
}

func expect(t *testing.T, command, out string, code int, want Result) {
	if code != want.Code || !regexp.MustCompile(want.Pattern).MatchString(out) {
		firstLine, _, _ := strings.Cut(out, "\n")
		t.Errorf("%s: got the exit code %d and %q, want %+v", command, code, firstLine, want)
	}
}
