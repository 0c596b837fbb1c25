package consumer

import (
	"fmt"
	"net/http"
	"path"
)

// Probes returns the handler for /healthz and /readyz. The consumer becomes ready when Run has passed its checks and
// started is closed. It stays ready until Run's context ends, Drain is called or Run returns. Pass nil for started if
// the listener has no further start-up step to wait for.
//
// A store or broker outage does not fail either probe. Failing liveness would cause a restart, which loses the
// write-back queue. Failing readiness would not help, because a consumer that is not ready still receives messages.
func (l *Lifecycle) Probes(started <-chan struct{}) http.Handler {
	return Probes(func() bool {
		select {
		case <-started:
			return l.consuming.Load()
		default:
			return started == nil && l.consuming.Load()
		}
	})
}

// Probes is an HTTP handler for liveness and readiness probes. The function reports whether the process is ready;
// it must do no I/O, because the handler is unauthenticated.
type Probes func() (ready bool)

// ServeHTTP responds with 200 for paths ending in /healthz, 200 or 503 for paths ending in /readyz, and 404 for
// anything else. It accepts every method and host name, because load balancers differ in what they send.
func (ready Probes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	switch name := path.Base(r.URL.Path); {
	case name != "healthz" && name != "readyz":
		http.Error(w, "path must be /healthz or /readyz", http.StatusNotFound)
	case name == "readyz" && !ready():
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ok")
	}
}
