package push

import (
	"reflect"
	_ "unsafe" //nolint:depguard // go:linkname needs it, and package rlog has no getter.

	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/sirupsen/logrus"
)

// clientLogger is the client's current logger. Only read it: the client's goroutines use it without a lock.
//
//go:linkname clientLogger github.com/apache/rocketmq-client-go/v2/rlog.rLog
var clientLogger rlog.Logger

// init removes message bodies and secrets from the lines of the client's built-in logger. It adds a hook instead of
// replacing the logger, because the init function of another package may already have started a client.
func init() {
	if l := builtInLogger(); l != nil {
		l.AddHook(redactHook{})
	}
}

// MayLogBodies reports whether the client's current logger is one that we do not protect, such as the program's own.
func MayLogBodies() bool {
	_, isOurs := clientLogger.(slogAdapter)
	return !isOurs && builtInLogger() == nil
}

// builtInLogger returns the logrus logger behind the client's built-in logger, or nil if the client uses another.
func builtInLogger() *logrus.Logger {
	v := reflect.Indirect(reflect.ValueOf(clientLogger))
	if v.Kind() != reflect.Struct || v.Type().PkgPath() != reflect.TypeFor[rlog.Logger]().PkgPath() {
		return nil
	}
	field := v.FieldByName("logger")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*logrus.Logger]() {
		return nil
	}
	return (*logrus.Logger)(field.UnsafePointer())
}

// redactHook applies the rules of [NewLogger] to each line that logrus is about to write.
type redactHook struct{}

func (redactHook) Levels() []logrus.Level { return logrus.AllLevels }

func (redactHook) Fire(line *logrus.Entry) error {
	if line.Level == logrus.ErrorLevel && isProbe(line.Data) { // A hook cannot drop a line.
		line.Level = logrus.InfoLevel
		line.Message = "txmsg has rolled back its test message, as intended"
	}
	line.Message = redact(line.Message)
	for name, value := range line.Data {
		line.Data[name] = loggable(value).String()
	}
	return nil
}
