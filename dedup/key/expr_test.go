package key_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
)

func parsed(t testing.TB, expr string) *key.Extractor {
	t.Helper()
	f, err := key.Parse(expr, key.MessageID())
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestParse(t *testing.T) {
	t.Parallel()
	full := message(`{"order":{"no":17}}`, "KEYS", "K1", "TAGS", "paid", "SHOP", "s:1", "UNIQ_KEY", "U1")
	bare := message(`{}`)
	const hashOfABC = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	runKeyCases(t, []keyCase{
		{"keys", parsed(t, "keys"), full, "K1", ""},
		{"a property", parsed(t, "property:SHOP"), full, "s:1", ""},
		{"a JSON path", parsed(t, "json:order.no"), full, "17", ""},
		{"the body", parsed(t, "body"), message("abc"), hashOfABC, ""},
		{"the body as a piece", parsed(t, "v2:{body}"), message("abc"), "v2:" + hashOfABC, ""},
		{"an empty body is no key", parsed(t, "body"), message(""), "", ""},
		{"a body that is a number", parsed(t, "json:@this"), message("12345678901234567890"), "12345678901234567890", ""},
		{"message id", parsed(t, "message_id"), full, "U1", ""},
		{"default", parsed(t, "default"), full, "U1", ""},
		{"the last piece stays as it is", parsed(t, "{topic}:{property:SHOP}"), full, "orders:s:1", ""},
		{"an earlier piece is escaped", parsed(t, "{property:SHOP}:{keys}"), full, "s%3A1:K1", ""},
		{"only the separator that follows is escaped", parsed(t, "{property:SHOP}-{keys}"), full, "s:1-K1", ""},
		{"text around pieces", parsed(t, "<{tag}|{message_id}>"), full, "<paid|U1>", ""},
		{"text of letters before the only piece", parsed(t, "order{keys}s"), full, "orderK1s", ""},
		{"literal braces", parsed(t, "{{{keys}}}"), full, "{K1}", ""},
		{"alternatives", parsed(t, "json:order.id || property:SHOP"), full, "s:1", ""},
		{"alternatives without spaces", parsed(t, "{tag}/{json:order.id||json:order.no}"), full, "paid/17", ""},
		{"no alternative is set", parsed(t, "{topic}/{json:order.id || json:order.no}"), bare, "", ""},
		{"|| in a string", parsed(t, `json:l.#(t=="a||b").id || json:no`), message(`{"l":[{"t":"a||b","id":1}]}`), "1", ""},
		{"an escaped ||", parsed(t, `json:a\|\|b`), message(`{"a||b":1}`), "1", ""},
		{"|| as constant text", parsed(t, "{keys} || {tag}"), full, "K1 || paid", ""},
		{"a missing piece is no key", parsed(t, "{topic}:{tag}:{keys}"), bare, "", ""},
		{"a failing piece is an error", parsed(t, "{topic}:{json:order}"), full, "", "must be a string or a number"},
	})
}

func TestParseSaysWhatIsAllowed(t *testing.T) {
	t.Parallel()
	for expr, want := range map[string]string{
		"":                        "must be keys, property:NAME, json:PATH, body, message_id, default, or a template",
		"KEYS":                    "must be keys, property:NAME",
		"msgid":                   "must be keys, property:NAME",
		"uuid:x":                  "must be keys, property:NAME",
		"property:":               "must be followed by a name",
		"json:":                   "must be followed by a name",
		"json: order.no":          "no surrounding spaces",
		"json:order.{no,id}":      "braces are not allowed in a json: expression",
		"property:{topic}":        "braces are not allowed in a property: expression",
		"topic":                   "many messages share this value",
		"{topic}":                 "all messages would have the same key",
		"{topic}:{tag}":           "all messages would have the same key",
		"{{keys}}":                "write {keys}",
		"{topic}:{nme}":           "unknown placeholder {nme}: must be {topic}, {tag}, {keys}",
		"{default}:{keys}":        "unknown placeholder {default}",
		"{property:}:{keys}":      "must be followed by a name",
		"{topic}{keys}":           "missing separator",
		"{topic}and{keys}":        "missing separator",
		"{topic}%{keys}":          "missing separator",
		"{topic}、{keys}":          "missing separator",
		"{topic}:{keys":           "unmatched {",
		"{topic:{keys}}":          "unmatched {",
		"{keys}}":                 "unmatched }",
		"}{keys}":                 "unmatched }",
		"{json:a.{b,c}}":          "unmatched {",
		"prefix-{":                "unmatched {",
		"{topic}:{json: order.n}": "no surrounding spaces",

		"json:order.id || order.no": `"order.no" cannot be an alternative: write json:PATH or property:NAME on each side`,
		"order.id || json:order.no": "as in json:order.id || json:order.no",
		"{topic}/{json:id || no}":   "as in json:order.id || json:order.no",
		"json:id ||":                "on each side",
		"json:id ||| json:no":       "on each side",
		"json:id | json:no":         "write json:id || json:no",
		"json:id｜｜json:no":          "write json:id || json:no",
		"json:id || json:$.no":      "JSONPath",
		"json:id || {json:no}":      "braces are not allowed",
		"json:id || keys":           "on RocketMQ, write property:KEYS",
		"json:id || message_id":     "it would hide a typo",
		"{json:id || topic}":        "it would hide a typo",
		"json:id || default":        "it would hide a typo",

		`json:[a,b].#(!="")`:           "skips numbers, so a numeric ID would have no key",
		`{json:[a,b].#(!="")#|#(!=0)}`: `write json:order.id || json:order.no`,
	} {
		if _, err := key.Parse(expr, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", expr, err, want)
		}
	}
}

func TestFirstOf(t *testing.T) {
	t.Parallel()
	id, no := key.JSON("id"), key.JSON("no")
	custom := key.Func(func(m *key.Message) (string, error) { return m.Keys, nil })
	runKeyCases(t, []keyCase{
		{"a nil UUID", key.FirstOf(id, no), message(`{"id":"00000000-0000-0000-0000-000000000000","no":7}`), "7", ""},
		{"zero bytes", key.FirstOf(key.Property("ID"), no), message(`{"no":7}`, "ID", "\x00\x00"), "7", ""},
		{"a repeated field", key.FirstOf(id, no), message(`{"id":1,"id":2,"no":7}`), "", "repeated"},
		{"a repeated second field", key.FirstOf(id, no), message(`{"no":1,"no":2}`), "", "repeated"},
		{"an object", key.FirstOf(id, no), message(`{"id":{},"no":7}`), "", "must be a string or a number"},
		{"no JSON after a property", key.FirstOf(key.Property("ID"), no), message(`{"no":7`), "", "not JSON"},
		{"no JSON is not read", key.FirstOf(key.Property("KEYS"), no), message(`{`, "KEYS", "A1 "), "A1", ""},
		{"a function", key.FirstOf(id, custom), message(``, "KEYS", "A1"), "A1", ""},
		{"a function's zero", key.FirstOf(custom, key.FirstOf(id, no)), message(`{"no":7}`, "KEYS", "0"), "7", ""},
		{"one alternative", key.FirstOf(id), message(`{"id":1}`), "", "at least two"},
		{"nil", key.FirstOf(id, nil), message(`{"id":1}`), "", "no nil"},
		{"an invalid one", key.FirstOf(id, key.JSON("")), message(`{"id":1}`), "", "a path is required"},
		{"Keys", key.FirstOf(id, key.Keys()), message(`{"id":1}`), "", "property:KEYS"},
		{"the body", key.FirstOf(id, key.Body()), message(`{"id":1}`), "", "hide a typo"},
		{"a default key", key.FirstOf(id, keyexpr.MarkDefault(key.Func(id.Extract))), message(`{}`), "", "hide a typo"},
		{"a template", key.FirstOf(id, key.Template("json:no={json:no}")), message(`{}`), "", "cannot be an alternative"},
		{"|| in a path", key.JSON("id || no"), message(`{"id":1}`), "", "key.FirstOf("},
	})
	for want, e := range map[string]*key.Extractor{
		"json:id || json:no || property:ID": key.FirstOf(key.FirstOf(id, no), key.Property("ID")),
		"json:id || json:no":                parsed(t, "json:id||  json:no "),
		"{tag}/{json:id || json:no}":        parsed(t, "{tag}/{json:id||json:no}"),
		"":                                  key.FirstOf(id, custom),
	} {
		if got, err := e.Expression(); got != want || err != nil {
			t.Errorf("got the expression %q and %v, want %q", got, err, want)
		}
	}
	if got, err := key.FirstOf(id, no).ExtractFingerprint(message(`{"no":[1, 2]}`)); got != "[1,2]" || err != nil {
		t.Errorf("got the fingerprint %q and %v, want [1,2]", got, err)
	}
}

func TestAFieldThatBecameConstantTextIsRejected(t *testing.T) {
	t.Parallel()
	for want, templates := range map[string][]string{
		"write {json:no},": {
			"{json:shop}/json:no", "{json:shop}/{{json:no}}", "{json:shop}:json:no", "{json:shop}_json:no",
			"{json:shop}/{{ json:no }}", "{json:shop}/｛json:no｝", "{json:shop}/json：no", "{json:shop}/｛json：no｝",
			"{json:shop}/$json:no", "{json:shop}/${{json:no}}", "{json:shop}/(json:no)", "{json:shop}/[json:no]",
			"{json:shop}/JSON: no", "v2:json:no:{json:shop}", "order:json:no/{json:shop}", "{keys}-json:no-{tag}",
			"{{json:no}}", "｛json:no｝", "{topic}:json:no", "{json:shop}/【json:no】",
			"{json:shop}/{{no}}", "{json:shop}/｛no｝", "prod:json:no:{json:shop}",
		},
		"write {json:订单.编号},":    {"{keys}/json:订单.编号"},
		"write {json:[a,b].0},":  {"{keys}/json:[a,b].0", "{keys}/{{json:[a,b].0}}"},
		"write {property:X-No},": {"{keys}/property:X-No", "{keys}/{{property:X-No}}"},
		"write {keys},":          {"{json:shop}/{{keys}}", "{json:shop}/｛keys｝"},
		"write {body},":          {"{json:shop}/{{body}}"},
		"write {tag},":           {"{{tag}}/{keys}"},
		"write {message_id},":    {"{json:shop}/{{message_id}}", "{json:shop}/message_id"},
		"as in {json:shop}/{json:no}": {
			"{json:shop/json:no}", "{json:shop｝/｛json:no}", "{json:shop｝:｛json:no}", "{property:shop, json:no}",
			"{json:a-json:b}", "{json:a|json:b}", "{json:a，json:b}",
		},
		"write {json:order.no},": {
			"{json:shop}/{{order.no}}", "{json:shop}/{{ .order.no }}", "{json:shop}/$.order.no",
			"$.order.no/{json:shop}", "{topic}/｛order.no｝/{json:shop}",
		},
		"write {json:订单号},":        {"{json:shop}/{{订单号}}", "{json:shop}/｛订单号｝"},
		"write {json:v1.no},":      {"{json:shop}/json:v1.no"},
		"write {property:tenant},": {"orders/property:tenant/{json:no}"},
		"write {json:no_},":        {"{json:shop}/json:no_"},
		"is read as part of a field's name": {
			"{json:items【0】.id}", "{json:items［0］.id}", "{json:＄.order.no}", "{json:order。no}", "{json:订单。编号}", "{json:a。_id}",
			"{json:“order.no”}",
		},
	} {
		for _, template := range templates {
			_, errFile := key.Parse(template, nil)
			_, errGo := key.Template(template).Expression()
			if !strings.Contains(fmt.Sprint(errFile), want) || !strings.Contains(fmt.Sprint(errGo), want) {
				t.Errorf("%s: got %v and %v, want errors with %q", template, errFile, errGo, want)
			}
		}
	}
}

func TestConstantTextThatCanBeMeantKeepsItsKey(t *testing.T) {
	t.Parallel()
	for _, form := range []string{
		"v2:%s", "urn:body:%s", "urn:json:%s", "geojson:v1/%s", "keys:%s",
		"%s/keys", "%s.json", "$%s", "json:no=%s", "订单：%s", "app.v2/{{orders}}:%s", "{{订单}}:%s", "{{orders}}:%s", "{{%s}}",
	} {
		want := fmt.Sprintf(strings.NewReplacer("{{", "{", "}}", "}").Replace(form), "A1")
		got, err := key.Template(fmt.Sprintf(form, "{json:no}")).Extract(message(`{"no":"A1"}`))
		if got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", form, got, err, want)
		}
	}
	parsed(t, "{topic}:{{orders}}:{json:no}")
}

func TestOtherPathSyntaxIsRejectedWithAnExample(t *testing.T) {
	t.Parallel()
	for _, path := range []string{
		"$.order.no", ".order.no", "/order/no", "/a.b/c~1d/0", "list[1].id", "$.list[1][2]", ".list.[1].id", "$[1].id",
		"[1].id", ".[1]", "['no']", `["no"]`, "$['order']['no']", `order["a.b"]`, "list[*].id", ".list[].id", ".",
		"list[*]", "$.list[]", "m[*][*]", "$[*]", "list[-1].id", "$.订单[0]", ".订单", "$['$'].id", "[$.a,$.b].0",
		"[a[1],b].0", "[a,b][0]", "$.list[?(@.sku == 'tea')].id", "$..no", "..no", "list[0:2]", "list[0,1]",
		".list | length", ".a // .b", "$.", "/",
	} {
		_, errGo := key.JSON(path).Expression()
		_, errFile := key.Parse("json:"+path, nil)
		_, errTemplate := key.Template("{keys}/{json:" + path + "}").Expression()
		for err, prefix := range map[error]string{errGo: "", errFile: "json:", errTemplate: "json:"} {
			want := "is not supported: write a path such as " + prefix + "items.0.id;"
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want an error with %q", path, err, want)
			}
		}
	}
}

func TestPathsThatResembleOtherSyntaxKeepTheirKey(t *testing.T) {
	t.Parallel()
	for path, body := range map[string]string{
		"$": `{"$":7}`, "$id": `{"$id":7}`, "_id.$oid": `{"_id":{"$oid":7}}`, "order.$.id": `{"order":{"$":{"id":7}}}`,
		`\$.id`: `{"$":{"id":7}}`, `a\[0]`: `{"a[0]":7}`, `a\[0\]`: `{"a[0]":7}`, `\/a`: `{"/a":7}`, `\.a`: `{".a":7}`,
		`l.#(t=="【1】。5").n`: `{"l":[{"t":"【1】。5","n":7}]}`,
		`a\【0】`:             `{"a【0】":7}`, "【订单】号": `{"【订单】号":7}`,
		"@this..a": `{"":{"a":7}}`, "a/b": `{"a/b":7}`, "data[id]": `{"data[id]":7}`, "..0.a": `{"a":7}`,
		"[a,b].0": `{"b":7}`, "[$id,$].0": `{"$":7}`, "[1,0].0": `[7]`, "l.[0].0": `{"l":[7]}`, "[*].0": `{"a":7}`,
		`[a,b].[#(!=""),#(==~true)].0`: `{"a":"","b":7}`, `[a,b].#(!=0)#|0`: `{"a":0,"b":7}`,
		`[a,!7].0`: `{}`, `[a,![7]].0.0`: `{}`, "[[a],[b]].@flatten.0": `{"b":7}`,
		`l.#(t=="a[0],.b)/json:c").n`: `{"l":[{"t":"a[0],.b)/json:c","n":7}]}`,
		`l.#(t==a[0]).n`:              `{"l":[{"t":"a[0]","n":7}]}`, `l.#[t=="a[0]"].n`: `{"l":[{"t":"a[0]","n":7}]}`,
		"p.@fromstr.id": `{"p":"{\"id\":7}"}`, "@dig:id|0": `{"a":{"id":7}}`, "og:property:id": `{"og:property:id":7}`,
	} {
		for _, expr := range []string{"json:" + path, "{json:" + path + "}"} {
			if got, err := parsed(t, expr).Extract(message(body)); got != "7" || err != nil {
				t.Errorf("%s: got %q, %v, want 7", expr, got, err)
			}
		}
	}
}

func TestTemplateKeepsPairsApart(t *testing.T) {
	t.Parallel()
	values := []string{"a", "a:", ":a", ":", "::", "%", "%3A", "%3a", "%25", "a:b", "a%3Ab", "{", "}", "订单"}
	for _, template := range []string{
		"{property:A}:{property:B}", "{property:A}:x:{property:B}:", "{{{property:A}}}{{{property:B}}}",
	} {
		of := parsed(t, template)
		seen := map[string]string{}
		for _, a := range values {
			for _, b := range values {
				got, err := of.Extract(message("", "A", a, "B", b))
				if err != nil {
					t.Fatal(err)
				}
				pair := fmt.Sprintf("%q %q", a, b)
				if other, taken := seen[got]; taken {
					t.Errorf("%s: %s and %s both give %q", template, other, pair, got)
				}
				seen[got] = pair
			}
		}
	}
}

// FuzzTemplate shows that no template panics and that every accepted one keeps
// different values apart.
func FuzzTemplate(f *testing.F) {
	for _, template := range []string{
		"{property:A}:{property:B}", "{{{property:B}-{property:A}}}", "{topic}/{property:A}", "{", "}}{",
	} {
		f.Add(template, "a", "b", "a:b", "c")
	}
	f.Fuzz(func(t *testing.T, template, a1, b1, a2, b2 string) {
		of, err := key.Parse(template, nil)
		if err != nil {
			return
		}
		k1, err1 := of.Extract(message("{}", "A", a1, "B", b1))
		k2, err2 := of.Extract(message("{}", "A", a2, "B", b2))
		if err1 != nil || err2 != nil || k1 == "" || k2 == "" || strings.Contains(template, "{{") {
			return // no key, or {{property:A}}, which is text
		}
		if split, _ := keyexpr.Split(template); keyexpr.IsTemplate(template) {
			if i := slices.Index(split.Placeholders, "property:A"); i >= 0 && split.Values(k1)[i] != a1 {
				t.Fatalf("%q: got the values %q from %q, want %q", template, split.Values(k1), k1, a1)
			}
		}
		differs := (strings.Contains(template, "{property:A}") && a1 != a2) ||
			(strings.Contains(template, "{property:B}") && b1 != b2)
		if differs && k1 == k2 {
			t.Fatalf("%q: (%q, %q) and (%q, %q) both give %q", template, a1, b1, a2, b2, k1)
		}
	})
}

func ExampleTemplate() {
	number := key.Template("{topic}:{json:order.no}")
	fmt.Println(number.Extract(&key.Message{Topic: "orders", Body: []byte(`{"order":{"no":"A:1"}}`)}))
	fmt.Println(key.Template("{topic}{keys}").Expression())
	// Output:
	// orders:A:1 <nil>
	//  key.Template "{topic}{keys}": missing separator before {keys}: add one, such as a colon
}

func ExampleParse() {
	_, err := key.Parse("{topic}{keys}", nil)
	fmt.Println(err)
	_, err = key.Parse("order.no", nil)
	fmt.Println(strings.Replace(err.Error(), ": must ", ":\nmust ", 1))
	// Output:
	// key "{topic}{keys}": missing separator before {keys}: add one, such as a colon
	// key "order.no":
	// must be keys, property:NAME, json:PATH, body, message_id, default, or a template such as {topic}:{json:order.no}
}
