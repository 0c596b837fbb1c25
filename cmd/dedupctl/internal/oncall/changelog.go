package oncall

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
)

func (op *operator) changeLogFlag(c *cobra.Command) {
	c.Flags().StringVar(&op.changeLogFile, "change-log", "",
		"append the change log to `FILE`, as JSON (default: standard error;\nfor more than ten entries ~/.local/state/"+
			defaultChangeLog+")")
}

// defaultChangeLog is the log file for bulk changes, relative to the user's state directory.
const defaultChangeLog = "dedupctl/changes.log"

// moveChangeLog makes later calls of admin log to a file, so that the log of many changes does not drown out the
// output. It reports false if the flags specify a file, or if the log must stay on standard error.
func (op *operator) moveChangeLog() bool {
	if op.changeLogFile != "" {
		return false
	}
	file, err := createDefaultChangeLog()
	if err != nil {
		op.Warn(fmt.Errorf("logging each change here, because the change log file cannot be created: %w", err))
		return false
	}
	op.changeLogFile = file
	fmt.Fprintln(op.Stderr, "Each change is logged in", file)
	return true
}

func createDefaultChangeLog() (file string, _ error) {
	state := os.Getenv("XDG_STATE_HOME")
	if state == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		state = filepath.Join(home, ".local", "state")
	}
	file = filepath.Join(state, defaultChangeLog)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return "", err
	}
	f, err := openChangeLog(file)
	if err != nil {
		return "", err
	}
	return file, f.Close()
}

func openChangeLog(file string) (*os.File, error) {
	return os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
}
