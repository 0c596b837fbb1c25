//go:build unix

package dedupctl

import (
	"strings"
	"testing"
)

func TestTheKeyOfAMessageCanBeTriedOut(t *testing.T) {
	t.Parallel()
	conf := file(t, strings.Replace(valid, `topics: [`, `topics: [{name: refunds, key: "{keys}-{property:region}"}, {name: plain}, `+
		`{name: paid, key: keys, fingerprint: "json:order"}, `, 1))
	body := file(t, `{"order":{"no":"A 1"}}`)
	marked := file(t, "\ufeff"+`{"order":{"no":"A1"}}`)
	for _, row := range []struct {
		args string
		code int
		want string
	}{
		{"-topic orders -tag paid -body " + body, 0, "billing:orders:paid:A%201\n"},
		{"-topic refunds -keys 7 -property region=eu -property x=y", 0, "billing:refunds::7-eu\n"},
		{"-topic refunds -keys 7", 1, "the key setting of topic refunds"},
		{"-topic orders -body " + file(t, `{"order":{"nr":"A1"}}`), 1, "json:order.no matches nothing"},
		{"-topic orders -body " + file(t, `A1`), 1, "not JSON"},
		{"-topic plain -body " + body, 1, "set a key for topic plain"},
		{"-topic oders -body " + body, 2, "only subscribe to refunds, plain, paid, orders"},
		{"-topic paid -keys 7 -body " + body, 0, "billing:paid::7\n"},
		{"-topic paid -keys 7 -body " + file(t, `{"order":{"no":1,"no":2}}`), 1, "repeated with different values"},
		{"-topic paid -keys 7", 1, "the fingerprint setting of topic paid"},
		{"-topic paid -keys 7 -body " + file(t, `{"order":1}`), 0, "billing:paid::7\n"},
		{"-topic orders -body " + marked, 1, "mark fails; as UTF-8 without the mark, its key is billing:orders::A1"},
		{"-topic orders -body " + file(t, inUTF16(`{"order":{"no":"A1"}}`)), 1, "this byte order mark fails"},
		{"-topic paid -keys 7 -body " + file(t, "\ufeff"+`{"order":1}`), 1, "a real message with this byte order mark fails"},
		{"-topic refunds -keys 7 -property region=eu -body " + marked, 0, "billing:refunds::7-eu\n"},
		{"-topic orders -body nowhere.json", 1, "-body: "},
		{"-topic orders -property region", 2, "must be NAME=VALUE"},
	} {
		stdout, stderr := once(t, row.code, append([]string{"config", "test-key", "-config", conf}, strings.Fields(row.args)...)...)
		if !strings.Contains(stdout+stderr, row.want) || (row.code == 0 && stdout != row.want) || (row.code != 0 && stdout != "") {
			t.Errorf("%s: got %q and %q, want %q", row.args, stdout, stderr, row.want)
		}
	}
}
