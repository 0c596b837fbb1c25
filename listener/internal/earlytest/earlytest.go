// Package earlytest imitates a user's package that uses the RocketMQ client's log in its init function. Go initializes
// it before package push, because its path sorts first and push needs all its imports, too.
package earlytest

import (
	"os"

	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/sirupsen/logrus"
)

// Action is the environment variable that chooses what init does: "logger", "level" or "log".
const Action = "EARLYTEST_ACTION"

// Logged is closed when the goroutine of the action "log" has written its line.
var Logged = make(chan struct{})

func init() {
	switch os.Getenv(Action) {
	case "logger":
		SetLogger()
	case "level":
		rlog.SetLogLevel("warn")
	case "log": // A client that was started in init logs from its own goroutines.
		go func() {
			rlog.Info("from a goroutine", nil)
			close(Logged)
		}()
	}
}

// SetLogger gives the client a logger that prints only warnings, with all their fields.
func SetLogger() { rlog.SetLogger(&defaultLogger{logrus.New()}) }

// defaultLogger has the same name and field as the client's built-in logger, because users often copy that.
type defaultLogger struct{ logger *logrus.Logger }

func (l *defaultLogger) Warning(msg string, fields map[string]any) {
	l.logger.WithFields(fields).Warning("own logger: " + msg)
}

func (*defaultLogger) Debug(string, map[string]any) {}
func (*defaultLogger) Info(string, map[string]any)  {}
func (*defaultLogger) Error(string, map[string]any) {}
func (*defaultLogger) Fatal(string, map[string]any) {}
func (*defaultLogger) Level(string)                 {}
func (*defaultLogger) OutputPath(string) error      { return nil }
