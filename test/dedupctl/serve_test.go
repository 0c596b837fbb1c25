//go:build unix

package dedupctl

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
)

func TestABrowserConfirmsAReplayWhileTheStoreIsDown(t *testing.T) {
	t.Parallel()
	b := testserver.NewBrowser(t)
	s := newFixture(t, "max_consume_time: 1m", "max_consume_time: 1m, max_attempts: 1")
	s.consume(t, `echo $DEDUP_KEY >>ran; exit 1`)
	redis := testserver.Shared(t, "DEDUP_TEST_REDIS")
	proxy := testserver.NewProxy(t, redis)
	server := call(t, nil, "serve", "-c", s.variant(t, "serve.yaml", redis, proxy.Addr()).file,
		"--listen", "127.0.0.1:0", "--allow-changes")
	v := visitor{t, "http://" + server.address(t)}
	s.produce(t, "A1")
	shows(t, v.overview, `Open dead letters: 1\.`)
	text := func() string { return b.Run(`return document.body.innerText`) }

	b.Open(v.site + "change?action=replay&message=all&lang=zh")
	b.Type("[name=reason]", "已修复")
	proxy.Refuse(true)
	proxy.Cut()
	b.Click("main .main")
	shows(t, text, "概览", `(?s)存储无响应。本次请求没有做任何修改。如果此前提交过这个表单.*redisstore`)
	proxy.Refuse(false)
	shows(t, v.overview, `Open dead letters: 1\.`)
	if got := s.read("ran"); got != "A1\n" {
		t.Errorf("got the runs %q, want one", got)
	}

	_, withoutLogin, _ := strings.Cut(v.site, "@")
	shows(t, func() string { return v.text(http.Get("http://" + withoutLogin + "?lang=zh")) }, "请输入")
}
