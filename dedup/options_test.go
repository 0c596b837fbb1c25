package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestNewReportsEveryBadOption(t *testing.T) {
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, none := range []store.Store{nil, (*memstore.Store)(nil)} {
		if _, err := dedup.New(none, dedup.Options{}); err == nil {
			t.Errorf("%#v was accepted as a store", none)
		}
	}
	_, err = dedup.New(mem, dedup.Options{CallTimeout: -1})
	if err == nil || !strings.Contains(err.Error(), "CallTimeout") {
		t.Errorf("got %v, want it to name CallTimeout", err)
	}
}

func TestLongDurationsDoNotOverflow(t *testing.T) {
	const forever = time.Duration(1<<63 - 1)
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = dedup.New(mem, dedup.Options{CallTimeout: forever})
	if err == nil || !strings.Contains(err.Error(), "CallTimeout") {
		t.Errorf("got %v, want it to name CallTimeout", err)
	}
	const least = time.Millisecond
	if _, err = dedup.New(mem, dedup.Options{CallTimeout: least}); err != nil {
		t.Errorf("timeouts of a millisecond: got %v", err)
	}
	synctest.Test(t, func(t *testing.T) {
		const most = store.MaxDuration
		f := &flakystore.Faults{}
		b := newFixture(t, func(s store.Store) store.Store { return f.Wrap(s) })
		g, err := dedup.New(f.Wrap(b.store), dedup.Options{
			CallTimeout: most,
		})
		if err != nil {
			t.Fatal(err)
		}
		f.Next(flakystore.Claim, flakystore.CutAfter)
		f.Next(flakystore.Complete, flakystore.CutBefore)
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{Lease: most, MaxConsumeTime: most, Retention: most, AttemptRetention: most}}
		r := g.Deliver(t.Context(), d, holdFor(time.Hour))
		if want(t, r, dedup.Ran, nil); r.Canceled || r.Unrecorded {
			t.Errorf("got %+v, want neither canceled nor unrecorded", r)
		}
	})
}

// setPolicyField sets a number to n. It sets any other field to a value that is not zero.
func setPolicyField(t *testing.T, field reflect.Value, n int64) {
	switch {
	case field.CanInt():
		field.SetInt(n)
	case field.CanUint():
		field.SetUint(uint64(n))
	case field.Kind() == reflect.Bool:
		field.SetBool(true)
	case field.Kind() == reflect.Func:
		field.Set(reflect.MakeFunc(field.Type(), nil))
	default:
		t.Fatalf("add a case for the type %v to setPolicyField", field.Type())
	}
}

func TestPolicyReportsEveryBadField(t *testing.T) {
	var all dedup.Policy
	for field, value := range reflect.ValueOf(&all).Elem().Fields() {
		if !value.CanInt() && !value.CanUint() {
			continue
		}
		var only dedup.Policy
		setPolicyField(t, reflect.ValueOf(&only).Elem().FieldByIndex(field.Index), -1)
		setPolicyField(t, value, -1)
		for _, err := range []error{only.Validate(), all.Validate()} {
			if !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), "Policy."+field.Name) {
				t.Errorf("got %v, want an error about %s: check it in both Validate and valid", err, field.Name)
			}
		}
	}
	all.OnStoreDown = dedup.RunUnprotected
	if err := all.Validate(); strings.Contains(err.Error(), "OnStoreDown") {
		t.Errorf("got %v, want no word about a sound field", err)
	}
	if err := (dedup.Policy{Lease: time.Millisecond}).Validate(); !strings.Contains(fmt.Sprint(err), "Policy.Lease") {
		t.Errorf("got %v, want an error about the short lease", err)
	}
	short := dedup.Policy{Lease: time.Minute, MaxConsumeTime: time.Second}
	if err := short.Validate(); err == nil || !strings.Contains(err.Error(), "longer than MaxConsumeTime") {
		t.Errorf("got %v, want the contradiction named", err)
	}
}

func TestDefaultsFitTogether(t *testing.T) {
	for name, p := range map[string]dedup.Policy{
		"zero": {}, "long lease": {Lease: time.Hour}, "short max consume": {MaxConsumeTime: time.Second},
		"fixed": fixedLease(time.Minute),
	} {
		if err := p.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if p := (dedup.Policy{}).WithDefaults(); p.Lease != 30*time.Second || p.MaxConsumeTime != 10*time.Minute ||
		p.Retention != 24*time.Hour || p.AttemptRetention != 24*time.Hour {
		t.Errorf("defaults: got %+v", p)
	}
}

func TestPolicyInheritsUnsetFieldsFromItsBase(t *testing.T) {
	for field := range reflect.TypeFor[dedup.Policy]().Fields() {
		fieldOf := func(p *dedup.Policy) reflect.Value { return reflect.ValueOf(p).Elem().FieldByIndex(field.Index) }
		var base, own dedup.Policy
		setPolicyField(t, fieldOf(&base), 1)
		setPolicyField(t, fieldOf(&own), 2)
		for _, c := range []struct{ over, want dedup.Policy }{{dedup.Policy{}, base}, {own, own}} {
			got := c.over.Over(base)
			if fmt.Sprint(got) != fmt.Sprint(c.want) { // Functions cannot be compared.
				t.Errorf("Over mishandles %s: got %+v, want %+v", field.Name, got, c.want)
			}
		}
	}
}

func TestNamesOfOutcomesAndPolicies(t *testing.T) {
	for got, want := range map[string]string{
		dedup.Ran.String(): "ran", dedup.Failed.String(): "failed", dedup.Outcome(0).String(): "invalid",
		dedup.Outcome(6).String(): "Outcome(6)", dedup.RunUnprotected.String(): "run", dedup.RetryLater.String(): "retry",
		dedup.Dead.String():               "dead",
		dedup.WaitForStore.String():       "wait",
		dedup.StoreDownAction(9).String(): "OnStoreDown(9)",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestABadKeyOrPolicyIsDeferredBeforeTheStoreIsAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		for name, d := range map[string]dedup.Delivery{
			"no id":      {Key: store.Key{Application: "a", Topic: "t"}},
			"bad policy": {Key: key("1"), Policy: dedup.Policy{Lease: -1}},
		} {
			r := b.Deliver(t.Context(), d, mustNotRun(t))
			if r.Outcome != dedup.Deferred || !errors.Is(r.Err, store.ErrInvalid) {
				t.Errorf("%s: got %v, %v; want deferred, invalid", name, r.Outcome, r.Err)
			}
		}
		if got := f.Calls("claim"); got != 0 {
			t.Errorf("claims: got %d, want none", got)
		}
	})
}

func TestObserversAreNotifiedInOrderSkippingNils(t *testing.T) {
	var order []string
	observe := func(name string) dedup.Observer {
		return dedup.ObserverFunc(func(context.Context, dedup.Event) { order = append(order, name) })
	}
	dedup.Observers(observe("a"), nil, observe("b")).Observe(t.Context(), dedup.Event{})
	if strings.Join(order, "") != "ab" {
		t.Errorf("order: got %v, want a b", order)
	}
}

// tracer is a RunObserver that adds a value to the context of a run.
type tracer struct{ dedup.ObserverFunc }

type spanKey struct{}

func (tracer) ObserveRun(ctx context.Context, _ dedup.Event) context.Context {
	return context.WithValue(ctx, spanKey{}, "span")
}

func TestObserverGetsRunContextWithoutCancellation(t *testing.T) {
	var span any
	var err error
	g := guardWith(t, dedup.Options{Observer: tracer{func(ctx context.Context, _ dedup.Event) {
		span = ctx.Value(spanKey{})
		err = ctx.Err()
	}}})
	want(t, g.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, succeed), dedup.Ran, nil)
	if span != "span" || err != nil {
		t.Errorf("got the value %v and the error %v, want the span and no error", span, err)
	}
}
