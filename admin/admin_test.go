package admin

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// fill gives each exported field below v a value that differs from its neighbors'. It sets only one boolean: the one
// with the number chosen.
func fill(v reflect.Value, next *int, chosen int) {
	*next++
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Unix(int64(*next), 0)))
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
		v.Set(reflect.ValueOf(fmt.Errorf("%d", *next)))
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
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fill(v.Field(i), next, chosen)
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
	testConversion(t, Selection.internal)
	testConversion(t, Change.internal)
	testConversion(t, AuditOptions.internal)
	testConversion(t, Entry.internal)
	testConversion(t, resultOf)
	testConversion(t, deadLettersOf)
	testConversion(t, blockedOf)
	testConversion(t, auditReportOf)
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
