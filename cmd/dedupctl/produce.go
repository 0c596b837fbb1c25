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

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// placeholder is the text in --body that is replaced by each message's business key.
const placeholder = "{key}"

// produceFlags are the flags of "dedupctl produce".
type produceFlags struct {
	topic, key, tag string
	body, file      string
	content         []byte // the content of --file
	count, resend   int
}

func (t *tool) produce() *cobra.Command {
	var fl produceFlags
	var file string
	c := newVerb("produce", "Send test messages",
		func(ctx context.Context, _ []string) error { return t.runProduce(ctx, file, fl) }, "config", "topic", "key")
	f := c.Flags()
	f.StringVarP(&file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&fl.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&fl.key, "key", "", "`KEY` of the message: set as KEYS and as the property that the configuration names")
	f.StringVar(&fl.tag, "tag", "", "`TAG` of the message")
	f.StringVar(&fl.body, "body", "", "body as `TEXT`; "+placeholder+" in it is replaced by the message's key\n"+
		`(default {"key":"{key}"})`)
	f.StringVar(&fl.file, "file", "", "`FILE` that holds the body, - for the standard input")
	f.IntVar(&fl.count, "count", 0, "send `N` messages with the keys KEY-1 to KEY-N instead of one with KEY")
	f.IntVar(&fl.resend, "resend", 0, "`PERCENT` of the messages to send once more, each right after itself,\n"+
		"as a new message with the same key")
	return c
}

func (t *tool) runProduce(ctx context.Context, file string, fl produceFlags) error {
	if err := fl.check(); err != nil {
		return err
	}
	c, err := t.load(file)
	if err != nil {
		return err
	}
	if fl.file != "" {
		if fl.content, err = t.read(fl.file); err != nil {
			return fmt.Errorf("--file: %w", err)
		}
	}
	return t.send(ctx, c, fl)
}

func (fl produceFlags) check() error {
	var wrong []string
	refuse := func(when bool, text string) {
		if when {
			wrong = append(wrong, text)
		}
	}
	refuse(strings.ContainsAny(fl.key, " \x01\x02"), "--key holds a blank or a control character; KEYS allows neither")
	refuse(fl.body != "" && fl.file != "", "--body and --file are both set, want one of the two")
	refuse(fl.count < 0, "--count is below zero")
	refuse(fl.resend < 0 || fl.resend > 100, "--resend wants a percentage from 0 to 100")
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
func (t *tool) send(ctx context.Context, c config.Config, fl produceFlags) (err error) {
	if text := unknownTopicWarning(c, fl.topic); text != "" {
		t.log.Warn("dedupctl: " + text + ", so the key is set only as KEYS")
	}
	if c.UsesKafka() {
		return t.sendKafka(ctx, c, fl)
	}
	if err := open.NameServers(ctx, c); err != nil {
		return err
	}
	p, err := open.Producer(c)
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		return fmt.Errorf("producer: %w", err)
	}
	defer func() { err = errors.Join(err, p.Shutdown()) }()
	first, err := fl.message(c, fl.keyOf(1))
	if err != nil {
		return err
	}
	_, err = keyOf(c, fl.topic, first)
	t.warnOfMissingKey(c, fl.topic, err)
	return t.sendAll(fl, func(key string) error {
		m, err := fl.message(c, key)
		if err == nil {
			_, err = p.SendSync(ctx, m)
		}
		return err
	})
}

// sendAll sends the test messages and their duplicates through one, and prints the counts, even after an error.
func (t *tool) sendAll(fl produceFlags, one func(key string) error) (err error) {
	distinct, resent := 0, 0
	defer func() { fmt.Fprintf(t.stdout, "sent=%d distinct=%d resent=%d\n", distinct+resent, distinct, resent) }()
	send := func(i int, sent *int) bool {
		if err = one(fl.keyOf(i)); err != nil {
			err = fmt.Errorf("send %s to %s: %w", fl.keyOf(i), fl.topic, err)
			return false
		}
		*sent++
		return true
	}
	for i := 1; i <= max(fl.count, 1); i++ {
		again := i*fl.resend/100 > (i-1)*fl.resend/100 // spreads the duplicates evenly, without randomness
		if !send(i, &distinct) || again && !send(i, &resent) {
			return err
		}
	}
	return nil
}

func (fl produceFlags) keyOf(i int) string {
	if fl.count == 0 {
		return fl.key
	}
	return fmt.Sprintf("%s-%d", fl.key, i)
}

// message builds a RocketMQ test message. The business key goes into KEYS, and also into the property NAME if the
// topic is configured with "key: property:NAME".
func (fl produceFlags) message(c config.Config, key string) (*primitive.Message, error) {
	body, err := fl.bodyFor(key)
	if err != nil {
		return nil, err
	}
	m := open.Message(c, fl.topic, body)
	m.WithKeys([]string{key})
	if fl.tag != "" {
		m.WithTag(fl.tag)
	}
	if name, ok := strings.CutPrefix(keyExpression(c, fl.topic), "property:"); ok {
		m.WithProperty(name, key)
	}
	return m, nil
}

func (fl produceFlags) bodyFor(key string) ([]byte, error) {
	switch {
	case fl.file != "":
		return fl.content, nil
	case fl.body != "":
		return []byte(strings.ReplaceAll(fl.body, placeholder, key)), nil
	}
	return json.Marshal(map[string]string{"key": key})
}

// keyExpression returns where a topic's business key is configured to be, such as "json:order.no", or "" if unset.
func keyExpression(c config.Config, topic string) string {
	for _, t := range c.Topics {
		if t.Name == topic {
			return t.Key
		}
	}
	return ""
}

// unknownTopicWarning returns a warning if the topic is not in the configuration, and "" otherwise.
func unknownTopicWarning(c config.Config, topic string) string {
	names := topicNames(c)
	if slices.Contains(names, topic) {
		return ""
	}
	return fmt.Sprintf("topic %s is not in the configuration: its consumers take %s only",
		topic, strings.Join(names, ", "))
}

// warnOfMissingKey logs err, the reason why a test message has no business key, if its topic needs one.
func (t *tool) warnOfMissingKey(c config.Config, topic string, err error) {
	if err != nil && isBusinessKey(keyExpression(c, topic)) {
		t.log.Warn("dedupctl: " + err.Error() + "; see --body")
	}
}

func topicNames(c config.Config) (names []string) {
	for _, t := range c.Topics {
		names = append(names, t.Name)
	}
	return names
}
