package console_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The cases have the headers that nginx passes on for a browser at http://ops.example:8000.
func TestRejectionBehindProxyMentionsHostHeader(t *testing.T) {
	const remedy = "proxy_set_header Host $http_host;"
	for name, c := range map[string]struct {
		host, header, value string
		code                int
		remedy              bool
	}{
		"only proxy_pass":          {"10.1.2.3:8080", "", "", 403, true},
		"in Chinese":               {"10.1.2.3:8080", "Accept-Language", "zh", 403, true},
		"X-Forwarded-Host":         {"10.1.2.3:8080", "X-Forwarded-Host", "ops.example:8000", 403, true},
		"$host, which has no port": {"ops.example", "", "", 403, true},
		"$http_host":               {"ops.example:8000", "", "", 200, false},
		"HTTPS":                    {"10.1.2.3:8080", "Sec-Fetch-Site", "same-origin", 200, false},
		"another site over HTTPS":  {"ops.example:8000", "Sec-Fetch-Site", "cross-site", 403, false},
	} {
		r := httptest.NewRequest("POST", "http://"+c.host+"/confirm?action=mark-done&key=billing:orders::A1", nil)
		r.Header.Set("Origin", "http://ops.example:8000")
		r.Header.Set(c.header, c.value)
		w := httptest.NewRecorder()
		newEmptySite(ops.Options{}).handler.ServeHTTP(w, r)
		text := w.Body.String()
		if w.Code != c.code || strings.Contains(text, remedy) != c.remedy || strings.Contains(text, "10.1.2.3") {
			t.Errorf("%s: got %d, want %d, the remedy (%v) and no internal address in\n%s", name, w.Code, c.code, c.remedy, text)
		}
	}
}

func TestAPrefixMayBeStrippedWithOrWithoutItsSlash(t *testing.T) {
	for _, path := range []string{"", "//", "keys", "//keys", "//static/console.css"} {
		r := httptest.NewRequest("GET", "/", nil)
		r.URL.Path = path
		w := httptest.NewRecorder()
		newEmptySite(ops.Options{}).handler.ServeHTTP(w, r)
		if w.Code != 200 {
			t.Errorf("%q: got %d to %q, want the page", path, w.Code, w.Header().Get("Location"))
		}
	}
}

func TestALongChangeOutlivesItsRequestAndRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := newEmptySite(ops.Options{ChangeLog: slog.New(slog.NewTextHandler(&log, nil))})
		s.addBlocked(t, blocking...)
		form := s.confirmation(t, "/unblock", unblock)
		start := time.Now()
		ctx, leave := context.WithCancel(t.Context())
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "POST", "/unblock?"+form, nil))
		leave()
		if w.Code != http.StatusSeeOther || time.Since(start) > 0 {
			t.Errorf("got %d after %v, want an immediate redirect", w.Code, time.Since(start))
		}
		time.AfterFunc(20*time.Second, func() { s.handleRequest(t.Context(), status.OutcomeDead) })
		_, page := s.ask(t.Context(), "POST", "/unblock", form)
		if !strings.Contains(page, "is now a dead letter") || strings.Count(log.String(), "who=ann") != 1 {
			t.Errorf("got the log %q, want one line, and the result in\n%s", log.String(), page)
		}
	})
}

func TestAnEventStreamEndsWithoutAFalseAlarm(t *testing.T) {
	for name, c := range map[string]struct {
		wrap    func(http.ResponseWriter) http.ResponseWriter
		timeout time.Duration
		listed  bool
	}{
		"its context ends during a query": {func(w http.ResponseWriter) http.ResponseWriter { return w }, time.Second, false},
		"middleware hides Flush": {
			func(w http.ResponseWriter) http.ResponseWriter { return struct{ http.ResponseWriter }{w} }, time.Hour, true,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newEmptySite(ops.Options{})
			s.scan = func(ctx context.Context, q store.Query) (store.Page, error) {
				if q.Status == 0 {
					time.Sleep(2 * time.Second)
				}
				return store.Page{}, ctx.Err()
			}
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			w := httptest.NewRecorder()
			s.handler.ServeHTTP(c.wrap(w), httptest.NewRequestWithContext(ctx, "GET", "/events?page=keys&status=dead", nil))
			events := w.Body.String()
			allCounted := strings.Count(events, "data: ") == 2 && strings.Count(events, "…") == 5
			if time.Since(start) > time.Minute || strings.Contains(events, "context") || allCounted != c.listed {
				t.Errorf("%s: got after %v\n%s", name, time.Since(start), events)
			}
		})
	}
}
