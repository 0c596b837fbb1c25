package push

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// allTags selects every message of a topic.
var allTags = consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}

// checkSelector returns an error if the client would not get the messages that a subscription asks for.
func checkSelector(s consumer.MessageSelector) error {
	working, err := BrokerSelector(s)
	if err == nil && working != s {
		return fmt.Errorf("the client would miss messages with the tags %q: build the selector with "+
			"listener.Tags, or use the listener's NewPushConsumer", s.Expression)
	}
	return err
}

// BrokerSelector rewrites a tag selector so that the broker delivers all matching messages. It is idempotent. It
// returns the rewritten selector even with an error, because listener.Tags cannot report one.
//
// Client bug: the broker filters by the hashes of the tags' UTF-16 units, while the client sends the hashes of their
// UTF-8 bytes, so a tag that is not ASCII never matches. For each such tag, an ASCII tag with the expected hash is
// added; the client then compares the tags themselves. The client also treats " * " as a tag, omits the type, and does
// not escape tags (TestClientSendsWrongSelectors).
func BrokerSelector(s consumer.MessageSelector) (consumer.MessageSelector, error) {
	if s.Type != "" && s.Type != consumer.TAG {
		return s, nil
	}
	s.Type = consumer.TAG // behind a proxy, tags without a type match nothing
	tags := rmq.SplitTags(s.Expression)
	if len(tags) == 0 || slices.Contains(tags, "*") { // the client treats " * " as a tag
		s.Expression = "*"
		return s, nil
	}
	err := checkTags(tags)
	for _, tag := range slices.Clone(tags) {
		ascii := len(tag) == utf8.RuneCountInString(tag)
		if extra := tagWithHash(javaHash(tag)); !ascii && !slices.Contains(tags, extra) {
			tags = append(tags, extra)
		}
	}
	if strings.ContainsFunc(s.Expression, func(r rune) bool { return r < ' ' || r > '~' }) {
		s.Expression = strings.Join(tags, " || ")
	}
	return s, err
}

// checkTags returns an error if a tag is mistyped, or if the client cannot send it.
func checkTags(tags []string) error {
	for _, tag := range tags {
		if err := settings.CheckTags(tag); err != nil {
			return fmt.Errorf("tag %q: %w", tag, err)
		}
		if strings.ContainsAny(tag, `"\`) {
			return fmt.Errorf("the tag %q contains characters that the client does not escape: "+
				"subscribe to * and check the tag in the handler", tag)
		}
	}
	return nil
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
