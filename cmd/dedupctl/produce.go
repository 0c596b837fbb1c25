package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// placeholder is replaced by the message's key in --body.
const placeholder = "{key}"

// produceFlags are the flags of "dedupctl produce".
type series struct {
	topic, key, tag string
	body, file      string
	content         []byte // the content of --file
	count, resend   int
}

func (t *tool) produce() *cobra.Command {
	var s series
	var file string
	c := newVerb("produce", "Send test messages",
		func(ctx context.Context, _ []string) error { return t.runSeries(ctx, file, s) }, "config", "topic", "key")
	f := c.Flags()
	f.StringVarP(&file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&s.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&s.key, "key", "", "`KEY` of the message: set as KEYS and as the property that the configuration names")
	f.StringVar(&s.tag, "tag", "", "`TAG` of the message")
	f.StringVar(&s.body, "body", "", "body as `TEXT`; "+placeholder+" in it is replaced by the message's key\n"+
		`(default {"key":"{key}"})`)
	f.StringVar(&s.file, "file", "", "`FILE` that holds the body, - for the standard input")
	f.IntVar(&s.count, "count", 0, "send `N` messages with the keys KEY-1 to KEY-N instead of one with KEY")
	f.IntVar(&s.resend, "resend", 0, "`PERCENT` of the messages to send once more, each right after itself,\n"+
		"as a new message with the same key")
	return c
}

func (t *tool) runSeries(ctx context.Context, file string, s series) error {
	if err := s.check(); err != nil {
		return err
	}
	c, err := t.load(file)
	if err != nil {
		return err
	}
	if s.file != "" {
		if s.content, err = t.read(s.file); err != nil {
			return fmt.Errorf("--file: %w", err)
		}
	}
	return t.send(ctx, c, s)
}

func (s series) check() error {
	var wrong []string
	for _, w := range []struct {
		when bool
		text string
	}{
		{strings.ContainsAny(s.key, " \x01\x02"), "--key holds a blank or a control character; KEYS allows neither"},
		{s.body != "" && s.file != "", "--body and --file are both set, want one of the two"},
		{s.count < 0, "--count is below zero"},
		{s.resend < 0 || s.resend > 100, "--resend wants a percentage from 0 to 100"},
	} {
		if w.when {
			wrong = append(wrong, w.text)
		}
	}
	if len(wrong) > 0 {
		return usageError("produce: " + strings.Join(wrong, ", "))
	}
	return nil
}

func (t *tool) read(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(t.stdin)
	}
	return os.ReadFile(file)
}

// send sends the test messages to RocketMQ or Kafka.
func (t *tool) send(ctx context.Context, c config.Config, s series) (err error) {
	if text := unconfigured(c, s.topic); text != "" {
		t.log.Warn("dedupctl: " + text + ", so the key is set only as KEYS")
	}
	if c.UsesKafka() {
		return t.sendKafka(ctx, c, s)
	}
	if err := open.NameServers(ctx, c); err != nil {
		return err
	}
	p, err := startProducer(c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Shutdown()) }()
	first, err := s.message(c, s.keyOf(1))
	if err != nil {
		return err
	}
	if problem := unfound(c, s.topic, first); problem != "" {
		t.log.Warn("dedupctl: " + problem)
	}
	return t.sendAll(s, func(key string) error {
		m, err := s.message(c, key)
		if err == nil {
			_, err = p.SendSync(ctx, m)
		}
		return err
	})
}

func startProducer(c config.Config) (rocketmq.Producer, error) {
	p, err := open.Producer(c)
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("producer: %w", err)
	}
	return p, nil
}

// sendAll calls one for each message and each duplicate to send. It prints how many were sent, also after an error.
func (t *tool) sendAll(s series, one func(key string) error) (err error) {
	distinct, resent := 0, 0
	defer func() { fmt.Fprintf(t.stdout, "sent=%d distinct=%d resent=%d\n", distinct+resent, distinct, resent) }()
	send := func(i int, sent *int) bool {
		if err = one(s.keyOf(i)); err != nil {
			err = fmt.Errorf("send %s to %s: %w", s.keyOf(i), s.topic, err)
			return false
		}
		*sent++
		return true
	}
	for i := 1; i <= max(s.count, 1); i++ {
		again := i*s.resend/100 > (i-1)*s.resend/100 // spreads the duplicates evenly, without randomness
		if !send(i, &distinct) || again && !send(i, &resent) {
			return err
		}
	}
	return nil
}

func (s series) keyOf(i int) string {
	if s.count == 0 {
		return s.key
	}
	return fmt.Sprintf("%s-%d", s.key, i)
}

// message builds a RocketMQ test message. The business key goes into KEYS, and also into a property if the topic's
// key setting names one.
func (s series) message(c config.Config, key string) (*primitive.Message, error) {
	body, err := s.bodyFor(key)
	if err != nil {
		return nil, err
	}
	m := open.Message(c, s.topic, body)
	m.WithKeys([]string{key})
	if s.tag != "" {
		m.WithTag(s.tag)
	}
	if name, ok := strings.CutPrefix(expression(c, s.topic), "property:"); ok {
		m.WithProperty(name, key)
	}
	return m, nil
}

func (s series) bodyFor(key string) ([]byte, error) {
	switch {
	case s.file != "":
		return s.content, nil
	case s.body != "":
		return []byte(strings.ReplaceAll(s.body, placeholder, key)), nil
	}
	return json.Marshal(map[string]string{"key": key})
}

// keyExpression returns the configured key setting of a topic, or "" if it has none.
func expression(c config.Config, topic string) string {
	for _, t := range c.Topics {
		if t.Name == topic {
			return t.Key
		}
	}
	return ""
}

// unknownTopicWarning returns a warning if the topic is not in the configuration, and "" otherwise.
func unconfigured(c config.Config, topic string) string {
	var names []string
	for _, t := range c.Topics {
		names = append(names, t.Name)
	}
	if slices.Contains(names, topic) {
		return ""
	}
	return fmt.Sprintf("topic %s is not in the configuration: its consumers take %s only",
		topic, strings.Join(names, ", "))
}

// missingKeyWarning returns a warning if consumers would find no business key in the message, and "" otherwise.
func unfound(c config.Config, topic string, m *primitive.Message) string {
	if !telling(expression(c, topic)) {
		return "" // the topic uses message IDs, which every message has
	}
	if _, err := keyOf(c, topic, m); err != nil {
		return err.Error() + "; see --body"
	}
	return ""
}
