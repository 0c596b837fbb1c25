package oncall

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

func TestWrongPasswordsAreSlowedAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		page := newLogin("right-password", slog.New(slog.NewTextHandler(&log, nil)),
			http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		visit := func(want int, password string, cookies ...*http.Cookie) []*http.Cookie {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			w := httptest.NewRecorder()
			if password != "" {
				r.SetBasicAuth(password, password)
			}
			for _, c := range cookies {
				r.AddCookie(c)
			}
			if page.ServeHTTP(w, r); w.Code != want {
				t.Errorf("%q with %d cookies: got %d, want %d", password, len(cookies), w.Code, want)
			}
			return w.Result().Cookies()
		}
		visit(http.StatusUnauthorized, "") // every browser's first request; it causes no delay
		known := visit(http.StatusOK, "right-password")
		start := time.Now()
		for range 15 {
			var guessing sync.WaitGroup
			guessing.Go(func() { visit(http.StatusUnauthorized, "hunter2") })
			synctest.Wait()
			visit(http.StatusTooManyRequests, "hunter2")
			visit(http.StatusTooManyRequests, "right-password")
			visit(http.StatusTooManyRequests, "right-password", &http.Cookie{Name: loginCookie, Value: "forged"})
			visit(http.StatusOK, "right-password", known...)
			guessing.Wait()
		}
		if took := time.Since(start); took != 15*time.Second {
			t.Errorf("got %v for 15 checked guesses, want a second for each and none for other requests", took)
		}
		visit(http.StatusUnauthorized, "hunter2", known...)
		visit(http.StatusUnauthorized, "", known...)
		visit(http.StatusOK, "right-password")
		if got := log.String(); strings.Count(got, "wrong password") != 2 || !strings.Contains(got, "refused=40") ||
			strings.Contains(got, "hunter2") {
			t.Errorf("got the log %q, want two lines with counts and without the password", got)
		}
	})
}

func TestOnlyTheReadingOfARequestIsLimited(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	late := make(chan struct{})
	address, stop, err := cli.Listen(ctx, "127.0.0.1:0", newLogin("right-password", slog.New(slog.DiscardHandler),
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = r.ParseForm() // as the page does
			w.(http.Flusher).Flush()
			select {
			case <-late:
				fmt.Fprint(w, "late")
			case <-r.Context().Done():
			}
		})))
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	site := "http://ann:right-password@" + address.String()
	stream, errStream := http.Get(site)
	change, errChange := http.PostForm(site, map[string][]string{"action": {"replay"}})
	if errStream != nil || errChange != nil {
		t.Fatal(errStream, errChange)
	}
	var slow sync.WaitGroup
	const halfBody = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n1"
	for _, request := range []string{"", "GET / HTTP/1.1\r\n", halfBody} {
		c, err := net.Dial("tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		slow.Go(func() {
			fmt.Fprint(c, request)
			_ = c.SetReadDeadline(time.Now().Add(50 * time.Second)) // it fails for a closed connection only
			if _, err := io.ReadAll(c); err != nil {
				t.Errorf("%q: got %v, want the server to close the connection", request, err)
			}
		})
	}
	slow.Wait()
	close(late)
	for _, resp := range []*http.Response{stream, change} {
		defer resp.Body.Close()
		if text, err := io.ReadAll(resp.Body); string(text) != "late" {
			t.Errorf("%s: got %q, %v; want a response that outlasts the read timeout", resp.Request.Method, text, err)
		}
	}
}
