package console_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

func TestNewDeadLettersAppearSoonAfterTheBrokerIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &stalledBroker{resumed: make(chan struct{})}
		s := newEmptySite(ops.Options{Broker: broker})
		time.AfterFunc(20*time.Second, func() { close(broker.resumed) })
		s.ask(t.Context(), "GET", "/keys", "")
		<-broker.resumed
		synctest.Wait()
		s.addDeadLetter(t, "card declined", "")
		time.Sleep(12 * time.Second) // An open page needs up to 2 s more.
		if page := s.overview(t, "en"); !strings.Contains(page, "1 × card declined") {
			t.Errorf("want the new dead letter in\n%s", page)
		}
	})
}
