package console_test

import (
	"net/http"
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

func TestAReloadRightAfterConfirmingShowsTheRunningChange(t *testing.T) {
	t.Parallel()
	in := prepareOutage(t, "declined")
	page := in.handler
	impatient := make(chan struct{}) // The visitor reloads if the server holds back the page of the change.
	in.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/impatient":
			select {
			case <-impatient:
			case <-r.Context().Done():
			}
			return
		case "/result":
			defer time.AfterFunc(300*time.Millisecond, func() {
				select {
				case impatient <- struct{}{}:
				default:
				}
			}).Stop()
		}
		page.ServeHTTP(w, r)
	})
	in.open(t)
	in.sending.Lock()
	defer in.sending.Unlock()
	in.Open(in.address + "change?action=replay&message=all&lang=en")
	in.Type("[name=reason]", "fixed")
	in.Run(`fetch('impatient').then(() => location.reload(), () => {})`)
	in.Click("main .main")
	in.Await("#progress")
	in.Run(`location.reload()`)
	in.Await("#progress")
}
