//go:build unix

package dedupctl

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestDeadLetterFreesTheQueueThatStuckShows(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s = s.variant(t, "consumer.yaml", "rocketmq:", "rocketmq:\n  orderly: true")
		s.consume(t, "case $(cat) in *behind*) ;; *A2*) exit 3;; *) sleep 600;; esac")
		hint := regexp.MustCompile(`dedupctl dead-letter -c \S+ (.*)`)
		for body, why := range map[string]string{
			`{}`: "it has no business key", `{"no":"A1"}`: "is still running", `{"no":"A2"}`: "exit status 3",
		} {
			s.produce(t, "K", "--body", body)
			s.produce(t, "K", "--body", `{"no":"behind"}`)
			listed := shows(t, func() string {
				out, _ := exec.Command(binary, "stuck", "--older-than", "1s", "-c", s.file).CombinedOutput()
				return string(out)
			}, "queue "+s.topic+`\S+ is blocked since`, why)
			if body == `{}` {
				s.awaitOutput(t, "doctor", "problem +stuck: messages that block a queue: 1")
			}
			line := "dead-letter " + strings.NewReplacer("'", "", "WHY", "test").Replace(hint.FindStringSubmatch(listed)[1])
			s.says(t, 2, line, "pass --yes")
			s.says(t, 0, line+" --dry-run", why)
			s.says(t, 1, regexp.MustCompile(` --queue \S+`).ReplaceAllString(line, "")+" -y --queue other", "nothing was changed")
			s.says(t, 0, line+" -y --wait 2m", "is a dead letter")
			s.says(t, 1, line+" -y", "nothing was changed")
		}
		s.awaitOutput(t, "get --timeout 0 A1", "status: +dead", "moved by an operator")
		s.awaitOutput(t, "get --timeout 0 A2", "moved by an operator", "error text: .*exit status 3")
	}, "key: keys", "key: json:no, missing_key: retry", "max_consume_time: 1m", "max_consume_time: 10m")
}
