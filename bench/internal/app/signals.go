package app

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"sluice/bench/internal/term"
)

// echoWindow is how long a repeated signal counts as the first one. timeout(1) signals its child and then the group.
const echoWindow = 500 * time.Millisecond

// leftovers describes what a command would leave in a running cluster if it did not clean up.
type leftovers struct {
	mu    sync.Mutex // the command writes notes, and exitOnSecondSignal reads them
	notes []string
}

func (l *leftovers) note(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notes = append(l.notes, text)
}

// exitOnSecondSignal prints the notes and ends the process at a SIGINT or SIGTERM after interrupted has ended. A
// command without notes only has its own members to remove, which it is left to finish.
func (l *leftovers) exitOnSecondSignal(interrupted context.Context, name string, out *term.Writer) (stop func() bool) {
	return context.AfterFunc(interrupted, func() {
		time.Sleep(echoWindow)
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
		<-signals
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(l.notes) == 0 {
			return
		}
		out.Linef("\n%s: interrupted again, before the cleanup ended", name)
		for _, note := range l.notes {
			out.Linef("%s", note)
		}
		os.Exit(1)
	})
}
