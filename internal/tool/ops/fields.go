package ops

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

// FieldValue is a value from a message's body. Text is "" if the body has no such value, or if Err is set.
type FieldValue struct {
	Text string
	Err  error // why the value cannot be read; it never quotes the body
}

// Fields collects values from the bodies of dead letters while their queue is read, so that no body has to be kept. It
// is not safe for concurrent use.
type Fields struct {
	extractors []*key.Extractor
	values     map[queueOffset][]FieldValue
}

type queueOffset struct {
	queue  string
	offset int64
}

// NewFields returns Fields that collect one value for each extractor.
func NewFields(extractors []*key.Extractor) *Fields {
	return &Fields{extractors: extractors, values: map[queueOffset][]FieldValue{}}
}

// Of returns one value for each extractor, or nil if [Admin.DeadLetters] has not seen the entry's message in the queue.
func (f *Fields) Of(e Entry) []FieldValue {
	if e.Message == nil {
		return nil
	}
	return f.values[queueOffset{e.Message.Queue, e.Message.Offset}]
}

// WithFields returns an Admin that fills f when it reads the dead-letter queue. It returns a itself if f is nil.
func (a *Admin) WithFields(f *Fields) *Admin {
	if f == nil || !a.HasBroker() {
		return a
	}
	collecting := *a
	collecting.deadLetters.broker = fieldCollector{a.deadLetters.broker, f}
	return &collecting
}

// fieldCollector is a broker that passes the messages that it reads to Fields.
type fieldCollector struct {
	inspect.Broker
	fields *Fields
}

func (c fieldCollector) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	return c.Broker.Read(ctx, ranges, func(m inspect.Message) bool {
		values := make([]FieldValue, len(c.fields.extractors))
		for i, field := range c.fields.extractors {
			values[i].Text, values[i].Err = field.Extract(&key.Message{Body: m.Body})
		}
		c.fields.values[queueOffset{m.Queue, m.Offset}] = values
		return visit(m)
	})
}
