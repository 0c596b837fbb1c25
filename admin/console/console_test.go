package console_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	records, _ := memstore.New(memstore.Options{})
	a, _ := ops.New(records, ops.Options{Application: "billing"})
	mux := http.NewServeMux()
	mux.Handle("/dedup/", http.StripPrefix("/dedup", console.New((*admin.Admin)(a), console.Options{})))

	page := httptest.NewRecorder()
	mux.ServeHTTP(page, httptest.NewRequest("GET", "/dedup/find?q=billing:orders::A42", nil))
	fmt.Println(regexp.MustCompile(`The next delivery .*?\.`).FindString(page.Body.String()))
	// Output: The next delivery <b>will run</b>.
}

const hostile = `"'><evil onload=alert(1)>{{.}}%s`

var dead = store.Key{Application: "billing", Topic: hostile, ID: hostile}

// site is a page over one dead key. Every text that comes from the store is hostile.
type site struct {
	*memstore.Store
	handler http.Handler
	scans   atomic.Int64
	down    atomic.Bool                                            // Metadata cannot be read, which fails every page.
	scan    func(context.Context, store.Query) (store.Page, error) // if set, it is called instead of the store

	frozenUntil atomic.Int64 // Reads of metadata wait until this time, in Unix nanoseconds.

	afterPut func() // if set, it is called after metadata is written
}

func newSite(t testing.TB, who string) *site {
	s := &site{}
	ctx := context.Background()
	owner := store.NewOwner()
	s.Store, _ = memstore.New(memstore.Options{})
	_, errClaim := contract.Single(s).Claim(ctx, store.Claim{Key: dead, Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour})
	w := status.NewWriter(s, "billing", owner)
	w.Count(store.Key{Application: "billing", Topic: hostile}, status.Counts{Prevented: 18204, Dead: 731}, 0)
	w.AddMetadata(dead, status.MetaError, hostile, time.Hour)
	saved := status.Settings{
		Group: hostile, Namespace: hostile, Application: "billing", Broker: status.RocketMQ, Values: status.Values{hostile: hostile},
		Topics: map[string]status.Values{hostile: {hostile: strings.Repeat("W", 300)}},
	}
	w.SetSettings(saved, time.Hour)
	gauges := map[string]float64{"filter_bytes": 4096, "filter_fill_ratio": 0.85, "queue_blocked_seconds": 77}
	a, err := ops.New(s, ops.Options{Application: "billing", ChangeLog: slog.New(slog.DiscardHandler)})
	if err = errors.Join(err, errClaim, contract.Single(s).DeadLetter(ctx, dead, owner, time.Hour), w.SendReport(ctx, status.ProcessState{Gauges: gauges})); err != nil {
		t.Fatal(err)
	}
	if err := status.SaveDeadLetters(ctx, s, status.Failure{Key: dead, MessageID: hostile, Error: hostile, ErrorText: hostile}); err != nil {
		t.Fatal(err)
	}
	first := status.BlockedMessage{Queue: hostile, MessageID: hostile, Key: dead.String(), Error: hostile, Why: status.WhyFails, Delay: time.Hour}
	queues, _ := status.BlockedReport{Application: "billing", Process: hostile, Messages: []status.BlockedMessage{first}, More: 1}.Metadata("a", 0)
	queues[0].Retention = time.Hour
	if err := s.PutMetadata(ctx, queues); err != nil {
		t.Fatal(err)
	}
	var o console.Options
	if who != "" {
		o.Authorize = func(*http.Request) string { return who }
	}
	s.handler = console.New((*admin.Admin)(a), o)
	return s
}

var errStoreDown = &store.Error{Driver: "memstore", Op: "get", Class: store.NotApplied, Err: errors.New("connection refused")}

// GetMetadata counts a read of the inventory as a scan.
func (s *site) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	if s.down.Load() {
		return nil, errStoreDown
	}
	if left := time.Until(time.Unix(0, s.frozenUntil.Load())); left > 0 && !sleep.For(ctx, left) {
		return nil, &store.Error{Driver: "memstore", Op: "get", Class: store.NotApplied, Err: ctx.Err()}
	}
	if strings.HasPrefix(groups[0], "inventory day") {
		s.scans.Add(1)
	}
	return s.Store.GetMetadata(ctx, groups)
}

func (s *site) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	if q.Limit == 1 { // Admin.OmitsDone asks for one record, which is no scan of the store.
		return s.Store.Scan(ctx, q)
	}
	s.scans.Add(1)
	if s.scan != nil {
		return s.scan(ctx, q)
	}
	return s.Store.Scan(ctx, q)
}

func order(id string) store.Key { return store.Key{Application: "billing", Topic: "orders", ID: id} }

// add stores keys with a status.
func (s *site) add(t *testing.T, status store.Status, keys ...store.Key) {
	t.Helper()
	one := contract.Single(s)
	ctx := t.Context()
	owner := store.NewOwner()
	for _, k := range keys {
		_, errClaim := one.Claim(ctx, store.Claim{Key: k, Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour})
		var err error
		switch status {
		case store.StatusRetrying:
			err = one.Release(ctx, k, owner, true)
		case store.StatusDone:
			_, err = one.Complete(ctx, k, owner, time.Hour)
		case store.StatusDead:
			err = one.DeadLetter(ctx, k, owner, time.Hour)
		}
		if err = errors.Join(errClaim, err); err != nil {
			t.Fatal(err)
		}
	}
}

// addSteps saves one step in each state for a running key. All names start with name.
func (s *site) addSteps(t *testing.T, k store.Key, name, result string) {
	t.Helper()
	r, _ := s.Get(t.Context(), k) // without a record, the save fails
	list := steps.List{
		{State: steps.Done, Name: name, Result: result}, {State: steps.Started, Name: name + "2"}, {State: steps.Lost, Name: name + "3"},
	}
	if err := s.SaveSteps(t.Context(), k, r.Owner, list.Encode(steps.Header{Version: 1})); err != nil {
		t.Fatal(err)
	}
}

// ask sends a request. Like a browser, it follows a redirect, and reloads a page that refreshes itself,
// until that page reports an outage.
func (s *site) ask(ctx context.Context, method, path, form string, header ...string) (int, string) {
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(form))
	w := httptest.NewRecorder()
	if r.Header.Set("Content-Type", "application/x-www-form-urlencoded"); method == "GET" {
		r.URL.RawQuery = form
	}
	if header != nil {
		r.Header.Set(header[0], header[1])
	}
	s.handler.ServeHTTP(w, r)
	if path, query, redirected := strings.Cut(w.Header().Get("Location"), "?"); redirected {
		return s.ask(ctx, "GET", "/"+path, query)
	}
	if page := w.Body.String(); strings.Contains(page, `http-equiv="refresh"`) && !strings.Contains(page, `id="waiting"`) {
		time.Sleep(10 * time.Millisecond)
		return s.ask(ctx, method, path, form)
	}
	return w.Code, w.Body.String()
}

// confirmation returns the form of a confirmation page, with a reason.
func (s *site) confirmation(t *testing.T, path, query string) string {
	_, page := s.ask(t.Context(), "GET", path, query)
	form := url.Values{"reason": {"checked"}}
	for _, field := range regexp.MustCompile(`"hidden" name="(\w+)" value="(.*?)"`).FindAllStringSubmatch(page, -1) {
		form.Add(field[1], html.UnescapeString(field[2]))
	}
	return form.Encode()
}

func (s *site) untouched() bool {
	r, _ := s.Get(context.Background(), dead)
	return r.Status == store.StatusDead
}

// forget is a form that every page accepts. It refers to the dead key and the blocked queue of newSite.
var forget = url.Values{"action": {"forget"}, "key": {dead.String()}, "q": {hostile}}.Encode() +
	"&" + url.Values{"application": {"billing"}, "queue": {hostile}, "id": {hostile}}.Encode()

func TestTheSearchPrefersAnExactMatchToATrimmedOne(t *testing.T) {
	s := newSite(t, "")
	s.add(t, store.StatusDone, order("A1"), order("A1 "))
	for text, want := range map[string]string{
		"A1": "A1", "A1 ": "A1%20", " A1\r": "A1", "\u200bA1\u00a0": "A1", "billing:orders::A1\ufeff": "A1",
	} {
		_, page := s.ask(t.Context(), "GET", "/find", url.Values{"q": {text}}.Encode())
		if !strings.Contains(page, ">billing:orders::"+want+"</h2>") {
			t.Errorf("%q: the page does not show the record of %s", text, want)
		}
	}
}

// consumeWith saves the settings of a consumer of the topic orders, and one done key. It serves a page that reads them.
func (s *site) consumeWith(t *testing.T, setting string, done store.Key, broker inspect.Broker) {
	s.Store, _ = memstore.New(memstore.Options{})
	s.add(t, store.StatusDone, done)
	w := status.NewWriter(s, "billing", store.NewOwner())
	topics := map[string]status.Values{"orders": {"key": setting}}
	w.SetSettings(status.Settings{Group: "billing", Application: "billing", Topics: topics}, time.Hour)
	if err := w.SendReport(t.Context(), status.ProcessState{}); err != nil {
		t.Fatal(err)
	}
	a, _ := ops.New(s, ops.Options{Application: "billing", Broker: broker, ChangeLog: slog.New(slog.DiscardHandler)})
	s.handler = console.New((*admin.Admin)(a), console.Options{Authorize: func(*http.Request) string { return "ann" }})
}

func TestTypedTextGetsNoFalseAnswer(t *testing.T) {
	const urn = "urn:shop:order:1001"
	tagged := order("A1")
	tagged.Tag = "paid"
	oddTag := order(urn)
	oddTag.Tag = "a b"
	for _, c := range []struct {
		setting          string
		done             store.Key
		path, form, want string
		code             int
	}{
		{"v2:{keys}", order("v2:A1"), "/find", "q=A1", "may have run.*v2:{keys}", 200},
		{"v2:{keys}", order("v2:A1"), "/find", "q=billing:orders::A1&lang=zh", "可能已经执行过.*v2:{keys}", 200},
		{"v2:{keys}", order("A1"), "/find", "q=A1", "will be skipped", 200},
		{"keys", tagged, "/find", "q=billing:orders::A1", "may have run.*billing:orders:paid:A1", 200},
		{"keys", order(urn), "/find", "q=" + urn, "(?s)matched a business ID.*::" + urn + "</h2>.*skipped", 200},
		{"keys", order(urn), "/find", "q=billing:orders::" + urn, "will be skipped", 200},
		{"keys", order(urn), "/find", "q=urn:shop:order:2", "treated as a business ID", 200},
		{"keys", order("task:email#1"), "/find", "q=task:email%231", "::task:email#1</h2>", 200},
		{"keys", order("a%20b"), "/find", "q=a%2520b", "::a%2520b</h2>", 200},
		{"keys", oddTag, "/find", "q=billing:orders:a%2520b:" + urn, "will be skipped", 200},
		{"keys", order("A1"), "/keys", "topic=a&topic=orders", "topic has different values", 400},
		{"keys", order("A1"), "/find", "q=A1&q=A1", "will be skipped", 200},
	} {
		s := &site{}
		s.consumeWith(t, c.setting, c.done, nil)
		code, page := s.ask(t.Context(), "GET", c.path, c.form)
		if code != c.code || !regexp.MustCompile(c.want).MatchString(page) || strings.Contains(page, "<b>will run") {
			t.Errorf("%s?%s: got %d, want %d and %q in\n%s", c.path, c.form, code, c.code, c.want, page)
		}
	}
}

func TestAFullKeyWithARecordIsShownWithoutReadingTheInventory(t *testing.T) {
	s := &site{}
	s.consumeWith(t, "keys", order("A1"), nil)
	for path, form := range map[string]string{"/find": "q=", "/change": "action=forget&key="} {
		if code, _ := s.ask(t.Context(), "GET", path, form+order("A1").String()); code != 200 || s.scans.Swap(0) != 0 {
			t.Errorf("%s: got %d or a scan, want 200 and no scan", path, code)
		}
	}
}

func TestTheLookupSaysThatRetryingKeysAreUnlisted(t *testing.T) {
	s := &site{}
	s.consumeWith(t, "keys", order("A1"), nil)
	w := status.NewWriter(s, "billing", store.NewOwner())
	for n := range uint64(status.MaxFailures + 1) { // They fill the list, and are not saved because their key is done.
		w.AddRetrying(status.Failure{Key: order("A1"), Number: n}, time.Hour)
	}
	w.Timeout = time.Minute
	if err := w.Send(t.Context()); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{"A1": false, "A2": true, order("A2").String(): true} {
		_, page := s.ask(t.Context(), "GET", "/find", "q="+text)
		if strings.Contains(page, "more messages failed than the consumers could list") != want {
			t.Errorf("%s: want the notice: %v, got\n%s", text, want, page)
		}
	}
}

func TestEveryPageIsTranslatedAndEscaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, hostile)
		for path, wants := range map[string][2]string{
			"/": {"18,204", "已用 85 %"}, "/find": {"is a dead letter", "已进入死信队列"}, "/keys": {"%3Cevil", "死信"},
			"/letters": {"queue was not read", "没有读取死信队列"},
			"/change":  {"are removed", "会被删除"}, "/configuration": {"&lt;evil", "消费者组"}, "/events": {"1 × ", "转为死信"},
			"/unblock": {"&lt;evil", "会成为死信"},
		} {
			for i, language := range []string{"en-GB", "zh-CN"} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				code, body := s.ask(ctx, "GET", path, forget, "Accept-Language", language)
				if cancel(); code != 200 || !strings.Contains(body, wants[i]) || regexp.MustCompile(`(<|u003c)evil|%!|template:|dedupctl `).MatchString(body) {
					t.Errorf("%s in %s: got %d, want %q and nothing raw in\n%s", path, language, code, wants[i], body)
				}
			}
		}
	})
}

func TestStepsAreListedAndTheirResultsShownOnlyOnRequest(t *testing.T) {
	s := newSite(t, "")
	s.add(t, store.StatusRunning, order("A1"))
	s.addSteps(t, order("A1"), hostile, "secret"+hostile)
	a, _ := ops.New(s, ops.Options{})
	for _, c := range []struct {
		path, form, want string
		allowed, shown   bool
	}{
		{"/find", "lang=en", "outcome unknown", true, false},
		{"/find", "lang=zh&results=1", "结果丢失", false, false},
		{"/find", "lang=en&results=1", "result lost", true, true},
		{"/change", "lang=en&results=1&action=forget", "Finished steps run again", true, false},
		{"/change", "lang=zh&action=release", "步骤会保留", true, false},
	} {
		s.handler = console.New((*admin.Admin)(a), console.Options{ShowBodies: c.allowed, Authorize: func(*http.Request) string { return "ann" }})
		_, body := s.ask(t.Context(), "GET", c.path, c.form+"&q=billing:orders::A1&key=billing:orders::A1")
		if !strings.Contains(body, c.want) || strings.Contains(body, "secret") != c.shown ||
			strings.Count(body, "<li>") != 3 || strings.Contains(body, "<evil") {
			t.Errorf("%+v: got\n%s", c, body)
		}
	}
}

// silentBroker finds one message, and then stops responding.
type silentBroker struct {
	fakebroker.Broker
	looked chan struct{} // closed when the test has read the first part of the page
}

func (b silentBroker) LookUp(ctx context.Context, _ string, _ []string, found func(inspect.Message) bool) error {
	found(inspect.Message{Key: dead, Number: 7, ID: hostile, Body: []byte(hostile)})
	<-b.looked
	<-ctx.Done()
	return ctx.Err()
}

func TestTheRecordIsSentBeforeTheBrokerResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		looked := make(chan struct{})
		a, _ := ops.New(newSite(t, ""), ops.Options{Broker: &silentBroker{looked: looked}})
		page := console.New((*admin.Admin)(a), console.Options{ShowBodies: true})
		w := httptest.NewRecorder()
		done := make(chan struct{})
		go func() {
			defer close(done)
			page.ServeHTTP(w, httptest.NewRequest("GET", "/find?body=7&q="+url.QueryEscape(hostile), nil))
		}()
		synctest.Wait()
		if got := w.Body.String(); !w.Flushed || !strings.Contains(got, "is a dead letter") {
			t.Errorf("got\n%s\nwant the record while the search runs", got)
		}
		close(looked)
		time.Sleep(time.Minute)
		<-done
		if got := w.Body.String(); !strings.Contains(got, "is incomplete") || strings.Contains(got, "<evil") ||
			!strings.Contains(got, "<dd>not seen") || !strings.Contains(got, `class="body">&#34;&#39;&gt;&lt;evil`) {
			t.Errorf("got\n%s\nwant an incomplete list with an escaped body", got)
		}
	})
}

func TestASilentBrokerBlocksNoOtherPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		looked := make(chan struct{})
		close(looked)
		s.scan = func(context.Context, store.Query) (store.Page, error) { return store.Page{}, errors.ErrUnsupported }
		a, _ := ops.New(s, ops.Options{Broker: &silentBroker{looked: looked}})
		s.handler = console.New((*admin.Admin)(a), console.Options{})
		var visitors sync.WaitGroup
		defer visitors.Wait()
		for range 4 {
			visitors.Go(func() { s.ask(t.Context(), "GET", "/find", "q=1") })
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if code, page := s.ask(ctx, "GET", "/find", "q=billing:orders::1"); code != 200 {
			t.Errorf("got %d, want the record in\n%s", code, page)
		}
	})
}

func TestTheDeadKeysAreListedWithoutReadingTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		s.scan = func(ctx context.Context, q store.Query) (store.Page, error) {
			if q.Status == 0 {
				<-ctx.Done()
				return store.Page{}, ctx.Err()
			}
			return s.Store.Scan(ctx, q)
		}
		for _, path := range []string{"/keys", "/events"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, page := s.ask(ctx, "GET", path, "page=keys&status=dead")
			cancel()
			if !strings.Contains(page, "%3Cevil") {
				t.Errorf("%s: want the dead key in\n%s", path, page)
			}
		}
	})
}

func TestTheOverviewCountsDeadLettersInBothLanguages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		for language, want := range map[string]string{"en-GB": "Dead-lettered<dd>731", "zh-CN": "死信<dd>731"} {
			_, body := s.ask(t.Context(), "GET", "/", "", "Accept-Language", language)
			if !strings.Contains(body, want) || !strings.Contains(body, "<td>731") {
				t.Errorf("got %s, want %q and that count for the topic", body, want)
			}
		}
	})
}

func TestTheChartShowsWholeMinutesOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		for minute, want := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(t.Context(), 59*time.Second)
			_, body := s.ask(ctx, "GET", "/events", "")
			cancel()
			if got := strings.Contains(body, ",18204]") && strings.Contains(body, ",731]"); got != want {
				t.Errorf("minute %d: the count is in the chart: got %v, want %v", minute, got, want)
			}
		}
	})
}

func TestOnlyAConfirmedPostFromThisSiteChangesRecords(t *testing.T) {
	s := newSite(t, "ann")
	_, page := s.ask(t.Context(), "GET", "/change", forget)
	seen := forget + "&seen=" + regexp.MustCompile(`name="seen" value="(\w+)"`).FindStringSubmatch(page)[1]
	whole := seen + "&reason=fixed"
	for name, c := range map[string]struct {
		site         *site
		method, form string
		header       []string
		want         int
	}{
		"read only":         {newSite(t, ""), "POST", whole, nil, 403},
		"another site":      {s, "POST", whole, []string{"Sec-Fetch-Site", "cross-site"}, 403},
		"an old browser":    {s, "POST", whole, []string{"Origin", "https://evil.example"}, 403},
		"a subdomain":       {s, "POST", whole, []string{"Sec-Fetch-Site", "same-site"}, 403},
		"a sandboxed frame": {s, "POST", whole, []string{"Origin", "null"}, 403},
		"this site":         {s, "POST", seen, []string{"Sec-Fetch-Site", "same-origin"}, 400},
		"this site by HTTP": {s, "POST", seen, []string{"Origin", "http://example.com"}, 400},
		"a link":            {s, "GET", whole, nil, 200},
		"no reason":         {s, "POST", seen, nil, 400},
		"a forged log line": {s, "POST", whole + "%0Alevel=INFO", nil, 400},
		"not confirmed":     {s, "POST", forget + "&reason=fixed", nil, 409},
		"too long":          {s, "POST", whole + "&x=" + strings.Repeat("x", 1<<20), nil, 400},
		"nothing selected":  {s, "POST", "action=mark-done&reason=fixed", nil, 400},
		"too many selected": {s, "POST", "action=mark-done" + strings.Repeat("&key=billing:orders::1", 201), nil, 400},
		"another selection": {s, "POST", strings.Replace(whole, "key=", "key=billing:orders::1&x=", 1), nil, 409},
		"forget two keys":   {s, "POST", whole + "&key=billing:orders::1", nil, 400},
		"forget a class":    {s, "POST", whole + "&error=" + url.QueryEscape(hostile), nil, 400},
		"release two keys":  {s, "GET", "action=release&key=billing:orders::1&key=billing:orders::2", nil, 400},
		"another's key":     {s, "GET", "action=forget&key=shipping:orders::1", nil, 400},
	} {
		if code, _ := c.site.ask(t.Context(), c.method, "/change", c.form, c.header...); code != c.want || !c.site.untouched() {
			t.Errorf("%s: got %d, want %d and no change", name, code, c.want)
		}
	}
	if code, _ := s.ask(t.Context(), "POST", "/change", whole); code != 200 || s.untouched() {
		t.Errorf("got %d, want 200 and the record gone", code)
	}
}

func TestATopicCanBePausedWhileTheConsumersDisagree(t *testing.T) {
	for who, want := range map[string]int{"ann": http.StatusOK, "": http.StatusForbidden} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, who)
			w := status.NewWriter(s, "billing", store.NewOwner())
			w.SetSettings(status.Settings{
				Group: hostile, Namespace: hostile, Application: "billing", Broker: status.Kafka,
				Topics: map[string]status.Values{"orders": {status.PauseLimit: "3h"}},
			}, time.Hour)
			if err := w.SendReport(t.Context(), status.ProcessState{}); err != nil {
				t.Fatal(err)
			}
			_, page := s.ask(t.Context(), "GET", "/pause", "topic=orders")
			if got := strings.Contains(page, "You can still pause") && strings.Contains(page, `name="for"`); got != (who != "") {
				t.Errorf("%q got %s, want the form with a warning only for an operator", who, page)
			}
			s.ask(t.Context(), "POST", "/pause", "topic=orders&reason=outage&job=a&for=12h") // It is too long.
			code, _ := s.ask(t.Context(), "POST", "/pause", "topic=orders&reason=outage&job=a&for=2h&force=1")
			saved, err := status.ReadPauses(t.Context(), s, status.GroupName{Namespace: hostile, Name: hostile})
			if code != want || err != nil || (len(saved) > 0) != (who != "") {
				t.Errorf("%q got %d, %v, %v; want %d, and a pause only for an operator", who, code, saved, err, want)
			}
		})
	}
}

// newPausedSite returns a site on which bob has paused the topic orders for two hours. Its one instance reports
// the given pauses.
func newPausedSite(t *testing.T, held ...status.PausedTopic) (s *site, saved func() status.Pause) {
	s = newSite(t, "ann")
	group := status.GroupName{Namespace: hostile, Name: hostile}
	settings := status.Settings{
		Group: hostile, Namespace: hostile, Application: "billing", Broker: status.RocketMQ,
		Topics: map[string]status.Values{"orders": {status.PauseLimit: "3h"}},
	}
	s.put(t, settings.Metadata(time.Hour)...)
	process := status.Process{Application: "billing", Node: "n", Process: "n/1", Settings: settings.Digest(), Paused: held}
	s.put(t, process.Metadata("n"))
	go func() {
		for sleep.For(t.Context(), time.Second) {
			_ = s.PutMetadata(t.Context(), []store.Metadata{process.Metadata("n")}) // It fails only when the test has ended.
		}
	}()
	s.put(t, status.Pause{Topic: "orders", ID: "1", By: "bob", Reason: "maintenance", For: 2 * time.Hour}.Metadata(group))
	return s, func() status.Pause {
		all, _ := status.ReadPauses(t.Context(), s, group) // A memstore does not fail.
		return all[0]
	}
}

func TestForceCoversOnlyTheRiskThatTheFormHasShown(t *testing.T) {
	const shortens, tooLong = "ends sooner", "its safe limit is"
	for name, c := range map[string]struct {
		shown, sent string
		replaced    bool   // someone else pauses while the form is open
		want        string // on the form to which it leads back; "" if the pause is saved
	}{
		"sooner, as shown":    {shown: "40s", sent: "40s"},
		"too long, as shown":  {shown: "5h", sent: "5h"},
		"no risk was shown":   {sent: "40s", want: shortens},
		"sooner, not shown":   {shown: "5h", sent: "40s", want: shortens},
		"too long, not shown": {shown: "40s", sent: "5h", want: tooLong},
		"longer than shown":   {shown: "5h", sent: "5d", want: tooLong},
		"another pause":       {shown: "40s", sent: "40s", replaced: true, want: "by eve until"},
		"not a length":        {sent: "soon", want: "positive duration"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, saved := newPausedSite(t)
			_, page := s.ask(t.Context(), "GET", "/pause", "topic=orders&for="+c.shown)
			if !strings.Contains(page, "by bob until") {
				t.Errorf("%s: got %s, want bob's pause on the form", name, page)
			}
			force := append(regexp.MustCompile(`<option value="(\w+)">Force`).FindStringSubmatch(page), "1", "1")[1]
			if c.replaced {
				other := status.Pause{Topic: "orders", ID: "2", By: "eve", For: time.Hour}
				s.put(t, other.Metadata(status.GroupName{Namespace: hostile, Name: hostile}))
			}
			_, page = s.ask(t.Context(), "POST", "/pause", "topic=orders&reason=deploy&job=a&for="+c.sent+"&force="+force)
			isForm := strings.Contains(page, `name="for" value="`+c.sent) && strings.Contains(page, `value="deploy"`)
			if isForm != (c.want != "") || !strings.Contains(page, c.want) || (saved().By == "ann") == isForm {
				t.Errorf("%s: got %+v and %s, want %q", name, saved(), page, c.want)
			}
		})
	}
}

func TestPagesShowThePresentPauseAndDateAnOldResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPausedSite(t)
		shows := func(path, query, want string) {
			t.Helper()
			if _, page := s.ask(t.Context(), "GET", path, query); !strings.Contains(html.UnescapeString(page), want) {
				t.Errorf("%s?%s: got %s, want %q", path, query, page, want)
			}
		}
		shows("/keys", "", "by bob until")
		shows("/letters", "", "by bob until")
		shows("/pause", "topic=orders&action=resume", "ends the pause by bob until")
		s.ask(t.Context(), "POST", "/pause", "topic=orders&action=resume&reason=over&job=a")
		answered := time.Now().Format(time.DateTime)
		time.Sleep(time.Minute)
		shows("/result", "job=a", "the result at "+answered)
		shows("/result", "job=a", "See the present state")
	})
}

func TestThePageEndsOnlyThePauseThatItHasShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, saved := newPausedSite(t)
		shown := regexp.MustCompile(`name="shown" value="(\w+)"`)
		resume := func(form string) (page string) {
			_, page = s.ask(t.Context(), "POST", "/pause", "topic=orders&action=resume&reason=over&shown="+
				shown.FindStringSubmatch(form)[1])
			return page
		}
		_, form := s.ask(t.Context(), "GET", "/pause", "topic=orders&action=resume")
		later := status.Pause{Topic: "orders", ID: "later", By: "eve", Reason: "bank", For: 3 * time.Hour}
		s.put(t, later.Metadata(status.GroupName{Namespace: hostile, Name: hostile}))
		form = resume(form)
		if saved().For == 0 || !strings.Contains(form, "ends the pause by eve") {
			t.Fatalf("got %+v and %s, want eve's pause in a new form", saved(), form)
		}
		if resume(form); saved().For != 0 {
			t.Errorf("got %+v, want a resume", saved())
		}
	})
}

func TestTheResumeFormsOfTwoAutomaticPausesDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shown := func(id string) string {
			s, _ := newPausedSite(t, status.PausedTopic{Topic: "orders", Since: time.Now(), Automatic: time.Now(), AutomaticID: id})
			s.put(t, status.Pause{Topic: "orders", ID: "resume"}.Metadata(status.GroupName{Namespace: hostile, Name: hostile}))
			_, form := s.ask(t.Context(), "GET", "/pause", "topic=orders&action=resume")
			return regexp.MustCompile(`name="shown" value="\w+"`).FindString(form)
		}
		if a, b := shown("a"), shown("b"); a == b {
			t.Errorf("got %q twice, so one form would end the other pause", a)
		}
	})
}

func TestThePageEndsAnAutomaticPauseOnlyWithForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, saved := newPausedSite(t, status.PausedTopic{Topic: "orders", Since: time.Now(), Automatic: time.Now(), AutomaticID: "a"})
		const resume = "topic=orders&action=resume&reason=bad"
		for i, step := range []struct {
			force          string
			offered        bool
			pauses, forced bool
		}{{force: "1", pauses: true}, {}, {offered: true}, {force: "1", offered: true, forced: true}} {
			if _, page := s.ask(t.Context(), "GET", "/pause", resume); strings.Contains(page, `name="force"`) != step.offered {
				t.Errorf("step %d: got %s, want Force offered: %v", i, page, step.offered)
			}
			s.ask(t.Context(), "POST", "/pause", resume+"&force="+step.force)
			if got := saved(); (got.For > 0) != step.pauses || (got.Ends != nil) != step.forced {
				t.Errorf("step %d: got %+v, want %+v", i, got, step)
			}
		}
	})
}

func TestARepeatedFormShowsItsResultOrSaysThatThePageCannotTell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "ann")
		form := s.confirmation(t, "/change", forget)
		shows := func(method, path string, wantCode int, want string) {
			t.Helper()
			if code, page := s.ask(t.Context(), method, path, form); code != wantCode || !strings.Contains(page, want) {
				t.Errorf("%s %s: got %d, want %d and %q in\n%s", method, path, code, wantCode, want, page)
			}
		}
		shows("POST", "/change", 200, "1 of 1 changed")
		shows("POST", "/change", 200, "1 of 1 changed")
		time.Sleep(25 * time.Hour) // The page forgets the change, as in a restart.
		shows("GET", "/result", 404, "cannot tell")
		shows("POST", "/change", 409, "cannot tell")
	})
}

func TestNamedKeysDoNotChangeIfOneOfThemHasChanged(t *testing.T) {
	s := newSite(t, "ann")
	s.add(t, store.StatusDead, order("A1"))
	form := s.confirmation(t, "/change", "action=mark-done&key=billing:orders::A1&key=billing:orders::A2")
	s.add(t, store.StatusDone, order("A2"))
	code, page := s.ask(t.Context(), "POST", "/change", form)
	if r, _ := s.Get(t.Context(), order("A1")); code != 409 || r.Status != store.StatusDead || !strings.Contains(page, "Review") {
		t.Errorf("got %d and %v, want 409, a dead key and a way to start again in\n%s", code, r.Status, page)
	}
}

func TestTheListIsSortedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		for i, status := range []store.Status{store.StatusDead, store.StatusDone, store.StatusRetrying, store.StatusRunning, store.StatusDead} {
			s.add(t, status, order(fmt.Sprint(5-i)))
			time.Sleep(time.Second)
		}
		for query, want := range map[string]string{
			"": "15324", "sort=oldest": "54321", "sort=newest": "12345", "status=dead": "15", "status=corrupt": "",
			"sort=Oldest": "54321", "status=DEAD": "15",
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			s.ask(ctx, "GET", "/events", "page=keys&topic=orders&"+query) // counts the other statuses
			cancel()
			_, page := s.ask(t.Context(), "GET", "/keys", "topic=orders&"+query)
			rows := matches(page, `::</span>(\d)`)
			counts := matches(page, `<b>(\d+)</b>`)
			if rows != want || counts != "520111" || strings.Contains(page, "checkbox") {
				t.Errorf("%q: got rows %s and counts %s, want %s, 520111 and no checkbox for a reader", query, rows, counts, want)
			}
		}
	})
}

// matches joins what the group of a pattern matches.
func matches(page, pattern string) (joined string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		joined += match[1]
	}
	return joined
}

func TestTheListSaysWhenItIsIncomplete(t *testing.T) {
	for name, c := range map[string]struct {
		pages int
		delay time.Duration // for each page
		want  string        // the counts include the dead letter of newSite
	}{
		"more than fit on the page": {2, 0, `<b>1,501</b>.*::</span>999997<.*1 to 200 of 1,501`},
		"too many to count":         {1e9, 0, `<b>100,000\+</b>.*Only 100,000 keys`},
		"too slow to read":          {1e9, 10 * time.Second, `<b>2,501\+</b>.*Only 2,501 keys`},
		"the store hangs":           {1e9, time.Hour, `did not work.*deadline exceeded`},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, "")
			n := 0
			s.scan = func(ctx context.Context, _ store.Query) (page store.Page, _ error) {
				n++
				for i := range 1000 { // half of each page repeats the page before, as Redis may
					page.Records = append(page.Records, store.Record{Key: order(fmt.Sprint(998498 + 500*(n-1) + i)), Status: store.StatusDone})
				}
				if n == 2 {
					page.Records[999].Status = store.StatusDead
				}
				if n < c.pages {
					page.Next = "more"
				}
				sleep.For(ctx, c.delay)
				return page, ctx.Err()
			}
			if _, page := s.ask(t.Context(), "GET", "/keys", ""); !regexp.MustCompile("(?s)" + c.want).MatchString(page) {
				t.Errorf("%s: want %s in\n%.5000s", name, c.want, page)
			}
		})
	}
}

func TestASelectionOfTheLongestKeysIsAccepted(t *testing.T) {
	s := newSite(t, "ann")
	form := url.Values{"action": {"mark-done"}}
	part := strings.Repeat("%", 252)
	for i := range 200 {
		form.Add("key", store.Key{Application: "billing", Topic: part, Tag: part, ID: fmt.Sprint(part, i/2)}.String())
	}
	if code, page := s.ask(t.Context(), "POST", "/confirm", form.Encode()); !strings.Contains(page, "Mark as done (100)") {
		t.Errorf("got %d, want each key once in\n%.3000s", code, page)
	}
}

func TestTheInventoryIsReadOnceForAllSelectedKeys(t *testing.T) {
	s := newSite(t, "ann")
	form := url.Values{"action": {"mark-done"}}
	for i := range 200 {
		k := order(fmt.Sprint("A", i))
		s.add(t, store.StatusRetrying, k)
		form.Add("key", k.String())
	}
	_, page := s.ask(t.Context(), "POST", "/confirm", form.Encode())
	if got := s.scans.Load(); got != 1 || !strings.Contains(page, "Mark as done (200)") {
		t.Errorf("got %d reads of the inventory, want 1, and 200 keys in\n%.3000s", got, page)
	}
}

func TestAKeyCountsAsChangedEvenIfItsQueueMayStillWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "ann") // Its consumer has more blocked queues than it lists.
		s.add(t, store.StatusDead, order("A1"))
		form := "action=mark-done&reason=r&key=" + order("A1").String()
		_, body := s.ask(t.Context(), "POST", "/confirm", form)
		_, seen, _ := strings.Cut(body, `name="seen" value="`)
		seen, _, _ = strings.Cut(seen, `"`)
		_, body = s.ask(t.Context(), "POST", "/change", form+"&seen="+seen)
		if !strings.Contains(body, "1 of 1 changed") || !strings.Contains(body, catalog.StillBlocked.Error()) {
			t.Errorf("got %s, want the change and a warning about the queue", body)
		}
	})
}

func TestManyVisitorsCostAsMuchAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
		defer cancel()
		var visitors sync.WaitGroup
		for range 20 {
			visitors.Go(func() { s.ask(ctx, "GET", "/events", "") })
			visitors.Go(func() { s.ask(ctx, "GET", "/events", "page=keys") })
		}
		visitors.Wait()
		if time.Sleep(time.Hour); s.scans.Load() != 6*5 {
			t.Errorf("got %d scans, want 5 each for the survey, blocked queues, dead letters, keys, retries and transactions, "+
				"and none after the visitors have left", s.scans.Load())
		}
	})
}

func FuzzQueries(f *testing.F) {
	for _, seed := range []string{forget, "status=<evil", "q=%zz", "q=a:b:c:%00&lang=<evil", "action=replay&key=billing:t::1&reason=r"} {
		f.Add(seed)
	}
	s := newSite(f, "ann")
	f.Fuzz(func(t *testing.T, query string) {
		for _, call := range [][2]string{{"GET", "/find"}, {"GET", "/keys"}, {"GET", "/change"}, {"POST", "/confirm"}, {"POST", "/change"}, {"GET", "/unblock"}} {
			if code, body := s.ask(t.Context(), call[0], call[1], query); code >= 500 || strings.Contains(body, "<evil") || !s.untouched() {
				t.Errorf("%v: got %d\n%s", call, code, body)
			}
		}
	})
}
