package consume

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// testKeyCommand is "dedupctl config test-key".
type testKeyCommand struct {
	*cli.Tool
	testMessage
	file, bodyFile string
}

// NewTestKeyCommand returns "dedupctl config test-key".
func NewTestKeyCommand(t *cli.Tool) *cobra.Command {
	o := &testKeyCommand{Tool: t, properties: map[string]string{}}
	c := cli.NewVerb("test-key", "Print the key that a message would get", o.run, "config", "topic")
	f := c.Flags()
	f.StringVarP(&o.file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&o.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&o.bodyFile, "body", "", "`FILE` that holds the message's body, - for the standard input")
	f.StringVar(&o.keys, "keys", "", "KEYS of the message: one `KEY`")
	f.StringVar(&o.tag, "tag", "", "`TAG` of the message")
	f.Func("property", "`NAME=VALUE` of a property of the message; may be repeated", func(text string) error {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return errors.New("must be NAME=VALUE")
		}
		if earlier, repeated := o.properties[name]; repeated && earlier != value {
			return cli.UsageError("--property " + name + " was given different values: pass it once")
		}
		o.properties[name] = value
		return nil
	})
	return c
}

func (o *testKeyCommand) run(context.Context, []string) error {
	c, err := config.Load(o.file)
	if err != nil {
		return err
	}
	if text := unknownTopicWarning(c, o.topic); text != "" {
		return cli.UsageError("config test-key: " + text)
	}
	if err := checkNoFunction("config test-key", topicNamed(c, o.topic)); err != nil {
		return err
	}
	c, _ = saved.ReplaceCustom(c) // Only other topics can have functions.
	if c.UsesKafka() && o.tag != "" {
		return cli.UsageError("config test-key: Kafka does not support tags: remove --tag")
	}
	if o.bodyFile != "" {
		if o.body, err = o.ReadBody(o.bodyFile); err != nil {
			return fmt.Errorf("--body: %w", err)
		}
	}
	k, err := acceptedKey(c, o.testMessage)
	if err == nil {
		_, err = fmt.Fprintln(o.Stdout, k)
		if keyexpr.IsUnset(k.ID) {
			fmt.Fprintln(o.Stderr, "warning: the ID looks unset, and all such orders share this key; check the producer")
		}
		return err
	}
	withoutMark := o.testMessage
	withoutMark.body = textfile.Decode(o.body)
	if k, errWithoutMark := acceptedKey(c, withoutMark); errWithoutMark == nil {
		return fmt.Errorf("a real message with this byte order mark fails; as UTF-8 without the mark, its key is %v\n%w",
			k, err)
	}
	return err
}

// acceptedKey returns the key of a message, or an error if its key or its fingerprint cannot be computed.
func acceptedKey(c config.Config, m testMessage) (store.Key, error) {
	k, err := m.key(c)
	if err != nil {
		return k, err
	}
	if err := checkFingerprint(c, m); err != nil {
		return k, fmt.Errorf("check the message, or the fingerprint setting of topic %s: %w", m.topic, err)
	}
	return k, nil
}

// checkFingerprint returns an error if the fingerprint of a configured topic fails on the message. A missing field is
// an error too, because it may be misspelled.
func checkFingerprint(c config.Config, m testMessage) error {
	topic := topicNamed(c, m.topic)
	f, err := topic.ParseFingerprint()
	if f == nil {
		return err
	}
	_, missing, err := consumer.FingerprintValue(f, m.fields(c))
	if missing {
		return fmt.Errorf("a field used by %s is missing", topic.Fingerprint)
	}
	return err
}
