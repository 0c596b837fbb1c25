package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

// placeholder is the text in --body that is replaced by each message's business key.
const placeholder = "{key}"

// produceFlags are the flags of "dedupctl produce".
type produceFlags struct {
	topic, key, tag string
	body, file      string
	lines           string
	nameServers     string
	content         []byte // the content of --file
	count, resend   int
}

func (t *tool) produce() *cobra.Command {
	var fl produceFlags
	var file string
	c := newVerb("produce", "Send test messages",
		func(ctx context.Context, _ []string) error { return t.runProduce(ctx, file, fl) }, "topic")
	f := c.Flags()
	f.StringVarP(&file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&fl.nameServers, "name-server", "", "`HOST:PORT` of RocketMQ's name servers, in place of --config")
	f.StringVar(&fl.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&fl.key, "key", "", "`KEY` of the message: set as KEYS and as the property that the configuration names")
	f.StringVar(&fl.tag, "tag", "", "`TAG` of the message")
	f.StringVar(&fl.body, "body", "", "body as `TEXT`; "+placeholder+" in it is replaced by the message's key\n"+
		`(default {"key":"{key}"})`)
	f.StringVar(&fl.file, "file", "", "`FILE` that holds the body, - for the standard input")
	f.StringVar(&fl.lines, "lines", "", "`FILE` with one body on each line, in place of --key; - for the standard input")
	f.IntVar(&fl.count, "count", 0, "send `N` messages with the keys KEY-1 to KEY-N instead of one with KEY")
	f.IntVar(&fl.resend, "resend", 0, "`PERCENT` of the messages to send once more, each right after itself,\n"+
		"as a new message with the same key")
	return c
}

func (t *tool) runProduce(ctx context.Context, file string, fl produceFlags) error {
	if err := fl.check(file); err != nil {
		return err
	}
	c, err := t.producerConfig(file, fl)
	if err != nil {
		return err
	}
	if fl.lines != "" {
		return t.sendLines(ctx, c, fl)
	}
	if fl.file != "" {
		if fl.content, err = t.read(fl.file); err != nil {
			return fmt.Errorf("--file: %w", err)
		}
	}
	return t.send(ctx, c, fl)
}

// producerConfig loads the configuration file, or makes a configuration from --name-server and --topic.
func (t *tool) producerConfig(file string, fl produceFlags) (config.Config, error) {
	if file != "" {
		return t.loadConfig(file)
	}
	c := config.Default()
	c.RocketMQ.NameServers = splitAddresses(fl.nameServers)
	c.RocketMQ.Group = "dedupctl-produce"
	c.Application = c.RocketMQ.Group
	c.Store.Type = "memory" // it is never opened
	c.Topics = []config.Topic{{Name: fl.topic}}
	if problems := problemsOf(c.Validate()); problems != nil {
		inFlags := strings.NewReplacer("config: ", "produce: ", "topics[0].name", "--topic",
			"rocketmq.name_servers", "--name-server")
		return c, usageError(inFlags.Replace(problems.Error()))
	}
	t.setUpLog(c.Log)
	return c, nil
}

func (fl produceFlags) check(configFile string) error {
	var wrong []string
	refuse := func(when bool, text string) {
		if when {
			wrong = append(wrong, text)
		}
	}
	refuse((configFile == "") == (fl.nameServers == ""), "give either --config FILE or --name-server HOST:PORT")
	refuse((fl.key == "") == (fl.lines == ""), "give either --key KEY or --lines FILE")
	shapesMessages := fl.body != "" || fl.file != "" || fl.count != 0 || fl.resend != 0
	refuse(fl.lines != "" && shapesMessages, "with --lines, leave out --body, --file, --count and --resend")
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

// sender sends one test message to a broker.
type sender func(testMessage) error

// rocketMQSender connects to RocketMQ for "dedupctl produce".
func rocketMQSender(ctx context.Context, c config.Config) (send sender, stop func() error, _ error) {
	if err := checkNameServers(ctx, c); err != nil {
		return nil, nil, err
	}
	p, err := rocketMQProducer(c)
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("producer: %w", err)
	}
	return func(m testMessage) error {
		_, err := p.SendSync(ctx, m.forRocketMQ(c))
		return err
	}, p.Shutdown, nil
}

// newSender connects to the broker of c.
func (fl produceFlags) newSender(ctx context.Context, c config.Config) (send sender, stop func() error, _ error) {
	if !c.UsesKafka() {
		return rocketMQSender(ctx, c)
	}
	if fl.tag != "" {
		return nil, nil, usageError("produce: Kafka has no tags: leave --tag out")
	}
	return kafkaSender(ctx, c)
}

// sendLines sends each line of --lines that is not blank. It prints how many were sent, also after an error.
func (t *tool) sendLines(ctx context.Context, c config.Config, fl produceFlags) (err error) {
	text, err := t.readText(fl.lines)
	if err != nil {
		return fmt.Errorf("--lines: %w", err)
	}
	if warning := unknownTopicWarning(c, fl.topic); warning != "" {
		t.log.Warn("dedupctl: " + warning)
	}
	send, stop, err := fl.newSender(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	sent := 0
	defer func() { fmt.Fprintf(t.stdout, "sent=%d\n", sent) }()
	for i, line := range strings.Split(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		body := []byte(strings.TrimSuffix(line, "\r"))
		if err := send(testMessage{topic: fl.topic, tag: fl.tag, body: body}); err != nil {
			return fmt.Errorf("send line %d to %s: %w", i+1, fl.topic, err)
		}
		sent++
	}
	return nil
}

// readText reads a text file. Editors and shells on Windows may begin one with a byte order mark, or write UTF-16.
func (t *tool) readText(file string) (string, error) {
	content, err := t.read(file)
	if bytes.HasPrefix(content, []byte("\xff\xfe")) {
		return "", errors.New("the text is in UTF-16: save it as UTF-8")
	}
	return strings.TrimPrefix(string(content), "\ufeff"), err
}

// send sends the test messages and their duplicates. It prints how many were sent, also after an error.
func (t *tool) send(ctx context.Context, c config.Config, fl produceFlags) (err error) {
	if text := unknownTopicWarning(c, fl.topic); text != "" {
		t.log.Warn("dedupctl: " + text + ", so the key is set only as KEYS")
	}
	send, stop, err := fl.newSender(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if _, err := fl.message(c, 1).key(c); err != nil && isBusinessKey(keyExpression(c, fl.topic)) {
		t.log.Warn("dedupctl: " + err.Error() + "; see --body")
	}
	distinct := 0
	resent := 0
	defer func() { fmt.Fprintf(t.stdout, "sent=%d distinct=%d resent=%d\n", distinct+resent, distinct, resent) }()
	for distinct < max(fl.count, 1) || resent < distinct*fl.resend/100 {
		number := distinct + 1
		sent := &distinct
		if resent < distinct*fl.resend/100 { // a duplicate of the last message is due
			number = distinct
			sent = &resent
		}
		m := fl.message(c, number)
		if err := send(m); err != nil {
			return fmt.Errorf("send %s to %s: %w", m.keys, fl.topic, err)
		}
		*sent++
	}
	return nil
}

// message builds the test message with the given number, from 1. The business key goes into KEYS or the key of the
// Kafka record, and also into the property NAME if the topic is configured with "key: property:NAME".
func (fl produceFlags) message(c config.Config, number int) testMessage {
	m := testMessage{topic: fl.topic, tag: fl.tag, keys: fl.key}
	if fl.count > 0 {
		m.keys = fmt.Sprintf("%s-%d", fl.key, number)
	}
	if name, ok := strings.CutPrefix(keyExpression(c, fl.topic), "property:"); ok {
		m.properties = map[string]string{name: m.keys}
	}
	switch {
	case fl.file != "":
		m.body = fl.content
	case fl.body != "":
		m.body = []byte(strings.ReplaceAll(fl.body, placeholder, m.keys))
	default:
		m.body, _ = json.Marshal(map[string]string{"key": m.keys}) // strings always encode
	}
	return m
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
