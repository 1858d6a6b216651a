package simulation

import (
	"fmt"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// outcome is what the process of one seed reports.
type outcome struct {
	Broken  promise
	Failure string
	History []string       `json:"-"` // the faults, the operator's steps and their effects; it comes from the log
	Virtual time.Duration  // that has passed
	Counts  map[string]int // of what the mechanisms and the clients have done
}

// journal collects the outcome, and writes the log of the simulation and of all its members.
type journal struct {
	began  time.Time
	log    *zap.Logger
	finish func(outcome) // does not return

	mu      sync.Mutex // guards outcome
	outcome outcome
}

func newJournal(log io.Writer, finish func(outcome)) *journal {
	j := &journal{began: time.Now(), finish: finish, outcome: outcome{Counts: map[string]int{}}}
	encoding := zap.NewDevelopmentEncoderConfig()
	encoding.EncodeTime = func(t time.Time, e zapcore.PrimitiveArrayEncoder) { e.AppendString(j.at(t)) }
	output := zapcore.Lock(zapcore.AddSync(io.MultiWriter(log, evidenceCounter{j})))
	j.log = zap.New(zapcore.NewCore(zapcore.NewConsoleEncoder(encoding), output, zap.InfoLevel))
	return j
}

func (j *journal) elapsed() time.Duration { return time.Since(j.began) }

// at formats a time as in the history.
func (j *journal) at(t time.Time) string { return fmt.Sprintf("%.3fs", t.Sub(j.began).Seconds()) }

func (j *journal) count(name string, n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.outcome.Counts[name] += n
}

func (j *journal) counted(name string) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.outcome.Counts[name]
}

// historyLogger is the name under which the history stands in the log.
const historyLogger = "simulation"

// note adds a line to the history.
func (j *journal) note(format string, args ...any) {
	j.log.Named(historyLogger).Info(fmt.Sprintf(format, args...))
}

// fail ends the run.
func (j *journal) fail(broken promise, format string, args ...any) {
	j.end(broken, "at "+j.at(time.Now())+": "+fmt.Sprintf(format, args...))
}

func (j *journal) end(broken promise, failure string) {
	j.mu.Lock() // for good, so that the first verdict stands
	j.outcome.Broken, j.outcome.Failure, j.outcome.Virtual = broken, failure, j.elapsed()
	j.finish(j.outcome)
}
