package resolver

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHostNamesOfNameServersAreLookedUp(t *testing.T) {
	t.Parallel()
	hosts := map[string][]string{"a": {"10.0.0.2", "::2", "10.0.0.1"}, "six": {"fe80::1"}}
	r := New([]string{"a:1", "lost:2", "six:3"})
	r.lookup = func(_ context.Context, host string) (found []net.IPAddr, err error) {
		for _, ip := range hosts[host] {
			found = append(found, net.IPAddr{IP: net.ParseIP(ip)})
		}
		if found == nil {
			return nil, errors.New("no such host")
		}
		return found, nil
	}
	want := []string{"10.0.0.1:1", "10.0.0.2:1", "[fe80::1]:3"}
	if got := r.Resolve(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	clear(hosts)
	if got := r.Resolve(); !slices.Equal(got, want) {
		t.Errorf("without DNS: got %v, want the last result %v", got, want)
	}
}

func TestLookupsGetMoreTimeUntilOneHasSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New([]string{"a:1"})
		for _, step := range []struct {
			name        string
			delay, wait time.Duration
			want        []string
		}{
			{"DNS is down", time.Hour, 15 * time.Second, nil},
			{"a lost query is repeated", 6 * time.Second, 6 * time.Second, []string{"10.0.0.1:1"}},
			{"a later query is lost", 6 * time.Second, 5 * time.Second, []string{"10.0.0.1:1"}},
		} {
			r.lookup = func(ctx context.Context, _ string) ([]net.IPAddr, error) {
				select {
				case <-time.After(step.delay):
					return []net.IPAddr{{IP: net.IPv4(10, 0, 0, 1)}}, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			start := time.Now()
			got := r.Resolve()
			if waited := time.Since(start); !slices.Equal(got, step.want) || waited != step.wait {
				t.Errorf("%s: got %v after %v, want %v after %v", step.name, got, waited, step.want, step.wait)
			}
		}
	})
}

func TestOtherFormsOfAddressesAreLeftToTheClient(t *testing.T) {
	t.Parallel()
	want := []string{"http://rmq.example.com:80", "127.0.0.1:9876"}
	if got := New(want).Resolve(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
