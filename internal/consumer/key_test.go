package consumer_test

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestOutcomeOfFailedKeyOrFingerprint(t *testing.T) {
	const (
		usual   = time.Second
		longest = time.Hour
	)
	const (
		retry = consumer.Retry
		dead  = consumer.DeadLetter
	)
	down := errors.New("the registry is down")
	later := dedup.RetryAfter(down, time.Minute)
	fails := func(err error) *key.Extractor { return key.Func(func(*key.Message) (string, error) { return "", err }) }
	for name, c := range map[string]struct {
		f         *key.Extractor
		missing   key.Missing
		mode      dedup.Mode
		unordered bool
		action    consumer.Action
		delay     time.Duration
	}{
		"not JSON":             {f: key.JSON("no"), action: dead},
		"several KEYS":         {f: key.Template("v2:{keys}"), action: dead},
		"without order":        {f: key.JSON("no"), unordered: true, action: retry, delay: usual},
		"MissingRetry":         {f: key.JSON("no"), missing: key.MissingRetry, action: retry, delay: usual},
		"MissingRun":           {f: key.JSON("no"), missing: key.MissingRun, action: dead},
		"shadow mode":          {f: key.JSON("no"), mode: dedup.Shadow, action: consumer.Acknowledge},
		"the user's error":     {f: fails(down), action: retry, delay: usual},
		"Permanent":            {f: fails(dedup.Permanent(later)), missing: key.MissingRetry, action: dead},
		"RetryAfter":           {f: fails(later), missing: key.MissingDeadLetter, action: retry, delay: time.Minute},
		"NotStarted":           {f: fails(dedup.NotStarted(down)), missing: key.MissingDeadLetter, action: retry, delay: usual},
		"a delay over the cap": {f: fails(dedup.RetryAfter(down, 2*longest)), action: retry, delay: longest},
		"a nil pointer":        {f: fails((*fs.PathError)(nil)), action: retry, delay: usual},
	} {
		for field, topic := range map[string]key.Topic{
			"key": {Key: c.f}, "fingerprint": {Key: key.MessageID(), Fingerprint: c.f},
		} {
			t.Run(name+"/"+field, func(t *testing.T) {
				b := broker
				b.Ordered = !c.unordered
				b.MaxRetryAfter = longest
				topic.Name = "orders"
				topic.MissingKey = c.missing
				topic.Policy.Mode = c.mode
				for _, it := range processUnreadable(t, b, topic) {
					var retries int
					action, delay := consumer.NextAction(&it.Result, false, []time.Duration{usual}, &retries, new(int))
					if action != c.action || delay != c.delay || (retries == 1) != (action == retry) {
						t.Errorf("got action %d, %v and %d retries, want %d and %v", action, delay, retries, c.action, c.delay)
					}
				}
			})
		}
	}
}

// processUnreadable processes a message with two KEYS and a body that is not JSON: once alone, and twice in a batch.
func processUnreadable(t *testing.T, b consumer.Broker[message], topic key.Topic) []*consumer.Item[message] {
	t.Helper()
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	c, err := consumer.New(b, s, consumer.Options{
		Group: "billing", Topics: []key.Topic{topic}, Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.Handlers.Set("orders", &consumer.Handler[message]{One: func(context.Context, message) error { return nil }})
	m := message{id: "1", topic: "orders", keys: "A1 A2", body: "<order>"}
	items := c.NewBatch([]message{m, m, m}).Items
	c.Process(t.Context(), items[:1], 1)
	c.Process(t.Context(), items[1:], 1)
	return items
}
