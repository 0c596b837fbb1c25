package formats

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A failure after an upgrade of Go or of a library means that a stored name or hash has changed. Make the product
// compute the old value again. If only "every rune" fails, that value depends on Go's Unicode tables, as %q does.
func TestNamesAndHashesAreTheSameInEveryVersion(t *testing.T) {
	t.Parallel()
	got := identities(t)
	inEveryVersion(t, "identities.txt", func(*testing.T) string {
		var dump strings.Builder
		for _, name := range slices.Sorted(maps.Keys(got)) {
			fmt.Fprintf(&dump, "%s\t%s\n", name, got[name])
		}
		return dump.String()
	}, func(t *testing.T, dump string) {
		for line := range strings.Lines(dump) {
			name, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
			expect(t, name, got[name], want)
		}
	})
}

// everyRune returns the planes in which Unicode assigns characters, so that a new character changes any value that
// depends on Go's tables.
func everyRune() string { return everyNthRune(1) }

func everyNthRune(n rune) string {
	var all strings.Builder
	for _, plane := range []rune{0, 1, 2, 3, 14} {
		for r := plane << 16; r>>16 == plane; r += n {
			all.WriteRune(r)
		}
	}
	return all.String()
}

// identities returns the values to compare, by name. Add values, but change none.
func identities(t *testing.T) map[string]string {
	all := map[string]string{}
	add := func(name string, value any) {
		text := fmt.Sprintf("%+q", fmt.Sprint(value))
		if len(text) > 1000 {
			text = fmt.Sprintf("sha256 %x", sha256.Sum256([]byte(text)))
		}
		all[name] = text
	}
	for input, text := range map[string]string{
		"ASCII":      "orders",
		"mixed":      "~<&>\"\\: %\x00\xff\u2028订" + recentRunes,
		"every rune": everyRune(),
	} {
		for name, value := range valuesOfText(t, text) {
			add(name+", "+input, value)
		}
	}

	var names []string
	for part := range slices.Chunk([]rune(everyRune()), 60) { // A longer ID would be hashed.
		names = append(names, orderKey(string(part)).String())
	}
	add("names of short keys, every rune", names)

	for name, value := range map[string]string{
		"number":         `1.50e+2`,
		"escapes":        `"\u8ba2\ud83e\udee9\/\n"`,
		"object":         `{"b": [1.0, "1", null, true], "\u0061": {"é": "<\u2028>"}}`,
		"broken Unicode": `["\ud83e", "\ufffd", "` + "\xb6\xa9" + `"]`,
	} {
		add("fingerprint of JSON, "+name, fingerprintOfJSON(t, value))
	}
	add("fingerprint of JSON, every rune", fingerprintOfJSON(t, `["`+everyRune()[0x80:]+`"]`))

	s := newMemory(t)
	deliverReceipt(t, s, newReceipt())
	saved, _, err := steps.Decode(get(t, s, "receipt").Steps)
	must(t, err)
	add("step result", saved)
	return all
}

// valuesOfText returns the names and hashes that the library derives from a text that a user or a producer chooses.
func valuesOfText(t *testing.T, text string) map[string]any {
	k := store.Key{Application: text, Topic: text, Tag: text, ID: text}
	groupName := status.GroupName{Namespace: text, Name: text}
	values := status.Values{"key": text, "lease": status.Text([]time.Duration{time.Millisecond, 90 * time.Second})}
	settings := status.Settings{Group: "billing", Application: "shop", Values: values}
	settings.Topics = map[string]status.Values{"orders": {"key": "keys"}, "*": nil}
	named := status.Settings{Group: text, Application: text, Topics: map[string]status.Values{"orders": nil}}
	var stepKey string
	newGuard(t, newMemory(t)).Deliver(t.Context(), dedup.Delivery{Key: k}, func(ctx context.Context) error {
		stepKey = dedup.StepKey(ctx, text)
		return nil
	})
	return map[string]any{
		"key":              k,
		"key of a message": k.OfDeadLetter(42),
		"KeyGroup":         status.KeyGroup(k),
		"StepKey":          stepKey,
		"fingerprint":      uint64(dedup.FingerprintOf(text)),
		"gRPC default key": grpcmsg.DefaultKey("C0A8", []byte(text)),
		"gRPC number":      grpcmsg.Number(text, []byte(text)),
		"failure ID":       []status.FailureID{status.FailureIDOf(k, 0), status.FailureIDOf(k, 42).With(7)},
		"Settings.Digest":  settings.Digest(),
		"settings entries": entryIDs(t, named.Metadata(time.Hour)...),
		"pause entry":      entryIDs(t, status.Pause{Topic: text}.Metadata(groupName)),
		"reset entry":      entryIDs(t, status.Reset{Application: text, Group: text, Topic: text, Queue: text}.Metadata()),
		"scope entry":      entryIDs(t, status.ScopeOf(k).Metadata(time.Hour)),
		"history entry":    entryIDs(t, status.FirstStart(text, text, nil)),
		"key check entry":  keyCheckEntry(t, text),
	}
}

func entryIDs(t *testing.T, entries ...store.Metadata) (ids []string) {
	if len(entries) == 0 {
		t.Fatal("got no entry, want at least one")
	}
	for _, e := range entries {
		ids = append(ids, e.Group+" / "+e.Name)
	}
	return ids
}

// keyCheckEntry returns the group and the name under which an application registers its key setting.
func keyCheckEntry(t *testing.T, application string) []string {
	r := newRecorder(newMemory(t))
	setting := func(string) keycheck.Setting {
		return keycheck.Setting{Name: "json:<订单>" + recentRunes, SameAs: []string{"keys"}}
	}
	k := store.Key{Application: application, Topic: "orders", ID: "A1"}
	checked := keycheck.New(r, application, setting, quiet).Store()
	must(t, newGuard(t, checked).Deliver(t.Context(), dedup.Delivery{Key: k}, succeed).Err)
	var entries []store.Metadata
	for id := range r.lines {
		entries = append(entries, store.Metadata{Group: id[0], Name: id[1]})
	}
	return slices.Sorted(slices.Values(entryIDs(t, entries...)))
}

func fingerprintOfJSON(t *testing.T, value string) string {
	text, err := key.JSON("v").ExtractFingerprint(&key.Message{Body: []byte(`{"v": ` + value + `}`)})
	must(t, err)
	return text
}
