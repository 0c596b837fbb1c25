package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestABrowserShowsTheTimeOfALoss(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ann")
	loss := time.Now().Add(-time.Hour)
	if err := status.NewWriter(s, "billing", store.NewOwner()).SaveCoverage(t.Context(), loss, nil); err != nil {
		t.Fatal(err)
	}
	b, address := browse(t, s)
	for language, want := range map[string]string{"en": " may have been lost", "zh": " 之前的记录可能已经丢失"} {
		want = localtime.Format(loss) + want
		for _, page := range []string{"?", "find?q=A42&", "change?action=forget&key=billing:orders::A42&"} {
			b.Open(address + page + "lang=" + language)
			b.Await("#coverage")
			if got := b.Run("return document.querySelector('#coverage').innerText"); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", page, got, want)
			}
		}
	}
}
