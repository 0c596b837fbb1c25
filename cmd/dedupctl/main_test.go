package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// This test is not parallel, because it replaces the client's global logger.
func TestAPanicOfTheClientIsLoggedWithItsStackAndWithoutABody(t *testing.T) {
	var log strings.Builder
	listener.LogTo(slog.New(slog.NewTextHandler(&log, nil)))
	defer listener.LogTo(slog.New(slog.DiscardHandler))
	logClientPanic("cannot decode " + primitive.NewMessage("orders", []byte("s3cr3t")).String())
	got := log.String()
	for _, want := range []string{"level=ERROR", `panic="cannot decode`, t.Name()} {
		if !strings.Contains(got, want) {
			t.Errorf("got the log %s, want %q in it", got, want)
		}
	}
	if strings.Contains(got, "s3cr3t") {
		t.Errorf("got the body in the log %s", got)
	}
}
