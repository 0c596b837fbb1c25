package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Limits of the result of Admin.Messages.
const (
	maxMessages = 100
	maxBody     = 64 << 10
)

var errNoBroker = fmt.Errorf("admin: this needs Options.Broker: %w", errors.ErrUnsupported)

// HasBroker reports whether Options.Broker is set, which Messages and a Replay need.
func (a *Admin) HasBroker() bool { return a.options.Broker != nil }

// Messages searches the broker for the messages with the business key k.ID, and returns up to 100, the oldest first.
// The other parts of k narrow the search if they are set. It reads the latest depth messages of each queue; 0 means
// 100,000. That can take minutes, so give ctx a deadline.
//
// A message and its retries, replays and dead letters are returned as one Message, without Send and with the first
// 64 KiB of the body. An error means that there may be more messages: those found so far are returned with it.
func (a *Admin) Messages(ctx context.Context, k store.Key, depth int) (found []Message, _ error) {
	if !a.HasBroker() {
		return nil, errNoBroker
	}
	keys, err := a.keysInTopics(ctx, k)
	if err != nil {
		return nil, err
	}
	search, full := Search{Keys: keys, Depth: cmp.Or(depth, settings.ReplayDepth), All: true}, false
	err = a.options.Broker.Search(ctx, search, func(m Message) bool {
		if !m.has(k) {
			return true
		}
		i := slices.IndexFunc(found, func(f Message) bool { return f.Number == m.Number && f.Key == m.Key })
		switch {
		case i >= 0:
			found[i].merge(m)
		case len(found) == maxMessages:
			full = true
		default:
			m.Send, m.Size, m.Body = nil, len(m.Body), shortened(m.Body)
			m.ID = printable(m.ID, "") // a producer can choose the ID
			found = append(found, m)
		}
		return true
	})
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("the time is over; the broker is down or slow, or has many messages: %w", err)
	}
	if full {
		err = errors.Join(err, fmt.Errorf("more than %d messages have this key", maxMessages))
	}
	slices.SortFunc(found, func(a, b Message) int { return cmp.Or(a.Sent.Compare(b.Sent), cmp.Compare(a.ID, b.ID)) })
	return found, err
}

// shortened returns a copy of up to maxBody bytes of a body. It does not cut a UTF-8 character in two.
func shortened(body []byte) []byte {
	n := min(len(body), maxBody)
	for n < len(body) && n > maxBody-utf8.UTFMax && !utf8.RuneStart(body[n]) {
		n--
	}
	return bytes.Clone(body[:n])
}

// keysInTopics returns k if it has a topic, and otherwise a key with its ID for each known topic.
func (a *Admin) keysInTopics(ctx context.Context, k store.Key) ([]store.Key, error) {
	if k.Topic != "" {
		return []store.Key{k}, nil
	}
	reports, err := a.reports(ctx)
	if err != nil {
		return nil, err
	}
	keys, _ := a.candidateKeys(reports, "", k.ID)
	keys = slices.DeleteFunc(keys, func(k store.Key) bool { return k.Topic == report.OtherTopics })
	if len(keys) == 0 {
		return nil, errors.New("no topic is known: name the topic, or give the whole key")
	}
	return keys, nil
}

// has reports whether the key of m has the ID of k, and those other parts of k that are set.
func (m *Message) has(k store.Key) bool {
	if m.Key.ID != k.ID && m.Key.Bounded().ID != k.Bounded().ID {
		return false
	}
	got, want := m.Key.Bounded(), k.Bounded()
	return cmp.Or(want.Application, got.Application) == got.Application &&
		cmp.Or(want.Topic, got.Topic) == got.Topic && cmp.Or(want.Tag, got.Tag) == got.Tag
}

// merge adds what a retry, a dead letter or the original of the same message tells.
func (m *Message) merge(other Message) {
	m.Retries, m.Dead = max(m.Retries, other.Retries), m.Dead || other.Dead
	if other.Sent.Before(m.Sent) {
		m.Sent = other.Sent
	}
}

// Text returns the body as text that is safe to print. Line feeds and tabs stay; other invisible characters, and
// bytes that are not UTF-8, are escaped as in Go, such as \x1b.
func (m Message) Text() string { return printable(string(m.Body), "\n\t") }

// printable escapes all invisible characters of text but those in keep.
func printable(text, keep string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if r != utf8.RuneError && unicode.IsGraphic(r) || strings.ContainsRune(keep, r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		}
		text = text[size:]
	}
	return b.String()
}
