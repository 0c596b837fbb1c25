package oncall

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
)

// print writes a value as JSON with -o json. Otherwise it calls table, and aligns the tab-separated columns.
func (op *operator) print(v any, table func(io.Writer)) error {
	if op.format == "json" {
		return cli.WriteJSON(op.Stdout, v)
	}
	w := tabwriter.NewWriter(op.Stdout, 0, 0, 2, ' ', 0)
	table(w)
	return w.Flush()
}

// verbose reports whether to print all details and doubts. JSON is for scripts, so it always has them.
func (op *operator) verbose() bool { return op.verboseFlag || op.format == "json" }

// say prints a human-readable line. With -o json it goes to standard error, so that the output stays JSON. Errors
// among the arguments get the tool's wording.
func (op *operator) say(format string, args ...any) {
	for i, arg := range args {
		if err, ok := arg.(error); ok {
			args[i] = op.Text(err)
		}
	}
	out := op.Stdout
	if op.format == "json" {
		out = op.Stderr
	}
	_, err := fmt.Fprintf(out, format+"\n", args...)
	op.Warn(err)
}
