package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The exit codes of dedupctl.
const (
	exitDone       = 0
	ExitFailed     = 1
	exitUsage      = 2
	exitDraining   = 3
	exitIncomplete = 4
)

// ErrIncomplete makes dedupctl exit with code 4, unless a problem was found too.
var ErrIncomplete = errors.New("the results are incomplete")

// ProblemError indicates that a command found something wrong. It makes dedupctl exit with code 1.
type ProblemError string

func (e ProblemError) Error() string { return string(e) }

// Printed returns an error that decides the exit code like err. It has no text, because the command has printed its
// verdict at the top of its output.
func Printed(err error) error { return printedError{err} }

type printedError struct{ error }

func (printedError) Error() string   { return "" }
func (e printedError) Unwrap() error { return e.error }

// IsProblem reports whether err contains a [ProblemError].
func IsProblem(err error) bool {
	return errors.As(err, new(ProblemError))
}

// UsageError is a mistake on the command line. It makes dedupctl exit with code 2.
type UsageError string

func (e UsageError) Error() string { return strings.TrimSuffix(string(e), "\n") }

// report prints an error, to the log if one is configured, and returns the matching exit code.
func (t *Tool) report(err error, secrets *strings.Replacer) int {
	if err == nil {
		return exitDone
	}
	text := "dedupctl: " + secrets.Replace(strings.TrimSpace(t.Text(err)))
	var usage UsageError
	var problems config.Problems
	switch {
	case strings.TrimSpace(err.Error()) == "": // see Printed
	case errors.As(err, &usage):
		fmt.Fprintln(t.Stderr, "dedupctl: "+secrets.Replace(usage.Error()))
		return exitUsage
	case errors.Is(err, store.ErrInvalid) && t.Log == nil:
		fmt.Fprintln(t.Stderr, strings.ReplaceAll(text, store.ErrInvalid.Error()+": ", ""))
		return exitUsage
	case errors.As(err, &problems):
		fmt.Fprintln(t.Stderr, secrets.Replace(problems.Error()))
		return exitUsage
	case t.Log != nil:
		t.Log.Error(text)
	default:
		fmt.Fprintln(t.Stderr, text)
	}
	switch {
	case errors.Is(err, dedup.ErrDraining):
		return exitDraining
	case errors.Is(err, ErrIncomplete) && !IsProblem(err):
		return exitIncomplete
	}
	return ExitFailed
}
