package oncall

import (
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
)

// verdict returns the result of a command that looks for problems. The argument problem is "" if it found none, and
// unseen has an error for each source that it could not read. The result is nil only if there is neither.
func verdict(problem string, unseen ...error) error {
	err := errors.Join(unseen...)
	if err != nil {
		err = fmt.Errorf("%w: %w", cli.ErrIncomplete, err)
	}
	if problem != "" {
		return errors.Join(cli.ProblemError(problem), err)
	}
	return err
}

// verdictAfterTable returns an error with the same exit code as [verdict]. Use it in a command whose text output
// already states the problem in its first line: the error then leaves the problem's text out, so that it is not printed
// twice. With -o json there is no such line, and the error keeps the text.
func (op *operator) verdictAfterTable(problem string, unseen ...error) error {
	if problem == "" || op.format == "json" {
		return verdict(problem, unseen...)
	}
	return errors.Join(cli.Printed(cli.ProblemError(problem)), verdict("", unseen...))
}
