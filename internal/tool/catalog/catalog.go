// Package catalog has the texts with which the tools reject a change or describe a finding. The code that finds
// something returns a [Code], with its arguments if it has any:
//
//	return catalog.NotRunning.With(status)
//
// Whoever shows the result chooses a [Wording]. dedupctl names its flags and commands, the web UI names its buttons, in
// English or Chinese, and a Go caller reads about fields. Errors of servers and drivers are quoted as they are.
package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Code identifies a text. It is an error, so that errors.Is finds it in the result of [Code.With]. In a text, $1
// is the first argument, and ${dedupctl get} is that command with the flags that reach the operator's servers.
type Code struct {
	en   string // for a Go caller, and for the others unless they have their own; "" if only dedupctl has the code
	tool string // for dedupctl
	ui   string // for the web UI in English
	zh   string // for the web UI in Chinese

	// setup means that the remedy changes how the tool or the service was started. The web UI cannot tell which of them
	// serves it, so it shows the tool's text.
	setup bool

	wraps *Code // a more general code that errors.Is finds too
}

// With returns the code with its arguments. An argument that is an error is wrapped, and shown in the same wording.
func (c *Code) With(args ...any) error { return &message{c, args} }

func (c *Code) Error() string { return Go.Text(c) }

// Is reports whether c is a special case of target.
func (c *Code) Is(target error) bool { return c.wraps != nil && error(c.wraps) == target }

// MarshalText lets a code be a field of dedupctl's JSON output. A Go caller's log uses it too, so it names no flag.
func (c *Code) MarshalText() ([]byte, error) { return []byte(c.Error()), nil }

// Text is a code or the result of [Code.With] that describes something, as opposed to reporting a failure.
type Text = error

// message is a code with its arguments.
type message struct {
	code *Code
	args []any
}

func (m *message) Error() string { return Go.Text(m) }

// Unwrap returns the code, and the arguments that are errors.
func (m *message) Unwrap() []error {
	all := []error{m.code}
	for _, arg := range m.args {
		if err, ok := arg.(error); ok {
			all = append(all, err)
		}
	}
	return all
}

// Quoted is an argument that shows an error without wrapping it, so that it does not decide an outcome or an exit code.
type Quoted struct{ Err error }

// Join combines the parts that are not nil with a code that has two arguments, such as [And]. It returns nil if there
// are none.
func (c *Code) Join(parts ...error) (joined error) {
	for _, part := range parts {
		switch {
		case joined == nil:
			joined = part
		case part != nil:
			joined = c.With(joined, part)
		}
	}
	return joined
}

// List holds several findings.
type List []error

// MarshalJSON returns the texts for dedupctl's JSON output.
func (l List) MarshalJSON() ([]byte, error) { return json.Marshal(Tool.Texts(l)) }

// Wording turns codes into sentences for one kind of reader.
type Wording struct {
	reader  reader
	command func(verb string) string // nil leaves a command without flags
}

type reader int

const (
	goCaller reader = iota
	tool
	englishUI
	chineseUI
)

// The wordings.
var (
	Go      = Wording{reader: goCaller}
	Tool    = Wording{reader: tool}
	English = Wording{reader: englishUI}
	Chinese = Wording{reader: chineseUI}
)

// ToolWith is like [Tool], but takes the start of each suggested command from a function.
func ToolWith(command func(verb string) string) Wording { return Wording{tool, command} }

// Text returns the text of any error, with the codes inside it in this wording. It returns "" for nil.
func (w Wording) Text(err error) string {
	switch err := codeOf(err).(type) { //nolint:errorlint // Text visits each level of the error itself.
	case nil:
		return ""
	case *Code:
		return w.format(err, nil)
	case *message:
		return w.format(err.code, err.args)
	case interface{ Unwrap() []error }:
		return w.around(err.(error), err.Unwrap()...)
	case interface{ Unwrap() error }:
		return w.around(err.(error), err.Unwrap())
	default:
		return err.Error()
	}
}

// Texts returns the text of each error.
func (w Wording) Texts(all []error) (texts []string) {
	for _, err := range all {
		texts = append(texts, w.Text(err))
	}
	return texts
}

// Command returns the start of a command line of dedupctl.
func (w Wording) Command(verb string) string {
	if w.command == nil {
		return "dedupctl " + verb
	}
	return w.command(verb)
}

// around returns the text of a wrapper from fmt.Errorf or errors.Join, which contains the texts of its causes in order.
func (w Wording) around(wrapper error, causes ...error) string {
	var text strings.Builder
	rest := wrapper.Error()
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		if before, after, found := strings.Cut(rest, cause.Error()); found {
			text.WriteString(before + w.Text(cause))
			rest = after
		}
	}
	return text.String() + rest
}

func (w Wording) format(c *Code, args []any) string {
	return os.Expand(w.template(c), func(name string) string {
		if verb, isCommand := strings.CutPrefix(name, "dedupctl "); isCommand {
			return w.Command(verb)
		}
		if n, _ := strconv.Atoi(name); 0 < n && n <= len(args) {
			return w.argument(args[n-1])
		}
		return "$" + name
	})
}

func (w Wording) template(c *Code) string {
	switch {
	case w.reader == chineseUI:
		return c.zh
	case w.reader == tool, w.reader == englishUI && c.setup:
		return cmp.Or(c.tool, c.en)
	case w.reader == englishUI:
		return cmp.Or(c.ui, c.en, c.tool)
	}
	return cmp.Or(c.en, c.tool)
}

func (w Wording) argument(arg any) string {
	switch arg := arg.(type) {
	case error:
		return w.Text(arg)
	case Quoted:
		return w.Text(arg.Err)
	}
	return fmt.Sprint(arg)
}

// These codes combine others.
var (
	And       = &Code{en: "$1; $2", zh: "$1；$2"}
	Detail    = &Code{en: "$1: $2", zh: "$1：$2"}
	Comma     = &Code{en: "$1, $2", zh: "$1、$2"}
	Sentences = &Code{en: "$1 $2", zh: "$1$2"}
)
