package event

import (
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/internal/text"
)

// routine has the beginnings of the warnings that do not become events. The counters and the findings describe what
// they report, or they appear at every start or stop.
var routine = []string{
	"slow ", "request stats", "apply request took", "failed to apply request", "waiting for ReadIndex",
	"timed out waiting for read", "failed to publish", "leadership transfer failed", "alarm raised", "notice",
	"lost TCP", "closed TCP", "peer became inactive", "peer is gone", "failed to dial", "prober ", "failed to get ",
	"serving /health", "/health", "Health", "refused a request for",
	"invalid auth", "request auth revision", "failed to parse a JWT",
	"simple token", "check file permission", "automatically generate", "scheme is http",
}

// Tap returns a logger that writes to log, and adds to l the events in its lines and its unusual warnings. The warnings
// explain the faults for which there is no rule.
func (l *Log) Tap(log *zap.Logger) *zap.Logger {
	return log.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, tap{zapcore.InfoLevel, l})
	}))
}

// tap is a zapcore.Core.
type tap struct {
	zapcore.LevelEnabler
	log *Log
}

func (t tap) With([]zapcore.Field) zapcore.Core { return t }

func (t tap) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if t.Enabled(entry.Level) {
		return checked.AddCore(entry, t)
	}
	return checked
}

func (t tap) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	for _, f := range fields {
		if e, isEvent := f.Interface.(Event); isEvent {
			t.log.Add(e)
			return nil
		}
	}
	isRoutine := func(prefix string) bool { return strings.HasPrefix(entry.Message, prefix) }
	// Raft's messages contain numbers, so that each would be new.
	if entry.Level >= zapcore.WarnLevel && entry.LoggerName != "raft" && !slices.ContainsFunc(routine, isRoutine) {
		t.log.addWarning(entry.Message, fields)
	}
	return nil
}

func (tap) Sync() error { return nil }

// addWarning records a message once a minute. It takes only the fields that cannot hold a key, a value or a secret.
func (l *Log) addWarning(message string, fields []zapcore.Field) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.events, func(e Event) bool { return e.series == message && time.Since(e.At) < time.Minute }) {
		return
	}
	var details []string
	for _, f := range fields {
		err, _ := f.Interface.(error)
		if host, _, bad := net.SplitHostPort(f.String); f.Key == "remote-addr" && bad == nil {
			details = append(details, "from "+host)
		} else if f.Key == "detail" && f.String != "" {
			details = append(details, f.String)
		} else if errno, found := errors.AsType[syscall.Errno](err); found { // the rest of an error can quote data
			details = append(details, errno.Error())
		}
	}
	line := message
	if details != nil {
		line += " (" + strings.Join(details, ", ") + ")"
	}
	e := New(Logged, "{member} logged: %s.", text.Printable(line))
	e.series = message
	l.events = Limit(append(l.events, e), keptMax)
}
