// Package progress logs how far a long step has come.
package progress

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// Interval is the time until a step's first line, and between two lines.
const Interval = 10 * time.Second

// Unit is what a step counts.
type Unit string

// The units.
const (
	Bytes     Unit = "bytes"
	Revisions Unit = "revisions"
)

const message = "step in progress"

// Log writes one line. It is for a caller that keeps its own time; others use Begin.
func Log(log *zap.Logger, name string, done, total int64, unit Unit, took time.Duration) {
	known := zap.Skip()
	if total > 0 {
		known = zap.Int64("total", max(total, done))
	}
	log.Info(message, zap.String("step", name), zap.Int64("done", done), known,
		zap.String("unit", string(unit)), zap.Duration("took", took))
}

// Step is a piece of work that is under way. A timer writes its lines, so one that is stuck shows too. Any goroutine
// may call its methods. A nil Step does nothing.
type Step struct {
	done atomic.Int64

	mu    sync.Mutex  // held while a line is written, so that none follows End
	timer *time.Timer // nil after End
}

// Begin starts a step, which the caller must end. total may be an estimate, and is 0 or less if it is unknown. A step
// that skips free pages ends before it reaches its total. With a nil log, the result is nil.
func Begin(log *zap.Logger, name string, total int64, unit Unit) *Step {
	if log == nil {
		return nil
	}
	s, began := new(Step), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(Interval, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.timer == nil {
			return
		}
		Log(log, name, s.done.Load(), total, unit, time.Since(began))
		s.timer.Reset(Interval)
	})
	return s
}

// Add counts n more units as done.
func (s *Step) Add(n int64) {
	if s != nil {
		s.done.Add(n)
	}
}

// Set replaces the number of units that are done.
func (s *Step) Set(done int64) {
	if s != nil {
		s.done.Store(done)
	}
}

// Reader returns r, and counts what is read from it. The step ends when r does.
func (s *Step) Reader(r io.Reader) io.Reader { return reader{r, s} }

type reader struct {
	source io.Reader
	step   *Step
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.step.Add(int64(n))
	if err != nil {
		r.step.End()
	}
	return n, err
}

// End stops the lines. It may be called again.
func (s *Step) End() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}
