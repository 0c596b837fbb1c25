package cli

import (
	"context"
	"net"
	"net/http"
	"time"
)

// Listen serves HTTP until stop is called. Requests are canceled when ctx is done. There is no write timeout, because
// the console's event stream never ends.
func Listen(ctx context.Context, address string, h http.Handler) (_ net.Addr, stop func() error, _ error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, nil, err
	}
	server := &http.Server{
		Handler: h, ReadTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	go server.Serve(l) //nolint:errcheck // It retries temporary errors, and returns at Shutdown.
	return l.Addr(), func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		return server.Shutdown(ctx)
	}, nil
}

// WithProbes serves /healthz and /readyz with probes, and passes all other requests to next.
func WithProbes(probes, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" || r.URL.Path == "/readyz" {
			probes.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
