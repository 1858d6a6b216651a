package term

import (
	"fmt"
	"io"
	"os"
	"time"
)

const (
	// progressWidth keeps the line from wrapping in an 80-column terminal, where it could not be overwritten.
	progressWidth = 79
	// logInterval is the minimum time between two progress lines in a file or pipe.
	logInterval = 10 * time.Second
	clearLine   = "\r\x1b[K"
)

// Progress shows what a long command is doing. On a terminal it overwrites one line; elsewhere it logs a plain line
// now and then. Write errors are ignored, because progress is not a result.
type Progress struct {
	out           io.Writer
	terminal      bool
	began, logged time.Time
}

// NewProgress returns a Progress that writes to out.
func NewProgress(out io.Writer) *Progress {
	now := time.Now()
	return &Progress{out: out, terminal: IsTerminal(out), began: now, logged: now}
}

// IsTerminal reports whether out is a terminal that can redraw a line.
func IsTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Showf replaces the progress line.
func (p *Progress) Showf(format string, args ...any) {
	text := fmt.Sprintf("[%s] %s", time.Since(p.began).Round(time.Second), fmt.Sprintf(format, args...))
	switch {
	case p.terminal:
		_, _ = io.WriteString(p.out, clearLine+wrap(text, progressWidth)[0])
	case time.Since(p.logged) >= logInterval:
		p.logged = time.Now()
		NewWriter(p.out).Linef("%s", text)
	}
}

// Clear removes the progress line from a terminal.
func (p *Progress) Clear() {
	if p.terminal {
		_, _ = io.WriteString(p.out, clearLine)
	}
}
