package storetest

import (
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// unusualKeys returns keys with separators, odd bytes and extreme lengths, which a store could garble in Get or Scan.
func (x *tester) unusualKeys() []store.Key {
	var keys []store.Key
	longest := x.h.MaxPart
	for _, part := range []string{
		"plain", "ABC", "abc", "abc ", " abc", "a:b", "a%3Ab", "%", "{a}", "a|b", "a/b", "a,b", "\x00", "a\x00", "\xff\xfe",
		"\xc3", "订单-9", "😀", "\r\n", "'", "\\", "\"", "~", "~~", "~a", "~~a", "a~",
		strings.Repeat("x", longest), "~" + strings.Repeat("x", longest-1), strings.Repeat("\x00", longest),
		strings.Repeat("x", longest+1), "~" + strings.Repeat("x", longest),
	} {
		keys = append(keys,
			store.Key{Application: x.app, Topic: "t", Tag: "", ID: part},
			store.Key{Application: x.app, Topic: part, Tag: part, ID: "1"})
	}
	return keys
}

// displayedKey returns a key as Get and Scan must show it: with each part that is too long replaced by its digest.
func (x *tester) displayedKey(k store.Key) (seen store.Key, hashed bool) {
	seen = k
	bounded := k.Bounded()
	for part, digest := range map[*string]string{
		&seen.Application: bounded.Application, &seen.Topic: bounded.Topic, &seen.Tag: bounded.Tag, &seen.ID: bounded.ID,
	} {
		if len(*part) > x.h.MaxPart {
			*part = digest
			hashed = true
		}
	}
	return seen, hashed
}

// similarKeys returns keys that differ from k in one part only, or that would match k as a pattern.
func similarKeys(k store.Key) []store.Key {
	keys := []store.Key{k, k, k}
	keys[0].Application = k.Application + "2"
	keys[1].Topic = "refunds"
	keys[2].Tag = ""
	for _, id := range []string{strings.ToUpper(k.ID), k.ID + " ", k.ID + ":", k.ID + "b", "%", "*"} {
		keys = append(keys, store.Key{Application: k.Application, Topic: k.Topic, Tag: k.Tag, ID: id})
	}
	return keys
}

func invalidKeys(k store.Key) map[string]store.Key {
	return map[string]store.Key{
		"no application": {Topic: k.Topic, ID: k.ID},
		"no topic":       {Application: k.Application, ID: k.ID},
		"no id":          {Application: k.Application, Topic: k.Topic},
	}
}
