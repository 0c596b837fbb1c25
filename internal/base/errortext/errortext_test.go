package errortext_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
)

func TestASavedTextKeepsOnlyTheSchemeAndHostOfAURL(t *testing.T) {
	t.Parallel()
	request := &url.Error{Op: "Post", URL: `https://u:SECRET@bank/pay?a="SECRET SECRET#SECRET`, Err: errors.New("EOF")}
	_, unparsable := url.Parse("redis://u:SECRET/SECRET@cache:6379") //nolint:staticcheck // The error is the input.
	long := strings.Repeat("SECRET", 100)
	for text, want := range map[string]string{
		request.Error():    `Post "https://bank": EOF`,
		unparsable.Error(): `parse "redis://…": invalid port after host`,

		"card declined? ask bob@example.com: code #51":             "card declined? ask bob@example.com: code #51",
		"GET https://bank:8443/users/7: 503":                       "GET https://bank:8443: 503",
		"GET http://[::1]:80/a and https://bank/@bob":              "GET http://[::1]:80 and https://bank",
		"https://a/x?k=SECRET: 503, then (https://b/y#SECRET).":    "https://a: 503, then (https://b).",
		"https://bank:8443/pay?to=bob@example.com&k=SECRET failed": "https://bank:8443 failed",
		"https://bank/pay?next=https://shop/x&k=SECRET failed":     "https://bank failed",
		"https://SECRET@bank/pay":                                  "https://bank",
		"postgres://u:SECRET@SECRET/SECRET@db:5432/shop?k=SECRET":  "postgres://…",
		"postgres://u:12/SECRET@db/shop":                           "postgres://…",
		"postgres://u:SECRET SECRET@db/shop is down":               "postgres://db is down",
		"postgres://u:SECRET?SECRET@db/shop is down":               "postgres://… is down",
		"postgres://u:SECRET@SECRET#SECRET@db/shop is down":        "postgres://… is down",
		`dial "redis://:SECRET"SECRET@cache/0": refused`:           `dial "redis://cache": refused`,
		"amqp://u:SECRET@a:5672,amqp://u:SECRET@b:5672/ are down":  "amqp://a:5672,amqp://b:5672 are down",
		`{"url":"https://bank/pay?k=SECRET","status":503}`:         `{"url":"https://bank","status":503}`,
		"请求https://u:SECRET@bank/pay?k=SECRET，返回503":               "请求https://bank，返回503",
		"open u:SECRET@/SECRET@tcp(db:3306)/shop?k=SECRET failed":  "open tcp(db:3306)/shop failed",
		`open "u:SECRET@unix(/run/s)/shop" or u:SECRET@/shop`:      `open "unix(/run/s)/shop" or /shop`,
		"host=db password='SECRET SECRET' user=u":                  "host=db password=… user=u",
		"GET /pay?k=SECRET failed":                                 "GET /pay failed",
		"https://u:" + long + "@bank/pay?" + long + " answers 503": "https://bank answers 503",

		"address u:SECRET@cache:6379: too many colons":      "address …@cache:6379: too many colons",
		"lookup u:SECRET@cache: no such host":               "lookup …@cache: no such host",
		`open u:SECRET",密@tcp(db:3306) failed`:              "open …@tcp(db:3306) failed",
		`{"status":503,"to":"bob@example.com"}`:             `{"status":503,"to":"bob@example.com"}`,
		"https://bank/pay?n=Li SECRET&k=SECRET: 503":        "https://bank: 503",
		"https://bank/pay?n=甲：乙，SECRET&k=SECRET，返回503":      "https://bank，返回503",
		"https://bank/pay?n=a: b&k=SECRET failed":           "https://bank: b failed",
		"https://a/x?k=SECRET 503 https://b/y?a=1&k=SECRET": "https://a 503 https://b",
		`password = SECRET Pwd=SECRET password="a SECRET".`: "password = … Pwd=… password=….",
		`Post "http://bank:80/users/bob@example.com/pay"`:   `Post "http://…"`,
		`"Post \"https://bank/pay?k=a SECRET\": 503"`:       `"Post \"https://bank\": 503"`,
		`"Post \"https://bank/pay?k=\\\"SECRET\": 503"`:     `"Post \"https://bank\": 503"`,

		"https://chat/bot1:SECRET/send: 502, then wss://chat:443/SECRET.": "https://chat: 502, then wss://chat:443.",
		"https://chat/hook/SECRET@SECRET/SECRET failed":                   "https://chat failed",
		"https://chat:8443/hook/SECRET@SECRET/SECRET failed":              "https://… failed",
		"https://proxy/SECRET/https://SECRET/SECRET failed":               "https://proxy failed",
		"https://a/SECRET,https://b/SECRET are down":                      "https://a are down",
		`["https://a/SECRET SECRET","ftp://[::1]:21/SECRET"]`:             `["https://a","ftp://[::1]:21"]`,

		`Get "/SECRET": stopped after 10 redirects`:       `Get "/…": stopped after 10 redirects`,
		`"Post \"chat/SECRET\": unsupported protocol"`:    `"Post \"chat/…\": unsupported protocol"`,
		`parse "://chat/SECRET": missing protocol scheme`: `parse "://chat/…": missing protocol scheme`,
		`open "/etc/shop.yaml": no such file`:             `open "/etc/shop.yaml": no such file`,

		"bank:" + strings.Repeat("\r\n\t ", 60) + "503\n": "bank: 503",

		`Get "https://bank/` + strings.Repeat(long, 7) + `": EOF`: "Get …",

		"a\nb\x1b\xff":           "a b \uFFFD",
		strings.Repeat("拒", 201): strings.Repeat("拒", 200),
	} {
		if got := errortext.Of(errors.New(text)); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", text, got, want)
		}
	}
}

func TestTheErrorOfAnHTTPClientLosesTheTokenInItsPath(t *testing.T) {
	t.Parallel()
	for _, address := range []string{
		"http://127.0.0.1:1/bot1:SECRET/send", "https://u:SECRET@127.0.0.1:1/SECRET?k=SECRET#SECRET",
		"ftp://chat/SECRET", "chat/SECRET", "chat:80/SECRET", "/SECRET", "//chat/SECRET", "http:/chat/SECRET",
		"http:///SECRET", "://chat/SECRET", " https://chat/SECRET", "https://chat/SECRET\n", "https://chat:x/SECRET",
		"chat//SECRET/send",
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, nil)
		if err == nil {
			_, err = new(http.Client).Do(request) //nolint:bodyclose // No request succeeds.
		}
		if !strings.Contains(fmt.Sprint(err), "SECRET") {
			t.Fatalf("%q: got %v, want an error that quotes the token", address, err)
		}
		for _, form := range []error{
			err, fmt.Errorf("notify: %w", err), errors.Join(err, err),
			errors.New("notify: " + err.Error()), errors.New(strconv.Quote(err.Error())),
		} {
			got := errortext.Of(form) + "\n" + errortext.Attr("error", form).String()
			if strings.Contains(got, "SECRET") {
				t.Errorf("%q: got %s", address, got)
			}
		}
	}
}

func TestALoggedErrorIsChangedOnlyIfItHasASecret(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a\n", 200)
	plain := errors.New(long)
	if got := errortext.Attr("error", plain).Value.Any(); got != plain {
		t.Errorf("got %v, want the error itself", got)
	}
	got := errortext.Attr("error", errors.New(long+"https://u:SECRET@bank/pay?k=SECRET: 503")).Value.String()
	if want := long + "https://bank: 503"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestALongErrorIsTruncatedWithoutRevealingASecret(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{
		"u:SECRET@tcp(db)/shop", "redis://u:SECRET@cache", "https://SECRET@bank", `Get "chat/SECRET": EOF`,
		"password='a SECRET SECRET'", "redis://u:a SECRET SECRET@cache", "https://" + strings.Repeat("S", 210) + "@bank",
		"u:SECRET&x=yz@tcp(db)/shop", `Get "chat/SECRET/send?a=1&b=2": EOF`,
	} {
		for _, filler := range []string{" ", "拒"} {
			for kept := range len(secret) {
				err := errors.New(strings.Repeat(filler, 4000-kept) + secret + strings.Repeat(" x", 100))
				got := errortext.Attr("error", err).Value.String()
				length := utf8.RuneCountInString(got)
				if strings.Contains(got+errortext.Of(err), "S") || !utf8.ValidString(got) || length < 2900 || length > 4001 {
					t.Fatalf("%s: got %d characters that end in %q", secret[:kept], length, strings.TrimLeft(got, filler))
				}
			}
		}
	}
}

func FuzzAPasswordIsNeverSaved(f *testing.F) {
	for _, odd := range []string{"", "@", "/", "?", "#", ":", `"`, "'", `\`, "%", ",", ")", "密", "@/?"} {
		f.Add(odd)
	}
	f.Fuzz(func(t *testing.T, odd string) {
		if errortext.Of(odd) != odd || strings.ContainsAny(odd, " ，；：。）") || strings.Contains(odd, "://") {
			t.Skip("This may end a URL.")
		}
		for _, form := range []string{"dial redis://u:%@cache/0 failed", "open u:%@tcp(db)/shop failed"} {
			got := errortext.Of(strings.Replace(form, "%", "SECRET"+odd+"SECRET", 1))
			leaked := strings.Count(got, "SECRET") > strings.Count(odd, "SECRET")
			if leaked || !utf8.ValidString(got) || utf8.RuneCountInString(got) > errortext.MaxLength {
				t.Errorf("got %q", got)
			}
		}
	})
}
