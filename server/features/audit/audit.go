// Package audit writes one JSON line for each call of gRPC, the JSON API, /admin/ and the page's data, when it ends.
//
// A line has only what this package copies out of a request by name, so no value, password or token can reach it. For
// the same reason it has an error's text only if that is one of etcd's constants.
//
// Lines are queued and written in batches. If the output is slow or fails, they are dropped and counted, and a later
// line says how many.
package audit

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/internal/text"
	"sluice/server/config"
	"sluice/server/logging/logwriter"
)

// Level says which calls are logged. Each level includes the lower ones.
type Level uint8

// The levels.
const (
	Admin Level = iota // also every denial
	Writes
	All
)

// batchPause lets lines accumulate between two writes. A crash loses them.
const batchPause = 50 * time.Millisecond

// filesKept bounds the rotated files unless the policy does, because anyone who can connect can cause lines.
const filesKept = 10

// Log is an open audit log.
type Log struct {
	threshold atomic.Uint32 // a Level
	encoder   zapcore.Encoder
	writer    *logwriter.Writer
	out       io.Closer
}

// Open opens the log that c names, or returns nil if there is none.
func Open(c *config.Config, log *zap.Logger) (*Log, error) {
	path := c.Text("audit-log")
	if path == "" {
		return nil, nil
	}
	rotation, err := c.Rotation()
	if err != nil {
		return nil, fmt.Errorf("--audit-log: %w", err)
	}
	if rotation.MaxBackups == 0 && rotation.MaxAge == 0 {
		rotation.MaxBackups = filesKept
	}
	f, err := openFile(path, rotation, log)
	if err != nil {
		return nil, fmt.Errorf("--audit-log: %w", err)
	}
	l := New(f, levelNamed(c.Text(levelSetting)))
	f.lose = l.writer.Lose
	return l, nil
}

// New returns a log that owns out.
func New(out io.WriteCloser, level Level) *Log {
	l := &Log{out: out, encoder: zapcore.NewJSONEncoder(zapcore.EncoderConfig{
		TimeKey: "time", EncodeTime: zapcore.RFC3339NanoTimeEncoder,
	})}
	l.threshold.Store(uint32(level))
	l.writer = logwriter.New(out, batchPause, func(n uint64) []byte {
		return fmt.Appendf(nil, `{"time":%q,"lost_lines":%d}`+"\n", time.Now().UTC().Format(time.RFC3339Nano), n)
	})
	return l
}

// Lost returns the number of lines that could not be written.
func (l *Log) Lost() uint64 {
	return l.writer.Dropped()
}

// LossCause returns the error behind the latest loss.
func (l *Log) LossCause() error { return l.writer.DropCause() }

// Problem returns why the last attempt to write or rotate the file has failed, or nil.
func (l *Log) Problem() error {
	if f, ok := l.out.(*file); ok {
		if err := f.problem.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// Close writes the queued lines, for a bounded time.
func (l *Log) Close() error {
	if err := l.writer.Close(); err != nil {
		return err // a blocked write still uses the file
	}
	return l.out.Close()
}

// Automatic implements auditing.Log.
func (l *Log) Automatic(action string, member uint64) {
	c := new(Call)
	c.via, c.method, c.result = "automatic", action, "Proposed"
	c.note("member", text.Hex(member))
	l.write(c)
}

func (l *Log) write(c *Call) {
	line, err := l.encoder.EncodeEntry(zapcore.Entry{Time: time.Now().UTC()}, []zapcore.Field{zap.Inline(c)})
	if err == nil { // the JSON encoder returns no errors
		_, _ = l.writer.Write(line.Bytes())
		line.Free()
	}
}

// levelOf returns the lowest level that logs a gRPC method. A method that is not listed is always logged. A request can
// raise the level, as a transaction without writes does.
func levelOf(method string) Level {
	switch method[strings.LastIndexByte(method, '/')+1:] {
	case "Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseRevoke", "Lock", "Unlock", "Campaign", "Proclaim", "Resign":
		return Writes
	case "Range", "RangeStream", "Watch", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases", "Leader", "Observe",
		"MemberList", "Status", "AuthStatus", "Check", "List":
		return All
	}
	return Admin
}
