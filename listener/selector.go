package listener

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

var (
	errSubscribed = errors.New("the consumer has subscribed to this topic already, and would drop the messages of " +
		"the first subscription: subscribe once, with tags such as \"created || paid\"")
	errBroadcasting = errors.New("a broadcasting consumer drops the messages that it cannot finish, and its instances " +
		"would skip each other's: use clustering, with one consumer group for each instance (see docs/brokers.md)")
)

// Tags returns the selector for messages with one of the given tags. Use it with the push consumer's own Subscribe
// if a tag is not ASCII: the client alone would get no message with such a tag. The listener's Subscribe needs none.
func Tags(tags ...string) consumer.MessageSelector {
	s, _ := brokerSelector(consumer.MessageSelector{Expression: strings.Join(tags, " || ")}) // Run reports a bad tag.
	return s
}

// checkSelector returns an error if the client would not get the messages that a subscription asks for.
func checkSelector(s consumer.MessageSelector) error {
	working, err := brokerSelector(s)
	if err == nil && working != s {
		return fmt.Errorf("the client would miss messages with the tags %q: subscribe with the selector of "+
			"listener.Tags, or with the listener's Subscribe", s.Expression)
	}
	return err
}

// brokerSelector rewrites a tag selector so that the broker delivers the messages that it asks for. Rewriting a
// selector twice does no harm.
//
// The broker filters by the hashes of tags. It hashes their UTF-16 units, while the client sends the hashes of
// their UTF-8 bytes, so a tag that is not ASCII would never match. For each such tag an ASCII tag is added that
// has the right hash. The client then compares the tags themselves.
func brokerSelector(s consumer.MessageSelector) (consumer.MessageSelector, error) {
	if s.Type != "" && s.Type != consumer.TAG {
		return s, nil
	}
	s.Type = consumer.TAG // behind a proxy, tags without a type match nothing
	tags := rmq.SplitTags(s.Expression)
	if len(tags) == 0 || slices.Contains(tags, "*") { // the client takes " * " for a tag
		s.Expression = "*"
		return s, nil
	}
	for _, tag := range slices.Clone(tags) {
		if !utf8.ValidString(tag) || strings.ContainsAny(tag, `"\`) || strings.ContainsFunc(tag, unicode.IsControl) {
			return s, fmt.Errorf("the client cannot send the tag %q to the broker, because it does not escape it: "+
				"subscribe to * and compare the tag in the handler", tag)
		}
		if len(tag) != utf8.RuneCountInString(tag) {
			tags = append(tags, tagWithHash(javaHash(tag)))
		}
	}
	if strings.ContainsFunc(s.Expression, func(r rune) bool { return r < ' ' || r > '~' }) {
		s.Expression = strings.Join(tags, " || ")
	}
	return s, nil
}

// javaHash is Java's String.hashCode.
func javaHash(text string) (hash uint32) {
	for _, unit := range utf16.Encode([]rune(text)) {
		hash = 31*hash + uint32(unit)
	}
	return hash
}

// tagWithHash returns an ASCII tag with this hash. The hash reads a string as a number in base 31, and seven
// digits are enough for every 32-bit value.
func tagWithHash(hash uint32) string {
	tag := []byte(rmq.HashTagPrefix + "0000000")
	rest := hash - javaHash(string(tag))
	for i := len(tag) - 1; rest > 0; i-- {
		tag[i] += byte(rest % 31)
		rest /= 31
	}
	return string(tag)
}
