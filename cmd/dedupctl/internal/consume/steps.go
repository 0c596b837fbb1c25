package consume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// step is one --step NAME=COMMAND.
type step struct{ name, line string }

// parseSteps parses the values of --step, and checks that steps can run. A name is also a file name, and some file
// systems ignore case. The errors never quote a value, because a command may contain a secret.
func parseSteps(values []string) (parsed []step, _ error) {
	for i, value := range values {
		name, line, _ := strings.Cut(value, "=")
		err := steps.CheckName(name)
		switch {
		case strings.TrimSpace(line) == "":
			err = errors.New("must be NAME=COMMAND")
		case name == ".", name == "..", strings.Contains(name, "/"):
			err = errors.New(`the step name must not contain a slash or be "." or ".."`)
		case slices.ContainsFunc(parsed, func(s step) bool { return strings.EqualFold(s.name, name) }):
			err = errors.New("an earlier step has the same name: step names must be unique")
		}
		if err != nil {
			return nil, cli.UsageError(fmt.Sprintf("consume: --step number %d: %v", i+1, err))
		}
		parsed = append(parsed, step{name, line})
	}
	if len(parsed) == 0 {
		return nil, nil
	}
	return parsed, checkStepDir()
}

// checkStepDir returns an error if the temporary files for steps cannot be created. It is called at startup, so that
// the problem is reported once and does not fail every message.
func checkStepDir() error {
	dir, err := newStepDir(nil)
	if err != nil {
		return fmt.Errorf("consume: --step needs temporary files: set TMPDIR to a writable directory: %w", err)
	}
	return os.RemoveAll(dir)
}

// runSteps runs the --step commands for one message, skipping the ones that finished in an earlier attempt.
func (h *execHandler) runSteps(ctx context.Context, m message) error {
	results := map[string][]byte{}
	for _, s := range h.steps {
		r, err := dedup.Step(ctx, s.name, func(ctx context.Context) (stepResult, error) {
			return h.runStep(ctx, s, m, results)
		})
		if r.err != nil { // Only shadow mode returns such a result. The next command must not run without it.
			err = dedup.Permanent(fmt.Errorf("step %q: %w: %w", s.name, dedup.ErrStepResultLost, r.err))
		}
		if err != nil {
			return dedup.WithClass(dedup.ClassOf(err)+" in step "+s.name, err)
		}
		results[s.name] = append(r.Binary, r.Text...)
	}
	return nil
}

// runStep runs the command of one step. Each command gets a new directory, so that a first attempt and a later one see
// the same results, whatever earlier commands have done to their files.
func (h *execHandler) runStep(ctx context.Context, s step, m message, results map[string][]byte) (stepResult, error) {
	dir, err := newStepDir(results)
	if err != nil {
		return stepResult{}, dedup.NotStarted(err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // A failure only leaves temporary files behind.
	file := filepath.Join(dir, "result")
	err = h.execute(ctx, s.line, m,
		"DEDUP_STEP_KEY="+dedup.StepKey(ctx, s.name), "DEDUP_RESULT="+file, "DEDUP_RESULTS="+filepath.Join(dir, "results"))
	if err != nil {
		return stepResult{}, err
	}
	data, err := readResult(file)
	if utf8.Valid(data) {
		return stepResult{Text: string(data), err: err}, nil
	}
	return stepResult{Binary: data, err: err}, nil
}

// newStepDir creates a private directory with the empty file "result", and with the directory "results" that has a
// file for each earlier result. The path is absolute, because a command may change its directory.
func newStepDir(results map[string][]byte) (string, error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, "dedupctl-step-")
	if err != nil {
		return "", err
	}
	err = errors.Join(os.WriteFile(filepath.Join(dir, "result"), nil, 0o600), os.Mkdir(dir+"/results", 0o700))
	for name, data := range results {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, "results", name), data, 0o600))
	}
	if err != nil {
		return "", errors.Join(err, os.RemoveAll(dir))
	}
	return dir, nil
}

// readResult reads the file that a command has written its result to. It opens only a regular file, because opening a
// FIFO would block, and a link could lead to a secret.
func readResult(file string) ([]byte, error) {
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() {
		return nil, errors.New("$DEDUP_RESULT is no longer a regular file: write to it, or leave it empty")
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // The file is only read.
	data, err := io.ReadAll(io.LimitReader(f, store.MaxSteps+1))
	if len(data) > store.MaxSteps {
		return nil, fmt.Errorf("$DEDUP_RESULT is larger than %d bytes: write an ID instead of the data", store.MaxSteps)
	}
	return data, err
}

// stepResult is the saved result of a command. Text stays readable for "dedupctl get --body".
type stepResult struct {
	Text   string `json:"text,omitempty"`
	Binary []byte `json:"base64,omitempty"` // instead of Text, if the result is not UTF-8
	err    error  // why the result could not be read
}

// MarshalJSON fails for a result that could not be read. dedup.Step then records that the step has run and that its
// result is lost. If the step's function returned the error instead, the command would run again.
func (r stepResult) MarshalJSON() ([]byte, error) {
	if r.err != nil {
		return nil, r.err
	}
	type fields stepResult
	return json.Marshal(fields(r))
}
