package consumer

import (
	"fmt"
	"net/http"
	"path"
)

// Probes returns the handler of /healthz and /readyz. The consumer is ready from the time when Run has passed its
// checks and started is closed, until Run's context ends, Drain is called or Run returns. A listener that has no
// start of its own passes nil.
//
// An outage of the store or the broker changes neither answer. A restart would lose the write-back queue, and a
// consumer that is not ready still gets messages.
func (c *Consumer[M]) Probes(started <-chan struct{}) http.Handler {
	return Probes(func() bool {
		select {
		case <-started:
			return c.consuming.Load()
		default:
			return started == nil && c.consuming.Load()
		}
	})
}

// Probes is an HTTP handler for liveness and readiness probes. The function reports whether the process is ready;
// it must do no I/O, because anybody may call the handler without a login.
type Probes func() (ready bool)

// ServeHTTP answers a path that ends in /healthz with 200, one that ends in /readyz with 200 or 503, and any other
// with 404. It accepts every method and host name, because load balancers differ in what they send.
func (ready Probes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	switch name := path.Base(r.URL.Path); {
	case name != "healthz" && name != "readyz":
		http.Error(w, "want /healthz or /readyz", http.StatusNotFound)
	case name == "readyz" && !ready():
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ok")
	}
}
