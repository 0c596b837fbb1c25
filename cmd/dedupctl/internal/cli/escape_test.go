package cli_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
)

func TestAListInJSONIsTheSameWhenItIsWrittenItemByItem(t *testing.T) {
	type report struct {
		Before string   `json:"before"`
		List   []string `json:"list"`
		After  string   `json:"after"`
	}
	for _, list := range [][]string{{}, {"a"}, {`"list":[`, "\u202e\x1b\n", strings.Repeat("单", 5000)}} {
		var got, want strings.Builder
		r := report{Before: `"list":[]`, List: []string{}, After: "\u009b"}
		err := cli.WriteJSONWithList(cli.Escaped(&got), r, "list", list)
		r.List = list
		if err := errors.Join(err, cli.WriteJSON(cli.Escaped(&want), r)); err != nil || got.String() != want.String() {
			t.Errorf("got %.200q, %v; want %.200q", &got, err, &want)
		}
	}
}
