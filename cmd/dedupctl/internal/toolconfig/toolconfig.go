// Package toolconfig builds dedupctl's configuration from its connection flags, the environment and a file. Start with
// [Flags]. It does not connect to any server.
package toolconfig

import (
	"errors"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

// LoadPartly reads a file for a command that needs only part of it. It returns the problems that prevented a value from
// being read, such as a misspelled key.
func LoadPartly(file string) (c config.Config, unread config.Problems) {
	c, err := config.Load(file)
	if err == nil {
		return c, nil
	}
	invalid := ProblemsOf(c.Validate())
	for _, p := range ProblemsOf(err) {
		if !slices.Contains(invalid, p) {
			unread = append(unread, p)
		}
	}
	return c, unread
}

// wholeFile is the field of a problem that belongs to no key, such as a syntax error.
const wholeFile = ""

// inSections returns the problems of the given top-level sections, or nil if they have none.
func inSections(problems config.Problems, sections ...string) error {
	var found config.Problems
	for _, p := range problems {
		if section, _, _ := strings.Cut(p.Field, "."); slices.Contains(sections, section) {
			found = append(found, p)
		}
	}
	if found == nil {
		return nil
	}
	return found
}

// ProblemsOf returns an error as a list of problems, which is empty for nil.
func ProblemsOf(err error) config.Problems {
	problems, ok := errors.AsType[config.Problems](err)
	if err != nil && !ok {
		return config.Problems{{Text: err.Error()}}
	}
	return problems
}

// TopicNames returns the names of the configured topics.
func TopicNames(c config.Config) (names []string) {
	for _, t := range c.Topics {
		names = append(names, t.Name)
	}
	return names
}

// NamesBroker reports whether c has the address of a name server or of a Kafka broker.
func NamesBroker(c config.Config) bool { return len(c.RocketMQ.NameServers)+len(c.Kafka.Brokers) > 0 }
