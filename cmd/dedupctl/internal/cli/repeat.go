package cli

import (
	"slices"

	"github.com/spf13/pflag"
)

// Repeatable is implemented by the value of a flag that keeps every value that it is given.
type Repeatable interface{ Repeatable() }

// rejectRepeats makes a flag that holds only one value reject a second, different one.
func rejectRepeats(f *pflag.Flag) {
	_, repeatable := f.Value.(Repeatable)
	if !repeatable && !slices.Contains([]string{"stringSlice", "stringArray", "func"}, f.Value.Type()) {
		f.Value = singleValue{f.Value, f}
	}
}

// singleValue is the value of a flag that may be repeated only with the same value.
type singleValue struct {
	pflag.Value
	flag *pflag.Flag
}

func (v singleValue) Set(text string) error {
	before := v.String()
	if err := v.Value.Set(text); err != nil || !v.flag.Changed || v.String() == before {
		return err
	}
	return UsageError("--" + v.flag.Name + " was given different values, but takes only one: pass it once, or run " +
		"the command once for each value")
}
