package errortext_test

import (
	"cmp"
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

func TestMaskingRemovesValuesAndKeepsNamesCodesAndHosts(t *testing.T) {
	t.Parallel()
	const same = ""
	for text, want := range map[string]string{
		"Error 1062 (23000): Duplicate entry 'Ann' for key 'mail'": "Error 1062 (23000): Duplicate entry # for key 'mail'",

		`parsing "Ann \"A\" Lee\\": invalid syntax`:    "parsing #: invalid syntax",
		`said \"Ann Lee\" twice`:                       "said # twice",
		"cannot unmarshal !!str `Ann` into int":        "cannot unmarshal !!str # into int",
		"用户“张三”和'李四'的「地址」无效":                           "用户#和#的#无效",
		"‘Ann O’Lee’ isn’t «Ann» or b'Ann Lee'":        "# isn’t # or b#",
		"用户“张三”ID的‘订单’和‘地址’，以及“电话”。":                   "用户#ID的#和#，以及#。",
		"can't find the users' 'Ann': it's gone":       "can't find the users' #: it's gone",
		"entry 'O'Lee' for key 'a.b'":                  "entry # for key 'a.b'",
		"entry 'the Lees' house' for key 'a'":          "entry # for key 'a'",
		`type integer: "Ann "A" Lee" (SQLSTATE 22P02)`: "type integer: # (SQLSTATE 22P02)",
		"near 'a = 1 AND b='张三'' at line 1":            "near # at line 1",
		`unclosed "Ann Lee`:                            "unclosed #",
		`no value for key "Ann"`:                       "no value for key #",
		`column "Ann Lee" or table 'ann@example.com'`:  "column # or table #",

		"Key (a, b)=(Ann (A), 'x) already exists.":         "Key (a, b)=(#) already exists.",
		`Key (id)=(7) is not present in table "users".`:    `Key (id)=(#) is not present in table "users".`,
		"Failing row contains (1, Ann (A), null). Retry":   "Failing row contains (#). Retry",
		"Failing row contains (1, Ann":                     "Failing row contains (#",
		`402 {"code":"no_funds","to":["Ann"], "n": "Lee"}`: `402 {"code":"no_funds","to":[#], "n": #}`,

		`order {ID:7}: customer "alice": declined`:         `order {ID:7}: customer #: declined`,
		`{"decline_code":"stolen_card", "respCode": "51"}`: same,

		"N'alice', _binary'alice' or _utf8mb4'alice'":      "N#, _binary# or _utf8mb4#",
		`"cart_13800138000:42" or receipt.13800138000.pdf`: "# or #",
		"ann@例子.中国 or 张三@例子.cn":                            "# or #",

		`{\n  \"code\": \"rate_limit\"\n}`: `{\n \"code\": \"rate_limit\"\n}`,

		`connection error: desc = "transport: dial tcp 10.0.0.7:443: connect: connection refused"`: same,

		`error: desc = "no 'Ann Lee' at ann@example.com" for "Ann"`:   `error: desc = "no # at #" for #`,
		`rpc error: code = NotFound desc = "Ann" is unknown`:          `rpc error: code = NotFound desc = # is unknown`,
		`400: {"error":"insufficient_funds","name":"Ann"}`:            `400: {"error":"insufficient_funds","name":#}`,
		`{"code":500, "msg": "卡4111 1111 1111 1111余额不足"}`:             `{"code":500, "msg": "卡#余额不足"}`,
		`{"msg":"\u7e41\u5fd9 \u0027Ann\u0027 ann\u0040example.com"}`: `{"msg":#}`,
		`{"error":"https:\/\/chat\/token:\n4111 1111 1111 1111"}`:     `{"error":#}`,
		`{"error":"see http://h/a\npassword='a b'"}`:                  `{"error":#}`,
		`{"message":"Ann","errmsg":"Ann","Error":"Ann"}`:              `{"message":#,"errmsg":#,"Error":#}`,
		`field "error": "Ann", {"msg":"cut at ann@example.com`:        `field "error": #, {"msg":"cut at #`,

		strings.Repeat(`rpc error: desc = "x`, 200): strings.Repeat(`rpc error: desc = "x`, 10),

		"req_ab1fdecc2bed or abcdef1": "# or abcdef1",

		"ask o'lee+x@example.com, 用户ann@163.com或 张三@qq.com": "ask #, 用户#或 #",
		"to=ann%40example.com failed":                       "to=# failed",
		"1234567, 12345678, A-20270105-1 and 1101011990X.":  "1234567, #, # and #.",
		"4111 1111 1111 1111, (555) 123-4567: 503":          "#, #: 503",
		"手机１３８００１３８０００无效":                                   "手机#无效",

		"constraint fails (`shop`.`o`, CONSTRAINT `fk` FOREIGN KEY (`a`, `b`) REFERENCES `c` (`id`))": same,

		`null value in column "mail" of relation "orders_20270105"`:   same,
		`Post "https://bank:8443": dial tcp 192.168.100.200:443: EOF`: same,
		"rm-12345678.mysql.example.com and https://a12345678 say 503": same,
		`errcode=40001001, 错误码：40001002, status "DECLINED"`:           same,
		`dedup: step "扣款 1": EOF`:                                     same,
		`invalid character '<', parsing ""`:                           same,

		strings.Repeat("a", 190) + " ann.lee.smith@example.com": strings.Repeat("a", 190) + " #",
		"'" + strings.Repeat("Ann ", 200) + "' is too long":     "# is too long",
		"'" + strings.Repeat("Ann ", 2000) + "' is too long":    "#",
	} {
		if got := errortext.Masked(text); got != cmp.Or(want, text) {
			t.Errorf("%s:\ngot  %s\nwant %s", text, got, cmp.Or(want, text))
		}
	}
}

func FuzzAQuotedValueIsNeverSaved(f *testing.F) {
	for _, odd := range []string{"", `"`, "'", `\`, `" `, `", "`, "”", "密", "\xff", ")=("} {
		f.Add(odd)
	}
	f.Fuzz(func(t *testing.T, odd string) {
		if strings.ContainsAny(odd, ":@?&") || strings.Contains(strings.ToLower(odd), "w") {
			t.Skip("This may be removed as a URL or a password, together with a quote.")
		}
		got := errortext.Masked(fmt.Sprintf("parsing %q failed", "SECRET"+odd+"SECRET"))
		if strings.Contains(got, "SECRET") || !utf8.ValidString(errortext.Masked(odd)) {
			t.Errorf("got %q", got)
		}
	})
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
