package brokertest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// forgery is a property or header that our code reads, with a value that a hostile publisher might give it.
type forgery struct {
	name, value string
	effect      string // the most that any value can do
}

// forgeries lists every property and header that the listeners, package txmsg and the tool read. Add a row when you
// read another one. otherTopic is the topic that the publisher wants to reach, and body is the body of its messages.
//
// Our code also reads these fields, which a Driver cannot forge:
//
//   - The body, the message ID (UNIQ_KEY), the born time and Kafka's key and timestamp identify only their own message
//     or its key. See TestAHugeKeyIsNotKeptInMemory and TestALongErrorIsTruncatedWithoutRevealingASecret.
//   - The retry count makes a message look like a retry; this test retries them all anyway. For a negative one, see
//     TestHowABatchGoesBack, which also repeats a property.
//   - The compression flags and the checksum select a decompressor. See TestDecompressionBombIsNotUnpacked.
//   - The flag is only copied. The broker sets the topic, the queue, the offsets and the store time.
//
// For repeated Kafka headers, see TestTheOriginListsEachTopicOnce. SECURITY.md has what we cannot prevent.
func forgeries(otherTopic, body string) []forgery {
	const (
		ownKey     = "chooses a key in its own topic"
		deadKey    = "chooses a key among dead letters"
		retryTopic = "is read only in our retry and dead-letter topics, where our own header follows it"
	)
	return []forgery{
		{"KEYS", "a b", ownKey},
		{"TAGS", "paid", ownKey},
		{"__SHARDINGKEY", "a", "is passed to the handler"},
		{"TRACE_CONTEXT", "a", "is passed to the handler"},
		{"traceparent", "00-1-2-01", "links its own span"},
		{"tracestate", "a=b", "links its own span"},
		{"RETRY_TOPIC", otherTopic, "is corrected in a retry, or makes it a dead letter"},
		{"ORIGIN_MESSAGE_ID", "FFFF", ownKey},
		{"DEDUP_ORIGIN", "::", ownKey},
		{"DEDUP_QUEUE", "broker/-1", "changes its place among replays"},
		{"DEDUP_SOURCE_TOPIC", otherTopic, deadKey},
		{"DEDUP_COPIES", "-9", "lowers how often it can be republished"},
		{"DEDUP_SENT_BACK", "FFFF -1 0", "delays or dead-letters only itself"},
		{"DEDUP_OVERFLOW", strconv.Itoa(len(body) - 1), "turns its body into properties, but not into RETRY_TOPIC"},
		{"DEDUP_CODEC", "zstd", "makes its own retries unreadable"},
		{"DEDUP_TX", "....", "is read only from a half message"},
		{"DEDUP_TRANSACTIONAL", "true", "gives it its own message ID as a transaction ID"},
		{"dedup-topic", otherTopic, ownKey},
		{"dedup-group", "another", retryTopic},
		{"dedup-place", "0@0@0", retryTopic},
		{"dedup-retries", "-9", retryTopic},
		{"dedup-pause", "1000h", retryTopic},
		{"dedup-error", "forged", retryTopic},
	}
}

// forgedProperties sends each forgery, and a huge value under the same name, through a retry into the dead-letter
// queue. None may run under another topic, hold up other orders, flood the log or keep the tool from replaying.
func forgedProperties(f *Fixture) {
	f.Options.Retries = 1
	var fixed atomic.Bool
	f.Handle = func(ctx context.Context, m Message, _ int) error {
		id := m.Headers[IDHeader]
		if running, _ := dedup.FromContext(ctx); running.Key.Topic != f.Driver.Name(Orders) {
			f.Errorf("%q ran as a message of %.100s", id, running.Key.Topic)
		}
		if fixed.Load() || !strings.HasPrefix(id, "dead") {
			return nil
		}
		return fmt.Errorf("invalid keys %s", m.Headers["KEYS"])
	}
	const queues = 4
	f.Create(Orders, queues)
	if f.Options.WithMails {
		f.Create(Mails, 1)
		f.Cleanup(func() { f.Delete(Mails) })
	}
	f.Consume()
	body := "RETRY_TOPIC\x01" + f.Driver.Name(Mails) + "\x02."
	huge := strings.Repeat("a://:x\t", 4000) // It is the worst case for the search for secrets.
	var forged []Message
	for i, c := range forgeries(f.Driver.Name(Mails), body) {
		for _, value := range []string{c.value, huge} {
			m := Order(fmt.Sprintf("dead: %s of %d bytes %s", c.name, len(value), c.effect))
			m.Queue = i % queues
			m.Body = []byte(body)
			m.Headers[c.name] = value
			forged = append(forged, m)
		}
	}
	genuine := f.SendOrders("dead but genuine", 1)[0] // It is first, because ordered dead letters are replayed in order.
	f.AwaitDeadLetter(genuine)
	f.Send(Orders, forged...)
	f.AwaitRuns(1, f.SendOrders("behind", queues, 0, 1, 2, 3)...)
	f.Await("all dead letters", func() bool { return len(f.Read(DeadLetters)) > len(forged) })
	fixed.Store(true)
	f.Replay(genuine)
	f.AwaitRuns(2+f.Options.Retries, genuine)
	for line := range strings.Lines(f.Logged()) {
		if len(line) > len(huge)/2 {
			f.Errorf("got a log line of %d bytes: %.300s", len(line), line)
		}
	}
}
