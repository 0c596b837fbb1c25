package oncall

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

var errNoBody = errors.New("the message was not found in the dead-letter queue")

// listedFields holds the values that --field adds to the rows of ls, and counts their gaps.
type listedFields struct {
	paths  []string
	values *ops.Fields // nil without paths

	rows   int
	empty  []int // for each path, the rows whose body has no such value
	unread int   // the rows with a value that cannot be read
	why    error // of the first such row
}

// newListedFields checks the values of --field.
func newListedFields(op *operator, paths []string, status ops.Status) (*listedFields, error) {
	f := &listedFields{paths: paths, empty: make([]int, len(paths))}
	if len(paths) == 0 {
		return f, nil
	}
	if status != ops.Dead {
		return nil, cli.UsageError("--field requires --status dead, because it reads the dead-letter queue")
	}
	extractors := make([]*key.Extractor, len(paths))
	for i, path := range paths {
		extractors[i] = key.JSON(path)
		if _, err := extractors[i].Expression(); err != nil {
			return nil, cli.UsageError("--field" + strings.TrimPrefix(err.Error(), "key.JSON"))
		}
	}
	if err := op.session.WhyNoBroker(); err != nil {
		return nil, fmt.Errorf("--field reads the dead-letter queue: %w", err)
	}
	f.values = ops.NewFields(extractors)
	return f, nil
}

// next returns the values of a row.
func (f *listedFields) next(e ops.Entry) []ops.FieldValue {
	if f.values == nil {
		return nil
	}
	f.rows++
	values := f.values.Of(e)
	if values == nil {
		values = slices.Repeat([]ops.FieldValue{{Err: errNoBody}}, len(f.paths))
	}
	var why error
	for i, v := range values {
		why = cmp.Or(why, v.Err)
		if v.Text == "" && v.Err == nil {
			f.empty[i]++
		}
	}
	if why != nil {
		f.unread++
		f.why = cmp.Or(f.why, why)
	}
	return values
}

// report warns of empty values, and returns an error if a value could not be read.
func (f *listedFields) report(op *operator) error {
	for i, n := range f.empty {
		if n > 0 {
			op.Warn(fmt.Errorf("--field %s: %d of %d bodies have no value there", f.paths[i], n, f.rows))
		}
	}
	if f.unread == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d dead letters have a field that could not be read; in the first, %s",
		f.unread, f.rows, whyUnread(f.why))
}

// whyUnread words the error of a key extractor for a field.
func whyUnread(err error) string {
	text, _, _ := strings.Cut(cmp.Or(errors.Unwrap(err), err).Error(), ": fix the producer")
	return text
}
