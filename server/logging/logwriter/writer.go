// Package logwriter writes lines to an output without ever making the caller wait.
package logwriter

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"
)

// Limits of one output.
const (
	QueueBytesMax = 4 << 20 // lines that wait for the output
	FlushMax      = 2 * time.Second
)

// ErrBlocked says that the output has not taken the queued lines within FlushMax.
var ErrBlocked = errors.New("logging: log output is blocked")

var errSlow = errors.New("the output is too slow")

// Writer hands lines to an output that may block, without ever blocking itself. It has two buffers: lines
// are appended to one while the other is being written.
type Writer struct {
	out     io.Writer             // fixed at New; used by run only
	dropped func(n uint64) []byte // fixed at New; the line that tells of n dropped lines
	pause   time.Duration         // fixed at New
	torn    bool                  // the output ends within a line; used by run only
	ended   chan struct{}         // closed when run has returned

	mu      sync.Mutex // guards all below: loggers and run
	pending []byte
	lost    uint64 // dropped since the last report
	drops   uint64 // dropped ever
	cause   error  // of the latest drop
	writing bool
	closed  bool
	wake    *sync.Cond    // something for run
	idle    chan struct{} // non-nil while somebody waits; closed when nothing is pending or being written
}

// New starts a writer. After each write it waits for pause, so that lines are written in batches.
func New(out io.Writer, pause time.Duration, dropped func(n uint64) []byte) *Writer {
	w := &Writer{out: out, pause: pause, dropped: dropped, ended: make(chan struct{})}
	w.wake = sync.NewCond(&w.mu)
	go w.run()
	return w
}

// Write queues one line. It never fails: what finds no room, or comes after Close, is dropped and counted.
func (w *Writer) Write(line []byte) (int, error) {
	escaped := escape(line)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || len(w.pending)+len(escaped) > QueueBytesMax {
		w.lost++
		w.drops++
		w.cause = errSlow
		return len(line), nil
	}
	w.pending = append(w.pending, escaped...)
	w.wake.Signal()
	return len(line), nil
}

// Sync waits until all that was queued is written, for FlushMax at most.
func (w *Writer) Sync() error {
	w.mu.Lock()
	if len(w.pending) == 0 && !w.writing {
		w.mu.Unlock()
		return nil
	}
	if w.idle == nil {
		w.idle = make(chan struct{})
	}
	idle := w.idle
	w.mu.Unlock()
	timer := time.NewTimer(FlushMax)
	defer timer.Stop()
	select {
	case <-idle:
		return nil
	case <-timer.C:
		return ErrBlocked
	}
}

// Close writes what waits and ends the goroutine. An output that stays blocked keeps it.
func (w *Writer) Close() error {
	err := w.Sync()
	w.mu.Lock()
	w.closed = true
	w.wake.Signal()
	w.mu.Unlock()
	if err == nil {
		select {
		case <-w.ended:
		case <-time.After(FlushMax): // the line about lost ones is blocked
			return ErrBlocked
		}
	}
	return err
}

// Dropped returns the number of lines that the output has not taken.
func (w *Writer) Dropped() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.drops
}

// DropCause returns the error behind the latest drop.
func (w *Writer) DropCause() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cause
}

// Lose counts lines as dropped. The output may call it for lines that it had taken.
func (w *Writer) Lose(lines uint64, cause error) {
	if lines > 0 {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.lost, w.drops, w.cause = w.lost+lines, w.drops+lines, cause
	}
}

// run is the output's goroutine. Lines that the output fails to take count as dropped.
func (w *Writer) run() {
	defer close(w.ended)
	var spare []byte
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		for len(w.pending) == 0 && !w.closed {
			w.wake.Wait()
		}
		if len(w.pending) == 0 {
			if lost := w.lost; lost > 0 {
				w.mu.Unlock()
				_, _ = w.send(w.dropped(lost))
				w.mu.Lock()
			}
			return
		}
		batch, lost := w.pending, w.lost
		w.pending, w.lost, w.writing = spare[:0], 0, true
		w.mu.Unlock()
		failed, err := w.send(batch)
		if w.Lose(failed, err); err == nil && lost > 0 {
			if _, err := w.send(w.dropped(lost)); err == nil {
				lost = 0
			}
		}
		w.mu.Lock()
		w.lost += lost
		spare, w.writing = batch, false
		if len(w.pending) == 0 && w.idle != nil {
			close(w.idle)
			w.idle = nil
		}
		if w.pause > 0 {
			w.mu.Unlock()
			time.Sleep(w.pause)
			w.mu.Lock()
		}
	}
}

// send writes lines, and returns how many were not written whole. It first ends a line that a full disk has cut off.
func (w *Writer) send(lines []byte) (failed uint64, err error) {
	newline := []byte("\n")
	if w.torn {
		if _, err := w.out.Write(newline); err != nil {
			return uint64(bytes.Count(lines, newline)), err
		}
	}
	n, err := w.out.Write(lines)
	if w.torn = err != nil && n > 0 && lines[n-1] != '\n'; err == nil {
		return 0, nil
	}
	return uint64(bytes.Count(lines[max(n, 0):], newline)), err
}
