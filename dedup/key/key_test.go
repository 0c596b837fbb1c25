package key_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

type properties map[string]string

func (p properties) GetProperty(name string) string { return p[name] }

// message builds a message as it arrives: pairs are property names and values.
func message(body string, pairs ...string) *key.Message {
	p := properties{}
	for i := 0; i < len(pairs); i += 2 {
		p[pairs[i]] = pairs[i+1]
	}
	return &key.Message{
		Topic: "orders", Tag: p["TAGS"], Keys: p["KEYS"], ID: p["UNIQ_KEY"], Body: []byte(body), Source: p,
	}
}

type keyCase struct {
	name string
	key  *key.Extractor
	msg  *key.Message
	want string
	fail string // part of the expected error
}

func runKeyCases(t *testing.T, cases []keyCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			got, err := c.key.Extract(c.msg)
			if got != c.want {
				t.Errorf("key: got %q, want %q", got, c.want)
			}
			if (err != nil) != (c.fail != "") || (err != nil && !strings.Contains(err.Error(), c.fail)) {
				t.Errorf("error: got %v, want one with %q", err, c.fail)
			}
		})
	}
}

func TestKeysAndProperty(t *testing.T) {
	t.Parallel()
	keys := key.Keys()
	property := key.Property
	runKeyCases(t, []keyCase{
		{"KEYS is the key", keys, message("", "KEYS", "A1"), "A1", ""},
		{"separators and braces in KEYS stay", keys, message("", "KEYS", "a:b%{c}"), "a:b%{c}", ""},
		{"an empty name is an error", property(""), message(""), "", "name must not be empty"},
		{"a nil function is an error", key.Func(nil), message(""), "", "has no function"},
		{"no KEYS is no key", keys, message(""), "", ""},
		{"two keys are rejected", keys, message("", "KEYS", "A1 A2"), "", "KEYS contains a space"},
		{"one key and a blank", keys, message("", "KEYS", "A1 "), "A1", ""},
		{"one key and a blank as a property", property("KEYS"), message("", "KEYS", "A1 "), "A1", ""},
		{"one key and a blank in a template", key.Template("{keys}/x"), message("", "KEYS", "A1 "), "A1/x", ""},
		{"two keys and a blank", keys, message("", "KEYS", "A1 A2 "), "", "KEYS contains a space"},
		{"a Kafka key keeps its blank", keys, &key.Message{Keys: "A1 ", WholeKeys: true}, "A1 ", ""},
		{"another property keeps its blank", property("NO"), message("", "NO", "A1 "), "A1 ", ""},
		{"the KEYS property as it is", property("KEYS"), message("", "KEYS", "A1 A2"), "A1 A2", ""},
		{"a user's property", property("ORDER_ID"), message("", "ORDER_ID", "7"), "7", ""},
		{"a property that is missing", property("ORDER_ID"), message("", "order_id", "7"), "", ""},
		{"a property without a name", property(""), message(""), "", "name must not be empty"},
	})
}

func TestJSON(t *testing.T) {
	t.Parallel()
	path := key.JSON
	runKeyCases(t, []keyCase{
		{"a string", path("order.no"), message(`{"order":{"no":"A1"}}`), "A1", ""},
		{"an escaped string", path("no"), message(`{"no":"订\u5355\n\"1\""}`), "订单\n\"1\"", ""},
		{"half a character stays as it is written", path("no"), message(`{"no":"\ud800"}`), `"\ud800"`, ""},
		{"an element of an array", path("items.1.id"), message(`{"items":[{"id":1},{"id":2}]}`), "2", ""},
		{"a long integer keeps its digits", path("id"), message(`{"id":9223372036854775807}`), "9223372036854775807", ""},
		{"a number stays as it is written", path("id"), message(`{"id":1.50e3}`), "1.50e3", ""},
		{"a truth value", path("ok"), message(`{"ok":false}`), "false", ""},
		{"a count", path("items.#"), message(`{"items":[1,2,3]}`), "3", ""},
		{"two different values are rejected", path("id"), message(`{"id":"1","id":"2"}`), "", "key.JSON id: a field"},
		{"the old name of a renamed field", path("[o.id,o.no].0"), message(`{"o":{"no":"A1"}}`), "A1", ""},
		{"the new name of a renamed field", path("[o.id,o.no].0"), message(`{"o":{"id":"A1"}}`), "A1", ""},
		{"neither name is no key", path("[o.id,o.no].0"), message(`{"o":{}}`), "", ""},
		{"null is no key", path("id"), message(`{"id":null}`), "", ""},
		{"an empty string is no key", path("id"), message(`{"id":""}`), "", ""},
		{"a missing path is no key", path("order.no"), message(`{"order":7}`), "", ""},
		{"an object is rejected", path("order"), message(`{"order":{}}`), "", "must be a string or a number"},
		{"an array is rejected", path("items"), message(`{"items":[]}`), "", "must be a string or a number"},
		{"an empty body has no key", path("id"), message(""), "", ""},
		{"a truncated body is rejected", path("id"), message(`{"id":"A1","x":`), "", "not JSON"},
		{"garbage after the value is rejected", path("id"), message(`{"id":"A1"} x`), "", "not JSON"},
		{"no path", path(""), message(`{}`), "", "path is required"},
	})
}

func TestDeeplyNestedBodyIsRejectedAndNotFatal(t *testing.T) {
	t.Parallel()
	const depth = 8 << 20
	for _, body := range [][]byte{
		bytes.Repeat([]byte("["), depth),
		append(bytes.Repeat([]byte("["), depth), bytes.Repeat([]byte("]"), depth)...),
		bytes.Repeat([]byte(`{"a":`), depth/5),
	} {
		if got, err := key.JSON("a.b").Extract(&key.Message{Body: body}); got != "" || err == nil {
			t.Errorf("got %q, %v, want an error", got, err)
		}
	}
	wide := `{"id":"A1","list":[` + strings.Repeat(`[],`, 20_000) + `[]]}`
	if got, err := key.JSON("id").Extract(message(wide)); got != "A1" || err != nil {
		t.Errorf("a wide body: got %q, %v, want A1", got, err)
	}
}

func TestKeysDoNotAliasTheBody(t *testing.T) {
	t.Parallel()
	for _, expr := range []string{"json:no", "json:id", "{json:no}:{json:id}"} {
		m := message(`{"no":"A1","id":17}`)
		spare := append(m.Body, "next message"...)
		m.Body = spare[:len(m.Body):len(spare)]
		got, err := parsed(t, expr).Extract(m)
		if err != nil {
			t.Fatal(err)
		}
		if string(spare[len(m.Body):]) != "next message" {
			t.Errorf("%s: wrote behind the body", expr)
		}
		before := strings.Clone(got)
		for i := range m.Body {
			m.Body[i] = 'x'
		}
		if got != before {
			t.Errorf("%s: the key changed with the body: got %q, want %q", expr, got, before)
		}
	}
}

func TestMessageIDMatchesTheClient(t *testing.T) {
	t.Parallel()
	const id = "FD0000000000000000000000000000027A4A30946E0997966B320000" // of a Java producer
	runKeyCases(t, []keyCase{{"ID", key.MessageID(), message("x", "UNIQ_KEY", id), id, ""}})
}

// FuzzJSON compares with encoding/json, and shows that no path and no
// body panics.
func FuzzJSON(f *testing.F) {
	for _, seed := range []struct{ body, path string }{
		{`{"no":"A1"}`, "no"}, {`{"no":1}`, "no"}, {`{"no":null}`, "no"}, {`[1,"x"]`, "1"}, {`{`, "no"},
		{`{"a":{"b":[1]}}`, "a.b.0"}, {`{"a":"\ud800"}`, "a"}, {`{"a":1}`, "@pretty"}, {`{"a":[{"b":1}]}`, "a.#(b==1).b"},
		{`{"a":1}`, "{a,a}"}, {`{"a":1}`, "@this|@join:{"}, {`"A"`, "@fromstr"}, {`{"no":{}}`, "no"},
		{`{"a":[{"b":1,"b":2}],"a":[]}`, "a.0.b"}, {`{"a":{"b":"\\"},"\u0061":{"c":1}}`, `[a.b,a.c].#(!="")`},
		{`["\u0061"]`, `#(\)|!{).a`},
	} {
		f.Add(seed.body, seed.path)
	}
	f.Fuzz(func(t *testing.T, body, path string) {
		_, err := key.JSON(path).Extract(message(body))
		if err == nil && body != "" && !json.Valid([]byte(body)) {
			t.Fatalf("accepted a body that is not JSON")
		}
		checkMember(t, body)
	})
}

func checkMember(t *testing.T, body string) {
	var record map[string]any
	decoder := json.NewDecoder(strings.NewReader(body))
	decoder.UseNumber()
	if !json.Valid([]byte(body)) || decoder.Decode(&record) != nil || strings.Count(body, `"no"`) != 1 ||
		strings.Contains(body, `\`) || !utf8.ValidString(body) {
		return // only bodies in which both readers must see the same member
	}
	got, err := key.JSON("no").Extract(message(body))
	switch want := record["no"].(type) {
	case nil:
		if got != "" || err != nil {
			t.Fatalf("got %q, %v, want no key", got, err)
		}
	case map[string]any, []any:
		if err == nil {
			t.Fatalf("got %q, want an error", got)
		}
	default:
		if got != fmt.Sprint(want) || err != nil {
			t.Fatalf("got %q, %v, want %v", got, err, want)
		}
	}
}

func BenchmarkKey(b *testing.B) {
	body := `{"event":"paid","order":{"no":"A20240001","lines":[` + strings.Repeat(`{"sku":"x-1","n":2},`, 40) +
		`{"sku":"y","n":1}]},"at":"2024-05-01T10:00:00Z"}`
	m := message(body, "KEYS", "A20240001", "UNIQ_KEY", "FD0000000000000000000000000000027A4A30946E0997966B320000")
	for _, expr := range []string{"keys", "json:order.no", "{topic}:{json:order.no}"} {
		of := parsed(b, expr)
		b.Run(expr, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				if k, err := of.Extract(m); k == "" || err != nil {
					b.Fatal(k, err)
				}
			}
		})
	}
}

func ExampleJSON() {
	number := key.JSON("order.no")
	fmt.Println(number.Extract(&key.Message{Body: []byte(`{"order": {"no": 9007199254740993, "total": "12.50"}}`)}))
	// Output: 9007199254740993 <nil>
}

func ExampleFunc() {
	ofShop := key.Func(func(m *key.Message) (string, error) {
		return m.Property("SHOP") + "/" + m.Keys, nil
	})
	fmt.Println(ofShop.Extract(&key.Message{Keys: "A1", Source: properties{"SHOP": "berlin"}}))
	// Output: berlin/A1 <nil>
}
