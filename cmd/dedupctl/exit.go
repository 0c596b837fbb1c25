package main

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
	exitFailed     = 1
	exitUsage      = 2
	exitDraining   = 3
	exitIncomplete = 4
)

// errIncomplete makes dedupctl exit with code 4, unless a problem was found too.
var errIncomplete = errors.New("the results are incomplete")

// problemError indicates that a command found something wrong. It makes dedupctl exit with code 1.
type problemError string

func (e problemError) Error() string { return string(e) }

// printedError decides the exit code like the error that it wraps. It has no text, because the command has printed its
// verdict at the top of its output.
type printedError struct{ error }

func (printedError) Error() string   { return "" }
func (e printedError) Unwrap() error { return e.error }

func isProblem(err error) bool {
	return errors.As(err, new(problemError))
}

// usageError is a mistake on the command line. It makes dedupctl exit with code 2.
type usageError string

func (e usageError) Error() string { return strings.TrimSuffix(string(e), "\n") }

// report prints an error, to the log if one is configured, and returns the matching exit code.
func (t *tool) report(err error, secrets *strings.Replacer) int {
	if err == nil {
		return exitDone
	}
	text := "dedupctl: " + t.completeCommands(secrets.Replace(strings.TrimSpace(err.Error())))
	var usage usageError
	var problems config.Problems
	switch {
	case strings.TrimSpace(err.Error()) == "": // see printedError
	case errors.As(err, &usage):
		fmt.Fprintln(t.stderr, "dedupctl: "+t.completeCommands(secrets.Replace(usage.Error())))
		return exitUsage
	case errors.Is(err, store.ErrInvalid) && t.log == nil:
		fmt.Fprintln(t.stderr, strings.ReplaceAll(text, store.ErrInvalid.Error()+": ", ""))
		return exitUsage
	case errors.As(err, &problems):
		fmt.Fprintln(t.stderr, secrets.Replace(problems.Error()))
		return exitUsage
	case t.log != nil:
		t.log.Error(text)
	default:
		fmt.Fprintln(t.stderr, text)
	}
	switch {
	case errors.Is(err, dedup.ErrDraining):
		return exitDraining
	case errors.Is(err, errIncomplete) && !isProblem(err):
		return exitIncomplete
	}
	return exitFailed
}
