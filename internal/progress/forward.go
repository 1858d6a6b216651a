package progress

import (
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Forward returns a logger for a command that has no log. It passes the progress of steps to report, with the name
// capitalized, and drops all other lines. report runs on another goroutine, but never after the step's End.
func Forward(report func(step string, done, total int64)) *zap.Logger {
	return zap.New(forwarder{zapcore.NewNopCore(), report})
}

type forwarder struct {
	zapcore.Core
	report func(step string, done, total int64)
}

func (f forwarder) Enabled(level zapcore.Level) bool { return level == zap.InfoLevel }

func (f forwarder) With([]zap.Field) zapcore.Core { return f }

func (f forwarder) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if e.Message != message {
		return checked
	}
	return checked.AddCore(e, f)
}

// Write relies on the order of the fields in Log.
func (f forwarder) Write(_ zapcore.Entry, fields []zap.Field) error {
	name := fields[0].String
	f.report(strings.ToUpper(name[:1])+name[1:], fields[1].Integer, fields[2].Integer)
	return nil
}
