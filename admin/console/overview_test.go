package console_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// newEmptySite returns a page over an empty store, on which ann may make changes.
func newEmptySite(o ops.Options) *site {
	s := &site{}
	s.Store, _ = memstore.New(memstore.Options{})
	o.Application = "billing"
	a, _ := ops.New(s, o)
	s.handler = console.New((*admin.Admin)(a), console.Options{Authorize: func(*http.Request) string { return "ann" }})
	return s
}

// addReport saves the report of a process for the hour in which a time lies.
func (s *site) addReport(t *testing.T, at time.Time, r status.Report) {
	t.Helper()
	r.Hour = at
	s.put(t, r.Metadata(fmt.Sprintf("n%x", r.Node)))
}

func (s *site) addProcess(t *testing.T, p status.Process) {
	t.Helper()
	s.put(t, p.Metadata(fmt.Sprintf("n%x", p.Node)))
}

// addBlocked saves the report of a process whose queues the messages block.
func (s *site) addBlocked(t *testing.T, messages ...status.BlockedMessage) {
	t.Helper()
	entries, _ := status.BlockedReport{Application: "billing", Process: "billing-0/1", Messages: messages}.Metadata("a", 1)
	entries[0].Retention = time.Hour
	s.put(t, entries...)
}

func (s *site) putJSON(t *testing.T, group, name string, value any) {
	t.Helper()
	text, _ := json.Marshal(value) // The tests pass only strings, numbers and times.
	s.put(t, store.Metadata{Group: group, Name: name, Text: string(text), Retention: time.Hour})
}

func (s *site) put(t *testing.T, entries ...store.Metadata) {
	t.Helper()
	if err := s.PutMetadata(t.Context(), entries); err != nil {
		t.Fatal(err)
	}
}

// overview returns the parts of the overview that the event stream sends in its first second. It needs fake time.
func (s *site) overview(t *testing.T, language string) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, events := s.ask(ctx, "GET", "/events", "lang="+language)
	return strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&", `\"`, `"`).Replace(events)
}

// addDeadLetter adds a dead letter for order A1, or one without a key if the class calls for that.
func (s *site) addDeadLetter(t *testing.T, class, text string) inspect.Message {
	t.Helper()
	f := status.Failure{Key: order("A1"), Number: 1, Error: class, ErrorText: text}
	if class == "no key" {
		f.Key.ID = ""
	}
	if err := status.SaveDeadLetters(t.Context(), s, f); err != nil {
		t.Fatal(err)
	}
	return inspect.Message{Key: f.Key, Number: f.Number, ID: "m1", Dead: true}
}

// Two queues have a first message with the same ID, as on Kafka.
var blocking = []status.BlockedMessage{
	{Name: "first", Topic: "orders", Queue: "orders/0", MessageID: "0@7", Why: status.WhyFails, Age: time.Hour},
	{Name: "second", Topic: "refunds", Queue: "refunds/0", MessageID: "0@7", Why: status.WhyFails, Age: time.Minute},
}

const unblock = "application=billing&queue=refunds/0&id=0@7"

// handleRequest acts as the consumer of a blocked queue: it waits for a request, and sets its outcome.
func (s *site) handleRequest(ctx context.Context, outcome status.Outcome) {
	for sleep.For(ctx, 100*time.Millisecond) {
		if requests, _ := status.ReadRequests(ctx, s, "billing"); len(requests) > 0 { // The store cannot fail.
			requests[0].Outcome = outcome
			_ = s.PutMetadata(ctx, []store.Metadata{requests[0].Metadata("billing")})
			return
		}
	}
}

func TestTheMessageOfABlockedQueueBecomesADeadLetter(t *testing.T) {
	const whole = unblock + "&reason=poison"
	for name, c := range map[string]struct {
		method, form string
		header       []string
		outcome      status.Outcome
		code         int
		want         string
		requested    bool
	}{
		"the queue moves":          {"POST", whole, nil, status.OutcomeDead, 200, "is now a dead letter", true},
		"the message has run":      {"POST", whole, nil, status.OutcomeDone, 200, "is not a dead letter", true},
		"no consumer responds":     {"POST", whole, nil, "", 200, "remains valid for an hour", true},
		"no response, in Chinese":  {"POST", whole + "&lang=zh", nil, "", 200, "处理函数执行失败：请查看", true},
		"a link only asks":         {"GET", whole, nil, "", 200, "waits for it to return.</p>", false},
		"no reason":                {"POST", unblock, nil, "", 400, "Enter a reason", false},
		"another site":             {"POST", whole, []string{"Sec-Fetch-Site", "cross-site"}, "", 403, "another site", false},
		"another message is first": {"POST", strings.Replace(whole, "@7", "@6", 1), nil, "", 409, "no longer", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			s := newEmptySite(ops.Options{ChangeLog: slog.New(slog.NewTextHandler(&log, nil))})
			s.addBlocked(t, blocking...)
			go s.handleRequest(t.Context(), c.outcome)
			code, page := s.ask(t.Context(), c.method, "/unblock", c.form, c.header...)
			claimsMove := strings.Contains(page, "The queue is unblocked") || strings.Contains(page, "队列已恢复，")
			if code != c.code || !strings.Contains(page, c.want) || claimsMove != (c.outcome != "") {
				t.Errorf("%s: got %d, want %d and %q in\n%s", name, code, c.code, c.want, page)
			}
			requests, _ := status.ReadRequests(t.Context(), s, "billing")
			requested := len(requests) == 1 && requests[0].Name == "second" && requests[0].DeadLetter
			logged := strings.Contains(log.String(), `queue=refunds/0 msgId=0@7 key="" who=ann reason=poison`)
			if requested != c.requested || logged != c.requested {
				t.Errorf("%s: got the requests %v and the log %q", name, requests, log.String())
			}
		})
	}
}

func TestAReaderCannotUnblockAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		s.addBlocked(t, blocking...)
		code, _ := s.ask(t.Context(), "POST", "/unblock", unblock+"&reason=r")
		if page := s.overview(t, "en"); code != 403 || !strings.Contains(page, "refunds/0") || strings.Contains(page, "unblock?") {
			t.Errorf("got %d, want 403 and the queue without a button in\n%s", code, page)
		}
	})
}

func TestTheOverviewExplainsDeadLettersAndOffersWhatCanWork(t *testing.T) {
	for _, c := range []struct {
		class, text string
		broker      bool
		chinese     string
		actions     string
	}{
		{"card declined", "", true, "1 × card declined", "replay dismiss mark-done "},
		{"card declined", "", false, "1 × card declined", "dismiss mark-done "},
		{"error", "", true, "1 × 未分类的错误", "replay dismiss mark-done "},
		{"error", "card declined", true, "1 × 未分类的错误：card declined", "replay dismiss mark-done "},
		{"net.OpError", "", true, "1 × net.OpError", "replay dismiss mark-done "},
		{"timeout in step pay", "", true, "1 × 超时（步骤 pay）", "replay dismiss mark-done "},
		{"no key", "", true, "1 × 没有业务键", "dismiss "},
		{"conflict", "", true, "1 × 指纹冲突", "dismiss mark-done "},
	} {
		synctest.Test(t, func(t *testing.T) {
			var o ops.Options
			broker := &fakebroker.Broker{}
			if c.broker {
				o.Broker = broker
			}
			s := newEmptySite(o)
			broker.Messages = append(broker.Messages, s.addDeadLetter(t, c.class, c.text))
			page := s.overview(t, "zh")
			actions := matches(strings.ReplaceAll(page, "&error", " &error"), `change\?action=([a-z-]+ )`)
			if !strings.Contains(page, c.chinese) || strings.Contains(page, "WithClass") || actions != c.actions {
				t.Errorf("%+v: got the actions %q in\n%s", c, actions, page)
			}
			_, list := s.ask(t.Context(), "GET", "/letters", "")
			if strings.Contains(list, `"replay`) != strings.Contains(actions, "replay") {
				t.Errorf("%+v: got the list\n%s", c, list)
			}
		})
	}
}

func TestALongListHasPagesAndAButtonSelectsOneError(t *testing.T) {
	s := newEmptySite(ops.Options{})
	var deadLetters []status.Failure
	for i := range 450 {
		k := order(fmt.Sprint("A", i))
		text := "order " + k.ID + []string{": 503 & later", ": declined"}[i/440]
		deadLetters = append(deadLetters, status.Failure{Key: k, Number: uint64(i + 1), Error: "error", ErrorText: text})
		s.add(t, store.StatusDead, k)
	}
	if err := status.SaveDeadLetters(t.Context(), s, deadLetters...); err != nil {
		t.Fatal(err)
	}
	only503 := "error=" + url.QueryEscape("error: order #: 503 & later")
	row := regexp.MustCompile(`::</span>A\d+<`)
	next := regexp.MustCompile(`rel="next" href="\?([^"]*)"`)
	for address, want := range map[string]int{
		"/letters?": 450, "/keys?status=dead": 450, "/letters?" + only503: 440,
		"/change?action=dismiss&message=all&" + only503: 440,
	} {
		path, query, _ := strings.Cut(address, "?")
		var rows []string
		for {
			_, page := s.ask(t.Context(), "GET", path, query)
			rows = append(rows, row.FindAllString(page, -1)...)
			link := next.FindStringSubmatch(page)
			if link == nil {
				break
			}
			query = html.UnescapeString(link[1])
		}
		slices.Sort(rows)
		if all, distinct := len(rows), len(slices.Compact(rows)); all != want || distinct != want {
			t.Errorf("%s: got %d rows, of which %d differ, want %d", address, all, distinct, want)
		}
	}
	for _, path := range []string{"/letters", "/keys"} {
		if _, page := s.ask(t.Context(), "GET", path, "start=9999"); !strings.Contains(page, "401 to 450 of 450") {
			t.Errorf("%s: want the last page instead of an empty one", path)
		}
	}
}

func TestThePagesExplainMaskedValues(t *testing.T) {
	s := newEmptySite(ops.Options{})
	for i, text := range []string{"entry # exists", "entry # exists", "declined", "declined"} {
		k := order(fmt.Sprint("A", i))
		s.add(t, store.StatusDead, k)
		saved := status.JoinError("error", text)
		s.put(t, store.Metadata{Group: status.KeyGroup(k), Name: status.MetaError, Text: saved, Retention: time.Hour})
		letter := status.Failure{Key: k, Error: "error", ErrorText: text}
		if err := status.SaveDeadLetters(t.Context(), s, letter); err != nil {
			t.Fatal(err)
		}
	}
	notice := regexp.MustCompile(`look alike|看起来一样|contains a value`)
	for address, want := range map[string]string{
		"/change?action=dismiss&message=all&error=*exists": "look alike",
		"/change?action=mark-done&error=*exists&lang=zh":   "看起来一样",
		"/change?action=mark-done&error=*declined":         "",
		"/letters?error=entry+'Ann'+exists":                "contains a value",
		"/keys?error=entry+'Ann'+exists":                   "contains a value",
		"/letters?error=entry+%23+exists":                  "",
	} {
		path, query, _ := strings.Cut(address, "?")
		if code, page := s.ask(t.Context(), "GET", path, query); code != 200 || notice.FindString(page) != want {
			t.Errorf("%s: got %d, want %q in\n%s", address, code, want, page)
		}
	}
}

func TestAKeyIsFoundByItsTranslatedClass(t *testing.T) {
	s := newEmptySite(ops.Options{})
	s.add(t, store.StatusDead, order("A1"))
	s.put(t, store.Metadata{Group: status.KeyGroup(order("A1")), Name: status.MetaError, Text: "error", Retention: time.Hour})
	for _, path := range []string{"/keys", "/find"} {
		_, page := s.ask(t.Context(), "GET", path, "lang=zh&error=未分类的错误&q=billing:orders::A1")
		if !strings.Contains(page, ">未分类的错误") || strings.Contains(page, "请重新执行") {
			t.Errorf("%s: want the class and no advice to replay without a broker in\n%s", path, page)
		}
	}
}

func TestDeadLettersWithVariousTextsAreListedByClassButHaveNoButton(t *testing.T) {
	s := newEmptySite(ops.Options{})
	for i, text := range strings.Fields("a b c d e f g") {
		deadLetter := status.Failure{Key: order(fmt.Sprint("A", i)), Number: uint64(i + 1), Error: "error", ErrorText: text}
		if err := status.SaveDeadLetters(t.Context(), s, deadLetter); err != nil {
			t.Fatal(err)
		}
	}
	overview := s.overview(t, "en")
	if !strings.Contains(overview, "7 × error (various") || strings.Contains(overview, "error=error") {
		t.Errorf("want a group without a link or a button in\n%s", overview)
	}
	for _, path := range []string{"/letters", "/change"} {
		_, page := s.ask(t.Context(), "GET", path, "action=dismiss&message=all&lang=zh&error=未分类的错误")
		if !strings.Contains(page, "A6<") {
			t.Errorf("%s: want the dead letters of the translated class in\n%s", path, page)
		}
	}
}

func TestAReadOnlyAdminWarnsAndOffersNoChange(t *testing.T) {
	const why = "the consumers have 4 shards"
	allWell := regexp.MustCompile(`No dead letter is open|none seen|none reported|will run`)
	button := regexp.MustCompile(`change\?|unblock\?|checkbox`)
	for _, readOnly := range []error{nil, errors.New(why)} {
		synctest.Test(t, func(t *testing.T) {
			s := newEmptySite(ops.Options{ReadOnly: readOnly, Broker: &fakebroker.Broker{}})
			s.add(t, store.StatusDone, order("A1"))
			s.addBlocked(t, blocking...)
			s.putJSON(t, `coverage "billing"`, "since", map[string]any{"application": "billing", "kind": "since", "time": time.Now().AddDate(0, -1, 0)})
			s.addReport(t, time.Now(), status.Report{
				Application: "billing", Node: "n", Gauges: map[string]float64{"queue_blocked_seconds": 0},
			})
			s.addProcess(t, status.Process{Application: "billing", Node: "n", Ordered: true})
			pages := []string{s.overview(t, "en")}
			for _, address := range []string{"/find?q=billing:orders::A2", "/find?q=A2", "/keys?", "/letters?"} {
				path, query, _ := strings.Cut(address, "?")
				_, page := s.ask(t.Context(), "GET", path, query)
				pages = append(pages, page)
			}
			for _, page := range pages {
				usual := allWell.MatchString(page) || button.MatchString(page)
				if usual != (readOnly == nil) || strings.Contains(page, why) == usual {
					t.Errorf("with ReadOnly %v: got\n%s", readOnly, page)
				}
			}
			for path, form := range map[string]string{"/change": "action=forget&key=billing:orders::A1", "/unblock": unblock} {
				if code, _ := s.ask(t.Context(), "GET", path, form); (code == 403) != (readOnly != nil) {
					t.Errorf("%s with ReadOnly %v: got %d", path, readOnly, code)
				}
			}
		})
	}
}

func TestTheConfigurationIsWhatConsumersHaveSaved(t *testing.T) {
	s := newEmptySite(ops.Options{})
	shows := func(want string) {
		t.Helper()
		_, page := s.ask(t.Context(), "GET", "/configuration", "")
		if !regexp.MustCompile("(?s)"+want).MatchString(page) || strings.Contains(page, "shipping") {
			t.Errorf("want %s, and no other application, in\n%s", want, page)
		}
	}
	s.addConsumer(t, "shipping", "other/1", "json:no")
	shows("No consumer has saved its settings")
	s.addConsumer(t, "billing", "old/1", "json:no")
	s.addConsumer(t, "billing", "old/2", "json:no")
	shows(`old/1, old/2.*<dt>store.type<dd>redis.*<dt>key<dd>json:no`)
	s.addConsumer(t, "billing", "new/1", status.Function)
	shows(`rolling deploy.*<dt>store.type<dd>redis`)
	shows(`are used by new/1\.[^.]*deploy\.[^.]*marked\.[^.]*store\.type[^.]*<dt>key<dd><mark>a function in the service</mark>`)
	s.addProcess(t, status.Process{Application: "billing", Node: "n", Process: "silent/1"})
	shows(`running processes are missing from the store: silent/1\b[^,]`)
}

// addConsumer saves the settings and the entry of a running process.
func (s *site) addConsumer(t *testing.T, application, process, key string) {
	t.Helper()
	saved := status.Settings{
		Group: application, Application: application, Broker: status.RocketMQ, Values: status.Values{"store.type": "redis"},
		Topics: map[string]status.Values{"orders": {"key": key, "retention": "24h0m0s"}},
	}
	s.put(t, saved.Metadata(time.Hour)...)
	s.addProcess(t, status.Process{Application: application, Node: process, Process: process, Settings: saved.Digest()})
}
