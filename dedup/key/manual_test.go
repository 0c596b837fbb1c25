package key_test

import (
	"fmt"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

// The paths that earlier manuals gave for a renamed field. The second one also skips the string "0".
const (
	renamed       = `[order.id,order.no].[#(!=""),#(==~true)].0`
	renamedOrZero = `[order.id,order.no].#(!=0)#|[#(!=""),#(==~true)].0`
)

// Stores hold these keys. If a new gjson changes one, the changelog needs an upgrade step.
func TestTheManualsPathsKeepTheirKeys(t *testing.T) {
	t.Parallel()
	const (
		canal   = "{json:database}/{json:table}/{json:type}/{json:data.0.id}/{json:data.0.version}"
		maxwell = "{json:gtid}/{json:[xoffset,commit].0}"
		inText  = "json:payload.@fromstr.eventId"
	)
	var cases []keyCase
	for _, c := range []struct{ expr, body, want string }{
		{"json:order.no", `{"order":{"no":"A1"}}`, "A1"},
		{"json:order.no", `{ "order" : { "n\u006f" : 0 } }`, "0"},
		{"json:order.no", `{"order":{"no":-0.10E+2}}`, "-0.10E+2"},
		{"json:order.no", `{"order":{"no":123456789012345678901234567890}}`, "123456789012345678901234567890"},
		{"json:order.no", `{"order":{"no":1e999}}`, "1e999"},
		{"json:order.no", `{"order":{"no":true}}`, "true"},
		{"json:order.no", `{"order":{"no":"\"\\\/\b\f\n\r\t\u0000"}}`, "\"\\/\b\f\n\r\t\x00"},
		{"json:order.no", `{"order":{"no":" 茶\u8336\ud83d\ude00<&>"}}`, " 茶茶😀<&>"},
		{"json:order.no", `{"order":{"no":"\ud83d\u0041"}}`, `"\ud83d\u0041"`},
		{"json:order.no", `{"order":{"no":"` + "\xb2\xe8" + `\n"}}`, "\xb2\xe8\n"},
		{"json:items.0.id", `{"items":[{"id":9007199254740993},{"id":2}]}`, "9007199254740993"},
		{`json:\$.id`, `{"$":{"id":7}}`, "7"},
		{"{json:shop}/{json:no}", `{"shop":"7/%","no":"A/1"}`, "7%2F%25/A/1"},
		{"{json:order.no}/{json:order.version}", `{"order":{"no":"A1","version":3.0}}`, "A1/3.0"},
		{"v2:{json:order.no}", `{"order":{"no":17}}`, "v2:17"},
		{canal, `{"data":[{"id":"17","version":"2"},{"id":"18"}],"database":"d","id":5,"table":"t","type":"UPDATE"}`,
			"d/t/UPDATE/17/2"},
		{canal, `{"data":null,"database":"d","table":"t","type":"ALTER"}`, ""},
		{maxwell, `{"gtid":"3e11:23","xoffset":0}`, "3e11:23/0"},
		{maxwell, `{"gtid":"3e11:23","commit":true}`, "3e11:23/true"},
		{maxwell, `{"gtid":"3e11:23","commit":true,"xoffset":2}`, "3e11:23/2"},
		{maxwell, `{"gtid":"3e11:23"}`, ""},
		{inText, `{"payload":"{\"eventId\":18446744073709551617}"}`, "18446744073709551617"},
		{inText, `{"payload":" {\"eventId\":\"\\u8336\u8336\\\"\"}"}`, `茶茶"`},
		{inText, `{"payload":{"eventId":"E1"}}`, "E1"},
		{inText, `{"payload":"text {\"eventId\":1}"}`, ""},
		{inText, `{"payload":"\ufeff{\"eventId\":1}"}`, ""},
		{`json:l.#(t=="a").id`, `{"l":[{"t":0,"id":1},{"t":"a","id":2}]}`, "2"},
		{`json:l.#(t=="1").id`, `{"l":[{"t":1.0,"id":1},{"t":"1","id":2}]}`, "1"},
	} {
		cases = append(cases, keyCase{c.expr + " of " + c.body, parsed(t, c.expr), message(c.body), c.want, ""})
	}
	runKeyCases(t, cases)
}

func TestARenamedFieldKeepsItsKeys(t *testing.T) {
	t.Parallel()
	var cases []keyCase
	for _, c := range []struct{ fields, want, wantOrZero string }{
		{`"id":17`, "17", "17"},
		{`"no":"A\u00317"`, "A17", "A17"},
		{`"id":null,"no":-1.50`, "-1.50", "-1.50"},
		{`"id":"","no":18446744073709551617`, "18446744073709551617", "18446744073709551617"},
		{`"id":0,"no":"A17"`, "A17", "A17"},
		{`"id":0.0,"no":17`, "17", "17"},
		{`"id":17,"no":""`, "17", "17"},
		{`"id":"0","no":17`, "0", "17"},
		{`"id":17,"no":"0"`, "0", "17"},
		{`"id":17,"no":18`, "17", "17"},
		{`"id":"A17","no":"A18"`, "A17", "A17"},
		{`"id":17,"no":"A17"`, "A17", "A17"},
		{`"id":0,"no":""`, "", ""},
	} {
		m := message(`{"order":{` + c.fields + `}}`)
		cases = append(cases,
			keyCase{c.fields, key.JSON(renamed), m, c.want, ""},
			keyCase{c.fields + " with the second path", key.JSON(renamedOrZero), m, c.wantOrZero, ""},
		)
	}
	// The changelog gives this path to configuration files that need the keys of gjson v1.22.2.
	firstSet := parsed(t, `json:[[order.id].[#(!=""),#(==~true)].0,[order.no].[#(!=""),#(==~true)].0].0`)
	runKeyCases(t, append(cases,
		keyCase{"the first field wins", firstSet, message(`{"order":{"id":17,"no":"A17"}}`), "17", ""},
		keyCase{"an unset first field loses", firstSet, message(`{"order":{"id":0,"no":"A17"}}`), "A17", ""},
	))
}

// The changelog lists the bodies for which FirstOf and the older paths differ.
func TestFirstOfBesideTheOlderPaths(t *testing.T) {
	t.Parallel()
	var cases []keyCase
	for _, c := range []struct{ fields, want, older string }{
		{`"id":17`, "17", "17"},
		{`"id":null,"no":"A17"`, "A17", "A17"},
		{`"id":"","no":18446744073709551617`, "18446744073709551617", "18446744073709551617"},
		{`"id":0,"no":"A17"`, "A17", "A17"},
		{`"id":0.0,"no":17`, "17", "17"},
		{`"id":17,"no":"17"`, "17", "17"},
		{`"id":0,"no":""`, "", ""},
		{`"id":17,"no":"A17"`, "17", "A17"},
		{`"id":"0","no":17`, "17", "0"},
		{`"id":"00-0"`, "", "00-0"},
	} {
		m := message(`{"order":{` + c.fields + `}}`)
		cases = append(cases,
			keyCase{c.fields, parsed(t, "json:order.id || json:order.no"), m, c.want, ""},
			keyCase{c.fields + " with the older path", key.JSON(renamed), m, c.older, ""},
		)
	}
	runKeyCases(t, cases)
}

func ExampleFirstOf() {
	renamed := key.FirstOf(key.JSON("order.id"), key.JSON("order.no"))
	fmt.Println(renamed.Extract(&key.Message{Body: []byte(`{"order":{"id":17}}`)}))
	fmt.Println(renamed.Extract(&key.Message{Body: []byte(`{"order":{"id":0,"no":"A17"}}`)}))
	// Output:
	// 17 <nil>
	// A17 <nil>
}
