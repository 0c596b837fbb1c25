// Package console provides a web UI for operators. Use it to embed the UI in your own service; "dedupctl serve" serves
// the same UI without any code.
//
// [New] returns an http.Handler. The UI shows business keys to anyone who can reach it, so put it behind
// authentication. It is read-only unless you set [Options].Authorize, and it loads no resources from other sites.
package console

import (
	"context"
	"embed"
	"errors"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/background"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options configures the web UI. With the zero value, the UI is read-only.
type Options struct {
	// Authorize returns the name of the user who sent r, or "" if that user is not allowed to change records. The name is
	// written to the change log. Cross-site requests are rejected before Authorize is called.
	Authorize func(r *http.Request) (who string)

	// ShowBodies lets every visitor view message bodies and step results. Set it only if the UI requires authentication.
	ShowBodies bool
}

//go:embed static pages
var files embed.FS

type console struct {
	admin    *ops.Admin
	options  Options
	pages    map[language]*template.Template
	stats    *cache[ops.Stats]
	survey   *cache[ops.Survey]
	letters  *cache[ops.DeadLetters]
	blocked  *cache[ops.Blocked]
	lag      *cache[[]ops.Lag]
	silent   *cache[[]string]
	pauses   *cache[topicPauses]
	readOnly *cache[error]
	ping     *cache[struct{}]
	lists    listCaches
	actions  actionCache
	jobs     background.Runner
	slots    chan struct{} // semaphore for the requests that may scan the store

	searches chan struct{} // semaphore for the searches of the broker
}

// Limits of one request.
const (
	maxQuery    = 8 << 10 // bytes
	maxForm     = 1 << 20 // bytes; enough for maxShown keys of the greatest length, or maxConfirmed digests
	readTimeout = time.Minute
)

// New returns a handler that serves the web UI for a. Mount it with http.StripPrefix at a path that ends in a slash.
// The handler is safe for concurrent use, and queries the store only while someone is viewing a page.
//
// A confirmed change runs in the background, and only this handler knows its result. With several instances, send each
// visitor to the same one. http.Server.Shutdown does not wait for a change, so an exit can interrupt it.
func New(a *admin.Admin, o Options) http.Handler { return newConsole((*ops.Admin)(a), o) }

func newConsole(a *ops.Admin, o Options) http.Handler {
	c := &console{
		admin: a, options: o, pages: map[language]*template.Template{}, slots: make(chan struct{}, 4),
		searches: make(chan struct{}, 2),
		stats:    newCache(func(ctx context.Context) (ops.Stats, error) { return a.Stats(ctx, localtime.Today()) }),
		survey:   newCache(func(ctx context.Context) (ops.Survey, error) { return a.Survey(ctx, "", 0) }),
		lag:      newCache(func(ctx context.Context) ([]ops.Lag, error) { return a.Lag(ctx, settings.StalledAfter) }),
		silent:   newCache(func(ctx context.Context) ([]string, error) { return a.Silent(ctx, settings.StalledAfter) }),
		readOnly: newCache(a.ReadOnly),
		blocked: newCache(func(ctx context.Context) (ops.Blocked, error) {
			return a.Blocked(ctx, "", settings.BlockedAfter)
		}),
	}
	c.ping = newCache(c.pingStore)
	c.ping.maxAge = refresh / 2
	c.letters = newCache(c.readDeadLetters)
	c.pauses = newCache(c.readPauses)
	for _, l := range []language{english, chinese} {
		c.pages[l] = template.Must(template.New("").Funcs(l.funcs()).ParseFS(files, "pages/*.html"))
	}
	confirm := c.page("confirm", c.withCoverage(c.queued(c.confirm)))
	unblock := c.page("unblock", c.queued(c.confirmUnblock))
	pause := c.page("pause", c.queued(c.confirmPause))
	mux := http.NewServeMux()
	mux.Handle("GET /static/{file}", http.FileServerFS(files))
	mux.HandleFunc("GET /events", c.events)
	mux.Handle("GET /{$}", c.page("home", c.home))
	mux.Handle("GET /configuration", c.page("configuration", c.queued(c.configuration)))
	mux.HandleFunc("GET /find", c.lookUp)
	mux.Handle("GET /letters", c.page("letters", c.withCoverage(c.deadLetters)))
	mux.Handle("GET /keys", c.page("keys", c.withCoverage(c.keys)))
	mux.Handle("GET /change", confirm)
	mux.Handle("POST /confirm", confirm) // a selection is too long for a URL
	mux.Handle("GET /confirm", confirm)  // the further pages of a selection
	mux.Handle("POST /change", c.starts(confirm, (*view).rejection, prepareChange, c.change))
	mux.Handle("GET /unblock", unblock)
	mux.Handle("POST /unblock", c.starts(unblock, (*view).rejection, prepareUnblock, c.unblock))
	mux.Handle("GET /pause", pause)
	mux.Handle("POST /pause", c.starts(pause, (*view).pauseRejection, preparePause, c.pause))
	mux.Handle("GET /result", c.page("result", c.result))
	return withOneLeadingSlash(withSecurityHeaders(rejectOtherSites(mux)))
}

// expireCaches makes the next visitor see the effect of a change.
func (c *console) expireCaches() {
	c.survey.expire()
	c.letters.expire()
	c.blocked.expire()
	c.pauses.expire()
	c.lists.expire()
	c.actions.expire()
}

// withSecurityHeaders limits request sizes, and tells browsers to run only our scripts and never to frame the page.
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		if len(r.URL.RawQuery) > maxQuery || r.ParseForm() != nil {
			text := languageOf(r).text("The request is too long or malformed.", "请求过长或格式有误。")
			http.Error(w, text, http.StatusBadRequest)
			return
		}
		if err := checkRepeats(r.Form); err != nil {
			http.Error(w, languageOf(r).wording().Text(err), http.StatusBadRequest)
			return
		}
		lowerNames(r.Form)
		next.ServeHTTP(w, r)
	})
}

// checkRepeats returns an error if a parameter that takes one value has several, because only the first would count.
func checkRepeats(form url.Values) error {
	for name, values := range form {
		isList := name == "key" || name == "message"
		if !isList && slices.ContainsFunc(values, func(value string) bool { return value != values[0] }) {
			return catalog.RepeatedParameter.With(printable.Line(name))
		}
	}
	return nil
}

// lowerNames converts each parameter that takes one of a fixed list of names to lower case.
func lowerNames(form url.Values) {
	for _, parameter := range []string{"action", "lang", "page", "sort", "status"} {
		if form.Has(parameter) {
			form.Set(parameter, strings.ToLower(form.Get(parameter)))
		}
	}
}

// view holds one request and the data that its template shows.
type view struct {
	request *http.Request
	admin   *ops.Admin

	deadLetterActions *actionCache
	pauses            *cache[topicPauses]
	checker           *ops.Checker // nil until it is needed
	readAt            time.Time    // when the cached data was read

	Page        string // the name of the template
	Language    language
	Application string
	Who         string // "" if the visitor is not authorized to make changes
	ReadOnly    error  // why changes are disabled; the page's data may then be wrong too
	StoreErr    error  // why the store did not respond when the request arrived
	Form        url.Values
	Err         error
	BadReason   error // why the form is shown again

	Stats       ops.Stats
	Survey      ops.Survey
	DeadLetters ops.DeadLetters
	Lag         []ops.Lag
	Silent      []string
	Blocked     ops.Blocked
	Entries     []ops.Entry
	Pager       pager // which part of a list Entries is
	List        list
	Tabs        []tab
	Change      change
	Outcome     outcome

	Messages   messages
	Coverage   ops.Coverage
	Settings   ops.Settings
	Unblocking unblocking
	Pauses     topicPauses
	Pausing    ops.PauseResult // of a dry run
}

func (c *console) view(r *http.Request) *view {
	v := &view{request: r, admin: c.admin, Language: languageOf(r), Application: c.admin.Application(), Form: r.Form}
	v.deadLetterActions = &c.actions
	v.pauses = c.pauses
	if c.options.Authorize != nil {
		v.Who = c.options.Authorize(r)
	}
	return v
}

// rejection returns why the visitor may not make changes, or nil if they may.
func (v *view) rejection() error {
	switch {
	case v.ReadOnly != nil:
		return catalog.Detail.With(catalog.ReadOnly, v.ReadOnly)
	case v.Who == "":
		return catalog.ReadOnly
	}
	return nil
}

// MayChange reports whether the visitor may make changes.
func (v *view) MayChange() bool { return v.rejection() == nil }

// Actions returns the actions that the visitor may apply to a key in this status.
func (v *view) Actions(s ops.Status) []ops.Action {
	if !v.MayChange() {
		return nil
	}
	return v.admin.Actions(s)
}

// BulkActions returns the subset of Actions that may be applied to several keys at once.
func (v *view) BulkActions(s ops.Status) []ops.Action {
	return slices.DeleteFunc(v.Actions(s), takesOneKey)
}

// Translation is the address of this page in the other language.
func (v *view) Translation() string {
	q := v.request.URL.Query()
	q.Set("lang", string(v.Language.other()))
	if v.request.Method == http.MethodPost {
		return "./?" + q.Encode()
	}
	return "?" + q.Encode()
}

// page is a handler that calls respond.
type page struct {
	console *console
	name    string
	fill    func(*view) error
}

func (c *console) page(name string, fill func(*view) error) page { return page{c, name, fill} }

func (p page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.console.respond(w, r, p.name, p.fill)
}

// respond calls fill and writes the named template. If that fails, it writes an error page and sets the view's Err.
func (c *console) respond(w http.ResponseWriter, r *http.Request, name string, fill func(*view) error) *view {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v := c.view(r)
	if name != "error" { // The caller has waited for the store already.
		defer c.watchStore(v)()
	}
	status := http.StatusOK
	if err := fill(v); err != nil {
		v.Err = err
		name = "error"
		status = statusOf(err)
	} else if v.BadReason != nil {
		status = statusOf(v.BadReason)
	}
	v.Page = name
	text, err := c.render(name, v)
	if err != nil {
		v.Err = err
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return v
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // fails only if the visitor has left
	return v
}

func (c *console) render(name string, v *view) (string, error) {
	var b strings.Builder
	err := c.pages[v.Language].ExecuteTemplate(&b, name, v)
	return printable.Lines(b.String()), err // HTML escaping lets right-to-left override characters through.
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, store.ErrInvalid), errors.Is(err, errors.ErrUnsupported):
		return http.StatusBadRequest
	case errors.Is(err, catalog.ReadOnly):
		return http.StatusForbidden
	case errors.Is(err, catalog.Stale), errors.Is(err, catalog.NotBlocked), errors.Is(err, catalog.NoneSelected),
		errors.Is(err, catalog.NeedsForce):
		return http.StatusConflict
	case errors.Is(err, catalog.UnknownChange):
		return http.StatusNotFound
	case errors.Is(err, catalog.TooManyChanges), errors.Is(err, catalog.ShuttingDown):
		return http.StatusServiceUnavailable
	}
	return http.StatusBadGateway
}

// queued wraps fill so that it runs under the concurrency limit of inTurn.
func (c *console) queued(fill func(context.Context, *view) error) func(*view) error {
	return func(v *view) error {
		return c.inTurn(v.request.Context(), func(ctx context.Context) error { return fill(ctx, v) })
	}
}

// inTurn lets at most four requests query the store concurrently, so that visitors cannot slow down the consumers.
func (c *console) inTurn(ctx context.Context, query func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
		return withCause(ctx, query(ctx))
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
