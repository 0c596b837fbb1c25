package pgstore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
)

func TestNewReportsAllMistakes(t *testing.T) {
	t.Parallel()
	for _, table := range []string{".a", "a.", "a.b.c", "a\"b", "a'b", "a b", "a\n", strings.Repeat("a", 53)} {
		_, err := pgstore.New(nil, pgstore.Options{Table: table})
		if got := fmt.Sprint(err); !strings.Contains(got, "Options.Table") || !strings.Contains(got, "db is nil") {
			t.Errorf("table %q: got %v, want errors about Options.Table and db", table, err)
		}
	}
}
