package admin

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// anything implements the interfaces that a field can have.
type anything struct {
	error
	inspect.Broker
}

// fill gives each exported field below v a value that differs from its neighbors'. It sets only one boolean: the one
// with the number chosen.
func fill(v reflect.Value, next *int, chosen int) {
	*next++
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Unix(int64(*next), 0)))
		return
	case *slog.Logger:
		v.Set(reflect.ValueOf(slog.Default()))
		return
	case *catalog.Code:
		v.Set(reflect.ValueOf(catalog.NoteNoKey))
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(*next == chosen)
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(*next))
	case reflect.String:
		v.SetString(fmt.Sprint(*next))
	case reflect.Interface:
		v.Set(reflect.ValueOf(anything{error: fmt.Errorf("%d", *next)}))
	case reflect.Func:
		v.Set(reflect.MakeFunc(v.Type(), func([]reflect.Value) []reflect.Value { return nil }))
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]int{"reason": *next}))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next, chosen)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), next, chosen)
	case reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() {
				fill(field, next, chosen)
			}
		}
	}
}

// compare reports each exported field of public that differs from the field with the same name in internal.
func compare(t *testing.T, path string, public, internal reflect.Value) {
	switch {
	case public.Kind() == reflect.Func && public.IsNil() == internal.IsNil():
	case public.Kind() == reflect.Pointer && !public.IsNil() && !internal.IsNil():
		compare(t, path, public.Elem(), internal.Elem())
	case public.Kind() == reflect.Slice && public.Len() == 1 && internal.Len() == 1:
		compare(t, path, public.Index(0), internal.Index(0))
	case public.Kind() == reflect.Struct && public.Type() != internal.Type():
		for _, f := range reflect.VisibleFields(public.Type()) {
			if f.IsExported() {
				compare(t, path+"."+f.Name, public.FieldByName(f.Name), internal.FieldByName(f.Name))
			}
		}
	case fmt.Sprint(public) != fmt.Sprint(internal) && path != "Entry.Message.Note": // Apply does not read the note.
		t.Fatalf("%s is %v here, but %v in package ops", path, public, internal)
	}
}

func testConversion[From, To any](t *testing.T, convert func(From) To) {
	for chosen, fields := 0, 1; chosen <= fields; chosen++ {
		var from From
		fields = 0
		fill(reflect.ValueOf(&from).Elem(), &fields, chosen)
		public, internal := reflect.ValueOf(from), reflect.ValueOf(convert(from))
		if strings.HasSuffix(public.Type().PkgPath(), "/ops") {
			public, internal = internal, public
		}
		compare(t, public.Type().Name(), public, internal)
	}
}

func TestEveryFieldIsPassedOn(t *testing.T) {
	t.Parallel()
	testConversion(t, Options.internal)
	testConversion(t, Selection.internal)
	testConversion(t, Change.internal)
	testConversion(t, AuditOptions.internal)
	testConversion(t, Entry.internal)
	testConversion(t, resultOf)
	testConversion(t, deadLettersOf)
	testConversion(t, blockedOf)
	testConversion(t, auditReportOf)
}

func TestTheConstantsAreThoseOfTheOperations(t *testing.T) {
	t.Parallel()
	got := fmt.Sprint([]any{Absent, Running, Retrying, Done, Dead, Corrupt, Dismissed, Replay, Release, MarkDone, Forget, Dismiss})
	want := fmt.Sprint([]any{
		ops.Absent, ops.Running, ops.Retrying, ops.Done, ops.Dead, ops.Corrupt, ops.Dismissed,
		ops.Replay, ops.Release, ops.MarkDone, ops.Forget, ops.Dismiss,
	})
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnEntryComesBackWithItsDetails(t *testing.T) {
	t.Parallel()
	records, _ := memstore.New(memstore.Options{}) // New rejects a nil store.
	k := store.Key{Application: "billing", Topic: "orders", ID: "order-1"}
	errSave := status.SaveDeadLetters(t.Context(), records, status.Failure{Key: k, Number: 1, Died: time.Now()})
	a, err := New(records, Options{Application: "billing"})
	if err := errors.Join(errSave, err); err != nil {
		t.Fatal(err)
	}
	d, err := a.ops().DeadLetters(t.Context(), ops.Selection{})
	if err != nil || len(d.Open) != 1 {
		t.Fatalf("got %+v, %v; want one dead letter", d, err)
	}
	want := d.Open[0].WithResults()
	want.Message.Note = catalog.NoteSent
	if got := entryOf(want).internal(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestARejectionNamesAFieldAndNoFlag(t *testing.T) {
	t.Parallel()
	records, _ := memstore.New(memstore.Options{}) // New rejects a nil store.
	k := store.Key{Application: "billing", Topic: "orders", ID: "order-1"}
	a, err := New(records, Options{ChangeLog: slog.New(slog.DiscardHandler), Topics: []string{"orders"}})
	if err != nil {
		t.Fatal(err)
	}
	apply := func(c Change) (r Result) {
		c.Who, c.Reason = "ann", "a test"
		e, err := a.Get(t.Context(), k)
		if err := errors.Join(err, a.Apply(t.Context(), c, []Entry{e}, func(got Result) { r = got })); err != nil {
			t.Fatal(err)
		}
		return r
	}
	apply(Change{Action: MarkDone})
	r := apply(Change{Action: Forget})
	const want = "it is already done; this requires Change.Force"
	if fmt.Sprint(r.Err) != want || !strings.HasSuffix(r.Warning, "If you are sure, set Change.Force.") {
		t.Errorf("got %q with the warning %q, want %q", r.Err, r.Warning, want)
	}
	if r := apply(Change{Action: Forget, Force: true}); r.Err != nil || !r.Changed {
		t.Errorf("got %+v with Force, want the record removed", r)
	}
}

func TestListAndSelectSayThatRetryingKeysAreUnlisted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // With fake time, a stall cannot use up the timeout of a store call.
		records, _ := memstore.New(memstore.Options{})
		w := status.NewWriter(records, "billing", store.NewOwner())
		for n := range status.MaxFailures + 200 {
			k := store.Key{Application: "billing", Topic: "orders", ID: fmt.Sprint(n)}
			w.AddRetrying(status.Failure{Key: k}, time.Hour)
		}
		a, err := New(records, Options{Application: "billing"})
		if err := errors.Join(err, w.Send(t.Context())); err != nil {
			t.Fatal(err)
		}
		entries, _, err := a.Select(t.Context(), Selection{Status: Retrying})
		if len(entries) != status.MaxFailures || !errors.Is(err, inspect.ErrIncomplete) {
			t.Errorf("Select: got %d entries, %v, want the listed ones and ErrIncomplete", len(entries), err)
		}
		var errs []error
		for _, err := range a.List(t.Context(), Selection{}) {
			errs = append(errs, err)
		}
		if len(errs) != status.MaxFailures+1 || !errors.Is(errs[len(errs)-1], inspect.ErrIncomplete) {
			t.Errorf("List: got %d results, %v, want the listed ones and ErrIncomplete", len(errs), errors.Join(errs...))
		}
	})
}
