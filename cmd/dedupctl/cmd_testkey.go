package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// testKeyFlags are the flags of "dedupctl config test-key".
type testKeyFlags struct {
	testMessage
	file, bodyFile string
}

func (t *tool) testKey() *cobra.Command {
	fl := testKeyFlags{testMessage: testMessage{properties: map[string]string{}}}
	c := newVerb("test-key", "Print the key that a message would get",
		func(context.Context, []string) error { return t.printKey(fl) }, "config", "topic")
	f := c.Flags()
	f.StringVarP(&fl.file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&fl.topic, "topic", "", "`TOPIC`, without namespace")
	f.StringVar(&fl.bodyFile, "body", "", "`FILE` that holds the message's body, - for the standard input")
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
	if c.UsesKafka() && fl.tag != "" {
		return usageError("config test-key: Kafka has no tags: leave --tag out")
	}
	if fl.bodyFile != "" {
		if fl.body, err = t.read(fl.bodyFile); err != nil {
			return fmt.Errorf("--body: %w", err)
		}
	}
	k, err := fl.key(c)
	if err != nil {
		return err
	}
	if err := checkFingerprint(c, fl.testMessage); err != nil {
		return fmt.Errorf("correct the fingerprint of topic %s, or the message: %w", fl.topic, err)
	}
	_, err = fmt.Fprintln(t.stdout, k)
	return err
}

// checkFingerprint returns an error if the fingerprint of a configured topic fails on the message. A missing field
// is an error too, because it may be misspelt.
func checkFingerprint(c config.Config, m testMessage) error {
	topic := c.Topics[slices.Index(topicNames(c), m.topic)]
	f, err := topic.ParseFingerprint()
	if f == nil {
		return err
	}
	_, missing, err := consumer.FingerprintValue(f, m.fields(c))
	if missing {
		return fmt.Errorf("a field of %s is missing", topic.Fingerprint)
	}
	return err
}
