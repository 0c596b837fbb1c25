//go:build unix

package dedupctl

import (
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAPauseHoldsATopicUntilItIsResumed(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s.consume(t, `test $DEDUP_KEY != bad || exit 65; echo $DEDUP_KEY >>runs`)
		s.produce(t, "bad")
		s.awaitOutput(t, "get bad --timeout 0", "status: +dead")
		pause := "pause " + s.topic + " --reason outage --wait 1m"
		s.says(t, 2, "pause "+s.topic+" -y", "--reason is required")
		s.says(t, 2, "pause typo --reason outage -y", "use one of "+s.topic)
		s.says(t, 2, pause, "pass --yes")
		for _, length := range []string{"0", "-1h", "2000000h"} {
			s.says(t, 2, pause+" -y --for "+length, "positive duration")
		}
		s.says(t, 1, pause+" -y --for 2d", "even a StepOnce")
		s.says(t, 0, pause+" --dry-run", "pauses the topic "+s.topic+" until")
		s.says(t, 0, pause+" -y", "paused; handlers still running: 0")
		s.says(t, 1, pause+" -y --for 40s", "(reason: outage); this requires --force")
		s.says(t, 1, "resume "+s.topic+" -y --force", "(reason: outage)")

		s.produce(t, "K")
		byWhom := "(reason: outage)"
		s.says(t, 1, "replay bad -y --reason fixed", byWhom)
		s.says(t, 0, "dismiss bad -y --reason test", "1 of 1")
		s.says(t, 0, "get bad --timeout 0", byWhom)
		s.says(t, 1, "get K --timeout 0", byWhom)
		s.says(t, 1, "dead-letter 1 -y --reason test", byWhom)
		s.says(t, 0, "audit --recheck 1ms", byWhom)
		s.says(t, 0, "stuck --older-than 1ms", "Nothing is stuck, but consumption is paused")
		s.says(t, 0, "stuck -o json", `"reason":"outage"`)
		s.says(t, 0, "doctor --older-than 1ms", byWhom)
		if got := s.read("runs"); got != "" {
			t.Errorf("got the runs %q during the pause, want none", got)
		}

		s.says(t, 0, "resume "+s.topic+" --dry-run", "ends the pause by ")
		s.says(t, 0, "resume "+s.topic+" -y --wait 1m -o json", `"state":"consuming"`)
		wait.Until(t, "the order runs", func() bool { return s.read("runs") == "K\n" })
	})
}

func TestAForcedResumeEndsThePauseThatBadOrdersHaveCaused(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s.consume(t, "exit 7")
		s.produce(t, "A")
		s.produce(t, "B")
		s.awaitOutput(t, "stuck", `(?s)Stuck: topics paused automatically: 1.*2 with exit status 7`)
		s.says(t, 1, "stuck -o json", `"errors":[{"error":"exit status 7"`)
		s.says(t, 1, "doctor", "problem  pause: the topic "+s.topic)
		s.says(t, 1, "dead-letter 1 -y --reason test", "resume --force")
		resume := "resume " + s.topic + " -y --wait 1m"
		s.says(t, 1, resume, "resume --force")
		s.says(t, 0, resume+" --force", "use up their retries again")
		s.says(t, 0, resume, "No instance has the topic")
	}, "drain_timeout:", "pause_after: 2\ndrain_timeout:")
}

func TestAPauseNamesOldInstancesAndIsAProblemBeyondItsLimit(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.consume(t, "true")
	records, _ := s.auditedStore(t)
	groups, err := status.ReadGroups(t.Context(), records, status.GroupName{}, s.topic)
	if err != nil {
		t.Fatal(err)
	}
	old := groups[0].Versions[0].Settings
	delete(old.Topics[s.topic], status.PauseLimit)
	old.Topics[s.topic]["key"] = "tag" // The instances disagree, which must not stop a pause or a resume.
	w := status.NewWriter(records, s.topic, store.NewOwner())
	w.SetSettings(old, time.Hour)
	if err := w.SendReport(t.Context(), status.ProcessState{}); err != nil {
		t.Fatal(err)
	}
	go func() {
		for sleep.For(t.Context(), time.Second) {
			_ = w.SendReport(t.Context(), status.ProcessState{}) // The next report makes up for a failed one.
		}
	}()
	stdout, _ := once(t, 1, "pause", s.topic, "--reason=outage", "-y", "--wait=1m", "-c", s.file)
	if !strings.Contains(stdout, "too old to obey") || !strings.Contains(stdout, "paused;") {
		t.Errorf("got %q, want one instance that has paused, and one that is too old", stdout)
	}

	long := status.Pause{Topic: s.topic, ID: "long", By: "ann", Reason: "outage", Before: 48 * time.Hour, For: time.Hour}
	if err := records.PutMetadata(t.Context(), []store.Metadata{long.Metadata(groups[0].GroupName)}); err != nil {
		t.Fatal(err)
	}
	s.says(t, 1, "doctor", "problem  pause: the topic "+s.topic)
	s.says(t, 1, "stuck", "Stuck: topics paused beyond their safe limit: 1\n")
	s.says(t, 0, "resume "+s.topic+" -y --wait 1m", "No instance has the topic")
}
