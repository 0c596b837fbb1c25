package key_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

func TestJSONWithRepeatedField(t *testing.T) {
	t.Parallel()
	const (
		rejected = "rejected"
		existing = "[o.id,o.no].0"
		nonEmpty = `[o.id,o.no].#(%"A*")`
		query    = `l.#(t=="a.\"b").id`
	)
	var cases []keyCase
	for _, c := range []struct{ name, path, body, want string }{
		{"two values", "no", `{"no":"A1","no":"A2"}`, rejected},
		{"white space", "no", " {\n\"no\" : 1 ,\r\n\"no\"\t:\t2 } ", rejected},
		{"the same value", "no", `{"no":"A1","no":"A\u0031"}`, "A1"},
		{"the same string and number", "no", `{"no":"1","no":1}`, "1"},
		{"1 and 1.0", "no", `{"no":1,"no":1.0}`, rejected},
		{"two lone surrogates", "no", `{"no":"\ud800","no":"\ud801"}`, rejected},
		{"null first", "no", `{"no":null,"no":"A1"}`, rejected},
		{"null last", "no", `{"no":"A1","no":null}`, rejected},
		{"an empty string first", "no", `{"no":"","no":"A1"}`, rejected},
		{"an empty string last", "no", `{"no":"A1","no":""}`, rejected},
		{"null and an empty string", "no", `{"no":null,"no":""}`, ""},
		{"an object last", "no", `{"no":null,"no":{}}`, rejected},
		{"two objects", "no", `{"no":{"a":1},"no":{"a":2}}`, rejected},
		{"GBK beside a repeat", "no", "{\"no\":\"\xb2\xe8\",\"x\":1,\"x\":2}", "\xb2\xe8"},
		{"the third value differs", "no", `{"no":1,"no":1,"no":2}`, rejected},
		{"the middle value differs", "no", `{"no":1,"no":2,"no":1}`, rejected},
		{"three equal values", "no", `{"no":1,"no":1,"no":1}`, "1"},
		{"an escaped name", "no", `{"no":1,"n\u006f":2}`, rejected},
		{"two escaped names", "no", `{"\u006Eo":1,"n\u006f":2}`, rejected},
		{"an escaped slash", "a/b", `{"a/b":1,"a\/b":2}`, rejected},
		{"an escaped Chinese name", "单号", `{"单号":1,"\u5355\u53f7":2}`, rejected},
		{"an escaped dot", `a\.b`, `{"a.b":1,"a.b":2}`, rejected},
		{"an escaped dot is not a level", `a\.b`, `{"a.b":1,"a":{"b":1,"b":2}}`, "1"},
		{"a name that starts with @", "@id", `{"@id":1,"@id":2}`, rejected},
		{"a name that is a number", "o.0", `{"o":{"0":1,"0":2}}`, rejected},
		{"another letter case", "t", `{"t":1,"T":9}`, "1"},
		{"another field", "no", `{"no":1,"x":1,"x":2}`, "1"},
		{"the name at another level", "no", `{"l":[{"no":2,"no":3}],"no":1,"o":{"no":4}}`, "1"},
		{"the name in values", "no", `{"a":"no","no":1,"b":"\",\"no\":2"}`, "1"},
		{"brackets and a backslash in a value", "no", `{"no":1,"a":"}[\\","no":2}`, rejected},
		{"a nested field", "o.no", `{"o":{"no":1,"no":2}}`, rejected},
		{"two parents", "o.no", `{"o":{"no":1},"o":{"no":2}}`, rejected},
		{"two parents that agree", "o.no", `{"o":{"no":1,"x":1},"o":{"no":1,"x":2}}`, "1"},
		{"only the first parent has it", "o.no", `{"o":{"no":1},"o":{}}`, rejected},
		{"only the last parent has it", "o.no", `{"o":{},"o":{"no":2}}`, "2"},
		{"the last parent is null", "o.no", `{"o":{"no":1},"o":null,"x":{"no":1}}`, rejected},
		{"neither parent has it", "o.no", `{"o":{},"o":{}}`, ""},
		{"a pipe reads only the first parent", "o|no", `{"o":{},"o":{"no":2}}`, rejected},
		{"in an element", "l.0.id", `{"l":[{"id":1,"id":2}]}`, rejected},
		{"in another element", "l.0.id", `{"l":[{"id":1},{"id":2,"id":3}]}`, "1"},
		{"after elements with commas", "l.2.id", `{"l":[ "a,b" , [1,2] , {"id":1,"id":2} ]}`, rejected},
		{"an empty array last", "l.0", `{"l":[1],"l":[ ]}`, rejected},
		{"in a top-level array", "1.id", `[{},{"id":1,"id":2}]`, rejected},
		{"two arrays", "l.0.id", `{"l":[{"id":1}],"l":[{"id":2}]}`, rejected},
		{"two counts", "l.#", `{"l":[1],"l":[1,2]}`, rejected},
		{"in the match of a query", query, `{"l":[{"t":"a.\"b","id":1,"id":2}]}`, rejected},
		{"outside the match of a query", query, `{"l":[{"id":2,"id":3},{"t":"a.\"b","id":1}]}`, "1"},
		{"the first path of a multipath", existing, `{"o":{"id":1,"id":2}}`, rejected},
		{"the second path of a multipath", existing, `{"o":{"no":1,"no":2}}`, rejected},
		{"the parent in a multipath", existing, `{"o":{"id":1},"o":{"no":2}}`, rejected},
		{"the same value in a multipath", existing, `{"o":{"id":1,"no":2,"id":1}}`, "1"},
		{"a multipath with a query", nonEmpty, `{"o":{"id":"","id":"A1","no":"A2"}}`, rejected},
		{"the same value with a query", nonEmpty, `{"o":{"id":"","no":"A2","no":"A2"}}`, "A2"},
		{"a renamed field", renamed, `{"order":{"id":1,"id":2}}`, rejected},
		{"the same value in a renamed field", renamed, `{"order":{"id":0,"no":2,"no":2}}`, "2"},
		{"a renamed field beside a zero", renamedOrZero, `{"order":{"id":"0","no":1,"no":2}}`, rejected},
		{"a field after two multipaths", `[o,p].[#(no>0),#(id>0)].0.no`, `{"p":{"no":1,"no":2}}`, rejected},
		{"a multipath after a field", "o.[id,no].0", `{"o":{"no":1},"o":{"id":2,"no":1}}`, rejected},
		{"a field after a multipath", "[o,p].0.no", `{"p":{"no":1,"no":2}}`, rejected},
		{"before a modifier", "o.@fromstr.no", `{"o":"{\"no\":1}","o":"{\"no\":2}"}`, rejected},
		{"a modifier without a repeat", "o.@this.no", `{"o":{"no":1},"x":{"o":2}}`, "1"},

		{"tidwall/gjson issue 79", "name", "\n{\n    \"name\": \"Alex\",\n    \"name\": \"Peter\"\n}\n", rejected},
		{"tidwall/gjson issue 393", "a", `{"a":1,"a":2}`, rejected},
		{"dvyukov/go-fuzz-corpus issue 3", "o", `{"o":0,"o":null}`, rejected},
		{"orsinium-labs/valdo pull request 6", "attributes.extra.BAD KEY",
			`{"attributes":{"extra":{"BAD KEY":"x"},"extra":{}}}`, rejected},
	} {
		next := keyCase{name: c.name, key: key.JSON(c.path), msg: message(c.body), want: c.want}
		if c.want == rejected {
			next.want = ""
			next.fail = "key.JSON " + c.path + ": a field on this path is repeated with different values: fix the producer"
		}
		cases = append(cases, next)
	}
	template := key.Template("{json:shop}/{json:no}")
	runKeyCases(t, append(cases, keyCase{"a template", template, message(`{"shop":7,"no":1,"no":2}`), "", "is repeated"}))
}

// TestJSONAgreesWithEncodingJSON checks that an accepted key is the value that a handler finds in a struct and in a
// map. A body may be rejected only if they disagree with gjson, or if the field has different values.
func TestJSONAgreesWithEncodingJSON(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	object := func(member func() string) string {
		members := make([]string, random.IntN(4))
		for i := range members {
			members[i] = member()
		}
		return "{" + strings.Join(members, pick(",", " ,\n")) + "}"
	}
	noise := []string{`"x":"no"`, `"x":"}\\"`, `"x":"\"o\":{"`, `"x":[{"no":"C","no":"D"}]`, `"x":{"o":{"no":"E"}}`}
	extractor := key.JSON("o.no")
	for range 20_000 {
		values := map[string]bool{}
		field := func() string {
			if random.IntN(2) == 0 {
				return pick(noise...)
			}
			value := pick(`"A"`, `"A"`, `"\u0041"`, `"B"`, `""`, "null")
			values[gjson.Parse(value).Str] = true
			return pick(`"no":`, `"no" : `, `"n\u006f":`) + value
		}
		body := object(func() string {
			if random.IntN(3) == 0 {
				return pick(`"o":null`, pick(noise...))
			}
			return pick(`"o":`, `"o": `, `"\u006f":`) + object(field)
		})
		var inStruct struct{ O struct{ No string } }
		var inMap map[string]any
		for _, target := range []any{&inStruct, &inMap} {
			if err := json.Unmarshal([]byte(body), target); err != nil {
				t.Fatal(body, err)
			}
		}
		parent, _ := inMap["o"].(map[string]any)
		want, _ := parent["no"].(string)
		valid := len(values) <= 1 && want == inStruct.O.No && want == gjson.Get(body, "o.no").Str
		if got, err := extractor.Extract(message(body)); valid != (err == nil) || (valid && got != want) {
			t.Fatalf("%s: got %q, %v, want %q or an error (valid: %v)", body, got, err, want, valid)
		}
	}
}

// TestManyRepeatsTakeLinearTime would run for minutes if each repeat caused another scan of the body.
func TestManyRepeatsTakeLinearTime(t *testing.T) {
	t.Parallel()
	for path, member := range map[string]string{
		"no": `"no":1`, "o.no": `"o":{"no":1}`, "l.1.no": `"l":[0,{"no":1}]`, "l.#(no=1).no": `"l":[{"no":1}]`,
	} {
		body := "{" + strings.Repeat(member+",", 100_000) + member + "}"
		if got, err := key.JSON(path).Extract(message(body)); got != "1" || err != nil {
			t.Errorf("%s: got %q, %v, want 1", path, got, err)
		}
	}
}

// orderBody returns a body of about that size, whose items have a field with that name and a note with that text.
func orderBody(size int, keyFirst bool, name, note string) string {
	const order = `"order":{"no":"A20240001","shop":7}`
	item := `{"` + name + `":"L-1001","title":"Green tea, 250 g","count":2,"price":12.5,"note":"` + note + `"}`
	rest := `"note":"` + note + `","items":[` + strings.Repeat(item+",", size/(len(item)+1)-1) + item + "]"
	if keyFirst {
		return "{" + order + "," + rest + "}"
	}
	return "{" + rest + "," + order + "}"
}

func TestCheckForRepeatsDoesNotAllocate(t *testing.T) {
	m := message(orderBody(1<<10, true, "no", `\"a\" \u0026 b`))
	for _, path := range []string{"order.no", "items.1.no", "[order.id,order.no].0", strings.Repeat("long", 10)} {
		extractor := key.JSON(path)
		got := testing.AllocsPerRun(100, func() { _, _ = extractor.Extract(m) }) // Other tests check the result.
		if want := testing.AllocsPerRun(100, func() { gjson.GetBytes(m.Body, path) }); got > want {
			t.Errorf("%s: got %v allocations, want %v", path, got, want)
		}
	}
}

func BenchmarkJSON(b *testing.B) {
	extractor := key.JSON("order.no")
	for _, size := range []int{1 << 10, 1 << 20} {
		for _, position := range []string{"first", "last"} {
			for _, c := range []struct{ kind, name, note string }{
				{"plain", "sku", "leave at the door"},
				{"escapes", "sku", `\"fragile\"\n\u8336`},
				{"ASCII escapes", "sku", `tea \u0026 cups`},
				{"name in items", "no", "leave at the door"},
			} {
				m := message(orderBody(size, position == "first", c.name, c.note))
				b.Run(fmt.Sprintf("%dKB/%s/%s", size>>10, position, c.kind), func(b *testing.B) {
					b.ReportAllocs()
					b.SetBytes(int64(len(m.Body)))
					for b.Loop() {
						if k, err := extractor.Extract(m); k == "" || err != nil {
							b.Fatal(k, err)
						}
					}
				})
			}
		}
	}
}

func BenchmarkFirstOf(b *testing.B) {
	set, unset := key.JSON("order.no"), key.JSON("order.id")
	for _, size := range []int{200, 6 << 10} {
		m := message(orderBody(size, false, "sku", "leave at the door"))
		for name, extractor := range map[string]*key.Extractor{
			"JSON": set, "first": key.FirstOf(set, unset), "second": key.FirstOf(unset, set),
		} {
			b.Run(fmt.Sprintf("%dB/%s", size, name), func(b *testing.B) {
				for b.Loop() {
					if k, err := extractor.Extract(m); k == "" || err != nil {
						b.Fatal(k, err)
					}
				}
			})
		}
	}
}
