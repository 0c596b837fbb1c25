package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// testKeyFlags are the flags of "dedupctl config test-key".
type testKeyFlags struct {
	file, topic, body, keys, tag string
	properties                   map[string]string
}

func (t *tool) testKey() *cobra.Command {
	fl := testKeyFlags{properties: map[string]string{}}
	c := newVerb("test-key", "Print the key that a message would get",
		func(context.Context, []string) error { return t.printKey(fl) }, "config", "topic")
	f := c.Flags()
	f.StringVarP(&fl.file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&fl.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&fl.body, "body", "", "`FILE` that holds the message's body, - for the standard input")
	f.StringVar(&fl.keys, "keys", "", "KEYS of the message: one `KEY`")
	f.StringVar(&fl.tag, "tag", "", "`TAG` of the message")
	f.Func("property", "`NAME=VALUE` of a property of the message; may be repeated", func(text string) error {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return errors.New("want NAME=VALUE")
		}
		fl.properties[name] = value
		return nil
	})
	return c
}

func (t *tool) printKey(fl testKeyFlags) error {
	c, err := config.Load(fl.file)
	if err != nil {
		return err
	}
	if text := unknownTopicWarning(c, fl.topic); text != "" {
		return usageError("config test-key: " + text)
	}
	var content []byte
	if fl.body != "" {
		if content, err = t.read(fl.body); err != nil {
			return fmt.Errorf("--body: %w", err)
		}
	}
	k, err := fl.key(c, content)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(t.stdout, k)
	return err
}

// key builds the message that the flags describe, and returns the key that consumers would compute for it.
func (fl testKeyFlags) key(c config.Config, body []byte) (store.Key, error) {
	if c.UsesKafka() {
		if fl.tag != "" {
			return store.Key{}, usageError("config test-key: Kafka has no tags: leave --tag out")
		}
		return kafkaKey(c, &kgo.Record{Topic: fl.topic, Key: []byte(fl.keys), Value: body, Headers: headers(fl.properties)})
	}
	m := open.Message(c, fl.topic, body)
	m.WithProperties(fl.properties)
	if fl.keys != "" {
		m.WithKeys([]string{fl.keys})
	}
	if fl.tag != "" {
		m.WithTag(fl.tag)
	}
	return keyOf(c, fl.topic, m)
}

// isBusinessKey reports whether a topic's "key" setting selects a business key rather than the message ID.
func isBusinessKey(expression string) bool {
	return expression != "" && expression != "default" && expression != "message_id"
}

func errNoKey(topic string) error {
	return fmt.Errorf("no business key: a message that the producer sends again runs again: "+
		"give topic %s a key in the configuration, such as key: json:order.no", topic)
}

func errKeyFailed(topic, expr string, err error) error {
	return fmt.Errorf("no business key: correct the key of topic %s, %s, or the message: %w", topic, expr, err)
}

func errKeyMissing(topic, expr string) error {
	return fmt.Errorf("no business key: %s finds nothing in the message: correct the key of topic %s, or the message",
		expr, topic)
}

// keyOf returns the key that the configured consumers would compute for a RocketMQ message, or an error that says
// why the message has no business key.
func keyOf(c config.Config, topic string, m *primitive.Message) (store.Key, error) {
	expr := keyExpression(c, topic)
	if !isBusinessKey(expr) {
		return store.Key{}, errNoKey(topic)
	}
	arrived := &primitive.MessageExt{MsgId: "(not sent)", OffsetMsgId: "(not sent)"}
	arrived.Topic, arrived.Body = m.Topic, m.Body
	arrived.WithProperties(m.GetProperties())
	d, err := open.Delivery(c, arrived)
	switch {
	case errors.Is(err, listener.ErrKey):
		return store.Key{}, errKeyFailed(topic, expr, err)
	case err != nil:
		return store.Key{}, err
	case d.Fallback:
		return store.Key{}, errKeyMissing(topic, expr)
	}
	return d.Key, nil
}
