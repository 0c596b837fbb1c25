package settings

import "fmt"

// FieldError says that one field of an options struct has a wrong value. Package config shows it under the
// key of that field.
type FieldError struct {
	Field string // the Go name, such as Lease
	Value any
	Text  string // what is allowed, or what to change
}

// Invalid returns a FieldError whose Text is formatted as by fmt.Sprintf.
func Invalid(field string, value any, format string, args ...any) *FieldError {
	return &FieldError{field, value, fmt.Sprintf(format, args...)}
}

func (e *FieldError) Error() string { return fmt.Sprintf("%s is %v: %s", e.Field, e.Value, e.Text) }

// FieldErrors returns every FieldError that err wraps or joins.
func FieldErrors(err error) (all []*FieldError) {
	switch err := err.(type) {
	case *FieldError:
		return []*FieldError{err}
	case interface{ Unwrap() error }:
		return FieldErrors(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, one := range err.Unwrap() {
			all = append(all, FieldErrors(one)...)
		}
	}
	return all
}
