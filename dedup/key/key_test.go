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
		{"a UTF-8 mark", path("id"), message("\ufeff{}"), "", "not JSON: it starts with a UTF-8 byte order mark"},
		{"UTF-16LE", path("id"), message("\xff\xfe1\x00"), "", "not JSON: it starts with a UTF-16 byte order mark"},
		{"UTF-16BE", path("id"), message("\xfe\xff\x001"), "", "not JSON: it starts with a UTF-16 byte order mark"},
		{"only the position", path("id"), message(`{"id":secret}`), "", "not JSON: syntax error at byte 7 of 13: fix"},
		{"a schema prefix", path("id"), message("\x00\x00\x00\x00\x01{}"), "", "syntax error at byte 1 of 7"},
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

// Stores hold the hashes of these texts, so they must never change.
func TestFingerprintOfAnArrayOrObject(t *testing.T) {
	t.Parallel()
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	of := func(e *key.Extractor) *key.Extractor { return key.Func(e.ExtractFingerprint) }
	whole := of(key.JSON("v"))
	v := func(value string) *key.Message { return message(`{"no":"A1","v":` + value + `}`) }
	fallback := key.Func(func(m *key.Message) (string, error) {
		if value, err := key.JSON("v").Extract(m); err == nil {
			return value, nil
		}
		return key.JSON("v.sum").Extract(m)
	})
	runKeyCases(t, []keyCase{
		{"a scalar is as in a key", whole, v(`"1.0"`), "1.0", ""},
		{"members are sorted", whole, v(`[ {"sku": "tea",` + "\r\n" + `"n" : 1 } ]`), `[{"n":1,"sku":"tea"}]`, ""},
		{"nested members are sorted", whole, v(`{"b":{"d":[ ],"c":{ }},"a":0}`), `{"a":0,"b":{"c":{},"d":[]}}`, ""},
		{"elements keep order and type", whole, v(`[2 ,"1",null ,true,false ]`), `[2,"1",null,true,false]`, ""},
		{"numbers stay", whole, v(`[9007199254740993,1.0,1e999,-0]`), `[9007199254740993,1.0,1e999,-0]`, ""},
		{"plain strings", whole, v(`{"a":"茶/<😀\"�"}`), `{"a":"\u8336/<\U0001f600\"\ufffd"}`, ""},
		{"escapes", whole, v(`{"\u0061":"\u8336\/\u003c\ud83d\ude00\u0022\uFFFD"}`),
			`{"a":"\u8336/<\U0001f600\"\ufffd"}`, ""},
		{"lone surrogates and GBK stay apart", whole, v(`["\ud800","` + "\xb2\xe8" + `"]`), `["\ud800","\xb2\xe8"]`, ""},
		{"an equal repeat counts once", whole, v(`{"n":[1],"n":[ 1 ]}`), `{"n":[1]}`, ""},
		{"a different repeat is rejected", whole, v(`[{"n":1,"\u006e":2}]`), "", "repeated with different values"},
		{"a repeat in a multipath", of(key.JSON("[no,v]")), v(`1,"v":2`), "", "repeated with different values"},
		{"fields in brackets", of(key.JSON("[no, v.n]")), v(`{"n":1}`), "", "use a template"},
		{"fields of each element", of(key.JSON("v.#.{a,b}")), v(`[{"n":1}]`), "", "use a template"},
		{"one of two lists", of(key.JSON("[old,v].0")), v(`[ 1 ]`), "[1]", ""},
		{"nested lists of nothing", of(key.JSON("v.#.l.#.typo")), v(`[{"l":[{}]},{"l":[]}]`), "", ""},
		{"an empty array", whole, v(`[ ]`), "[]", ""},
		{"a path that matches nothing is missing", of(key.JSON("v.#.typo")), v(`[{"n":1}]`), "", ""},
		{"a field of each element", of(key.JSON("v.#.n")), v(`[{"n":1},{"n":2}]`), "[1,2]", ""},
		{"the whole body", of(key.JSON("@this")), message(" {\"b\":1, \"a\":2}\n"), `{"a":2,"b":1}`, ""},
		{"the deepest value", whole, v(nested(64)), nested(64), ""},
		{"one level more", whole, v(nested(65)), "", "more than 64 levels"},
		{"a string that is not JSON", of(key.JSON("v.@fromstr")), v(`"[1,"`), "", "the value is not JSON"},
		{"in a template", of(key.Template("{json:v}/{json:no}")), v(`[ "a/b" ]`), `["a%2Fb"]/A1`, ""},
		{"in a function", of(key.Func(key.JSON("v").Extract)), v(`[ 1 ]`), "[1]", ""},
		{"a function that handles the error", of(fallback), v(`{"sum":5}`), "5", ""},
	})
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
		{`{"a":[{"b":1,"b":2}],"a":[]}`, "a.0.b"}, {`{"a":{"b":"\\"},"\u0061":{"c":1}}`, `[a.b,a.c].#(!=0)`},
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
		checkSpacing(t, body)
	})
}

func checkSpacing(t *testing.T, body string) {
	var indented bytes.Buffer
	if json.Indent(&indented, []byte(body), "", " ") != nil {
		return
	}
	want, _ := key.JSON("@this").ExtractFingerprint(message(body))
	if got, err := key.JSON("@this").ExtractFingerprint(message(indented.String())); got != want {
		t.Fatalf("the fingerprint of the indented body: got %q, %v, want %q", got, err, want)
	}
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
