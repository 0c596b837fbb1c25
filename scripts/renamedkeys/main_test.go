package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyDoneKeysWithANewNameArePrinted(t *testing.T) {
	const escaped = "%F0%AE%AF%B0" // U+2EBF0, which Unicode 15 does not have
	digest := "~" + strings.Repeat("ab", 32)
	for _, c := range []struct{ name, status, want, wantErr string }{
		{name: "a:t::订单%20%E3%80%80%FF", status: "done"},
		{name: "a:t::%25F0%25AE%25AF%25B0", status: "done"},
		{name: "a:t::A" + escaped, status: "done", want: "a:t::A\U0002EBF0\n"},
		{name: "a:t::~~%3A%E3%80%80+" + escaped, status: "done", want: "a:t::~~%3A%E3%80%80+\U0002EBF0\n"},
		{name: "a:t:" + escaped + ":" + digest, status: "done", want: "a:t:\U0002EBF0:" + digest + "\n"},
		{name: "a:t::" + escaped, status: "dead", wantErr: "is dead"},
		{name: "a:t::%F", status: "done", wantErr: "invalid URL escape"},
		{name: "A1", status: "done", wantErr: "must have the form"},
		{name: `"`, status: "done", wantErr: "must be the output"},
	} {
		var out strings.Builder
		err := run(strings.NewReader(`{"key":"`+c.name+`","status":"`+c.status+`"}`+"\r\n"), &out)
		if out.String() != c.want || (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%s: got %q and %v, want %q and %q", c.name, &out, err, c.want, c.wantErr)
		}
	}
}
