package consume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
)

// placeholder is the text in --body that is replaced by each message's business key.
const placeholder = "{key}"

// produceCommand is "dedupctl produce".
type produceCommand struct {
	*cli.Tool
	connection      toolconfig.Flags
	topic, key, tag string
	body, file      string
	lines           string
	content         []byte // the content of --file
	count, resend   int
	hasKeyFunction  bool // the topic has key: custom, so the tool cannot check the message
}

// NewProduceCommand returns "dedupctl produce".
func NewProduceCommand(t *cli.Tool) *cobra.Command {
	o := &produceCommand{Tool: t}
	c := cli.NewVerb("produce", "Send test messages", o.run, "topic")
	f := c.Flags()
	f.StringVarP(&o.connection.File, "config", "c", "", "configuration `FILE`")
	o.connection.RegisterBroker(f)
	f.StringVar(&o.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&o.key, "key", "", "`KEY` of the message: set as KEYS and as the property named in the configuration")
	f.StringVar(&o.tag, "tag", "", "`TAG` of the message")
	f.StringVar(&o.body, "body", "", "body as `TEXT`; "+placeholder+" in it is replaced by the message's key\n"+
		`(default {"key":"{key}"})`)
	f.StringVar(&o.file, "file", "", "`FILE` that holds the body, - for the standard input")
	f.StringVar(&o.lines, "lines", "", "`FILE` with one body per line, instead of --key; - for the standard input")
	f.IntVar(&o.count, "count", 0, "send `N` messages with the keys KEY-1 to KEY-N instead of one with KEY")
	f.IntVar(&o.resend, "resend", 0, "`PERCENT` of the messages to send a second time, immediately after the original,\n"+
		"as a new message with the same key")
	return c
}

func (o *produceCommand) run(ctx context.Context, _ []string) error {
	if err := o.check(); err != nil {
		return err
	}
	c, err := o.producerConfig()
	if err != nil {
		return err
	}
	c, functions := saved.ReplaceCustom(c)
	o.hasKeyFunction = functions[o.topic].Key
	if o.lines != "" {
		return o.sendLines(ctx, c)
	}
	if o.file != "" {
		if o.content, err = o.ReadBody(o.file); err != nil {
			return fmt.Errorf("--file: %w", err)
		}
	}
	return o.send(ctx, c)
}

// producerConfig loads the configuration file, or builds a configuration from the flags and the environment.
func (o *produceCommand) producerConfig() (config.Config, error) {
	if o.connection.File != "" {
		return o.LoadConfig(o.connection.File)
	}
	c, unread := toolconfig.LoadPartly("")
	o.connection.Group = "dedupctl-produce"
	if err := o.connection.ApplyToConsumer(&c); err != nil {
		return c, err
	}
	c.Store = config.Default().Store
	c.Store.Type = "memory" // it is never opened
	c.Topics = []config.Topic{{Name: o.topic}}
	if problems := slices.Concat(unread, o.connection.AsSource(toolconfig.ProblemsOf(c.Validate()))); len(problems) > 0 {
		inFlags := strings.NewReplacer("config: ", "", "topics[0].name", "--topic")
		return c, cli.UsageError("produce: " + inFlags.Replace(problems.Error()))
	}
	o.SetUpLog(c.Log)
	return c, nil
}

func (o *produceCommand) check() error {
	var wrong []string
	reject := func(when bool, text string) {
		if when {
			wrong = append(wrong, text)
		}
	}
	fl := o.connection
	hasVariable := os.Getenv("DEDUP_ROCKETMQ_NAME_SERVERS")+os.Getenv("DEDUP_KAFKA_BROKERS") != ""
	reject(fl.File+fl.NameServers+fl.Kafka == "" && !hasVariable, toolconfig.AddBroker+" or --config FILE")
	reject(fl.File != "" && fl.NameServers+fl.Namespace+fl.Kafka != "", "--config and the broker flags conflict")
	reject((o.key == "") == (o.lines == ""), "exactly one of --key KEY and --lines FILE is required")
	shapesMessages := o.body != "" || o.file != "" || o.count != 0 || o.resend != 0
	reject(o.lines != "" && shapesMessages, "--lines cannot be combined with --body, --file, --count or --resend")
	reject(strings.ContainsAny(o.key, " \x01\x02"), "--key must not contain spaces or control characters")
	reject(o.body != "" && o.file != "", "--body and --file are mutually exclusive")
	reject(o.count < 0, "--count must not be negative")
	reject(o.resend < 0 || o.resend > 100, "--resend must be a percentage between 0 and 100")
	if len(wrong) > 0 {
		return cli.UsageError("produce: " + strings.Join(wrong, ", "))
	}
	return nil
}

// newSender connects to the broker of c.
func (o *produceCommand) newSender(ctx context.Context, c config.Config) (send sender, stop func() error, _ error) {
	if !c.UsesKafka() {
		return rocketMQSender(ctx, c)
	}
	if o.tag != "" {
		return nil, nil, cli.UsageError("produce: Kafka does not support tags: remove --tag")
	}
	return kafkaSender(ctx, c)
}

// sendLines sends each line of --lines that is not blank. It prints how many were sent, even after an error.
func (o *produceCommand) sendLines(ctx context.Context, c config.Config) (err error) {
	text, err := o.Read(o.lines)
	if err != nil {
		return fmt.Errorf("--lines: %w", err)
	}
	if warning := unknownTopicWarning(c, o.topic); warning != "" {
		o.Log.Warn("dedupctl: " + warning)
	}
	send, stop, err := o.newSender(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	sent := 0
	defer func() { fmt.Fprintf(o.Stdout, "sent=%d\n", sent) }()
	for i, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		body := []byte(strings.TrimSuffix(line, "\r"))
		if err := send(testMessage{topic: o.topic, tag: o.tag, body: body}); err != nil {
			return fmt.Errorf("send line %d to %s: %w", i+1, o.topic, err)
		}
		sent++
	}
	return nil
}

// send sends the test messages and their duplicates. It prints how many were sent, even after an error.
func (o *produceCommand) send(ctx context.Context, c config.Config) (err error) {
	if text := unknownTopicWarning(c, o.topic); text != "" {
		o.Log.Warn("dedupctl: " + text + ", so the key is set only as KEYS")
	}
	send, stop, err := o.newSender(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if !o.hasKeyFunction && isBusinessKey(topicNamed(c, o.topic).Key) {
		if _, err := o.message(c, 1).key(c); err != nil {
			o.Log.Warn("dedupctl: " + err.Error() + "; see --body")
		}
	}
	distinct := 0
	resent := 0
	defer func() { fmt.Fprintf(o.Stdout, "sent=%d distinct=%d resent=%d\n", distinct+resent, distinct, resent) }()
	for distinct < max(o.count, 1) || resent < distinct*o.resend/100 {
		number := distinct + 1
		sent := &distinct
		if resent < distinct*o.resend/100 { // a duplicate of the last message is due
			number = distinct
			sent = &resent
		}
		m := o.message(c, number)
		if err := send(m); err != nil {
			return fmt.Errorf("send %s to %s: %w", m.keys, o.topic, err)
		}
		*sent++
	}
	return nil
}

// message builds the test message with the given number, from 1. The business key goes into KEYS or the key of the
// Kafka record, and also into the properties that the topic takes its key from.
func (o *produceCommand) message(c config.Config, number int) testMessage {
	m := testMessage{topic: o.topic, tag: o.tag, keys: o.key, properties: map[string]string{}}
	if o.count > 0 {
		m.keys = fmt.Sprintf("%s-%d", o.key, number)
	}
	for _, field := range keyFields(topicNamed(c, o.topic).Key) {
		if name, ok := strings.CutPrefix(field, "property:"); ok {
			m.properties[name] = m.keys
		}
	}
	switch {
	case o.file != "":
		m.body = o.content
	case o.body != "":
		m.body = []byte(strings.ReplaceAll(o.body, placeholder, m.keys))
	default:
		m.body, _ = json.Marshal(map[string]string{"key": m.keys}) // strings always encode
	}
	return m
}

// keyFields returns the fields that can hold the whole business key. A key of several values, such as a shop and an
// order, has none.
func keyFields(expression string) []string {
	t, _ := keyexpr.Split(expression) // The configuration has been validated.
	values := slices.DeleteFunc(t.Placeholders, func(p string) bool { return !keyexpr.Varies(p) })
	if len(values) != 1 {
		return nil
	}
	return keyexpr.Alternatives(values[0])
}

// topicNamed returns the settings of a topic, or the zero value if it is not in the configuration.
func topicNamed(c config.Config, name string) config.Topic {
	for _, t := range c.Topics {
		if t.Name == name {
			return t
		}
	}
	return config.Topic{}
}

// unknownTopicWarning returns a warning if the topic is not in the configuration, and "" otherwise.
func unknownTopicWarning(c config.Config, topic string) string {
	names := toolconfig.TopicNames(c)
	if slices.Contains(names, topic) {
		return ""
	}
	return fmt.Sprintf("topic %s is not in the configuration: its consumers only subscribe to %s",
		topic, strings.Join(names, ", "))
}
