// Package terminal has the refreshing screen and the password prompt of the commands. Both restore the terminal at a
// signal.
package terminal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"

	"sluice/internal/sleep"
)

const (
	refreshEvery = 2 * time.Second

	// The terminal clips a line that is still too long, as one with wide characters can be.
	enterScreen = "\x1b[?1049h\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?1049l"
	clearScreen = "\x1b[H\x1b[J"
)

// endSignals returns the signals that end a command. Catching SIGHUP would defeat nohup.
func endSignals() []os.Signal {
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT}
	if signal.Ignored(syscall.SIGHUP) {
		return signals
	}
	return append(signals, syscall.SIGHUP)
}

// Frame formats a screen for a size.
type Frame func(Size) string

// Is reports whether out is a terminal.
func Is(out io.Writer) bool {
	file, ok := out.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// IsScreen reports whether out is a terminal that understands escape sequences.
func IsScreen(out io.Writer) bool {
	name := os.Getenv("TERM")
	return Is(out) && name != "" && name != "dumb"
}

// Watch shows a new frame every two seconds, until ctx ends or a signal ends the command. If screen is set, each frame
// replaces the last on the alternate screen. Otherwise it is appended, and has no limit on its size.
func Watch(ctx context.Context, out io.Writer, screen bool, next func(context.Context) Frame) error {
	ctx, stop := signal.NotifyContext(ctx, endSignals()...)
	frames := make(chan Frame)
	go func() {
		defer close(frames)
		for again := true; again; again = sleep.For(ctx, refreshEvery) {
			if frame := next(ctx); ctx.Err() == nil {
				frames <- frame
			}
		}
	}()
	defer func() {
		stop()
		for range frames { // waits for next to return
		}
	}()
	if file, ok := out.(*os.File); ok && screen {
		return draw(ctx, file, frames)
	}
	for frame := range frames {
		_, err := io.WriteString(out, frame(Unlimited))
		if err != nil {
			return err
		}
	}
	return nil
}

// draw shows the frames on the alternate screen, which it leaves at the end and while the process is suspended.
func draw(ctx context.Context, out *os.File, frames <-chan Frame) (err error) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGWINCH, syscall.SIGTSTP, syscall.SIGCONT)
	defer signal.Stop(signals)
	var frame Frame
	enter, leave := enterScreen, "" // what entering and leaving the screen takes now
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case frame = <-frames:
		case s := <-signals:
			if s == syscall.SIGTSTP {
				_, err = out.WriteString(leave)
				err = errors.Join(err, suspend(ctx, signals))
				enter, leave = enterScreen, ""
			}
		}
		if frame != nil && err == nil && ctx.Err() == nil {
			size := sizeOf(out)
			_, err = out.WriteString(enter + clearScreen + strings.TrimSuffix(size.Fit(frame(size)), "\n"))
			enter, leave = "", leaveScreen
		}
	}
	_, errLeave := out.WriteString(leave)
	return errors.Join(err, errLeave)
}

// suspend stops the process, and returns when it continues.
func suspend(ctx context.Context, signals <-chan os.Signal) error {
	err := syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	for s := os.Signal(nil); err == nil && s != syscall.SIGCONT; {
		select {
		case s = <-signals:
		case <-ctx.Done():
			return nil
		}
	}
	return err
}

// ReadPassword reads a line from the terminal in, without echo. A signal takes its course once the echo is back.
func ReadPassword(in *os.File) (string, error) {
	fd := int(in.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, endSignals()...)
	defer signal.Stop(signals)
	var password []byte
	done := make(chan error, 1)
	go func() {
		var err error
		password, err = term.ReadPassword(fd)
		done <- err
	}()
	select {
	case err := <-done:
		return string(password), err
	case s := <-signals:
		err := errors.Join(fmt.Errorf("signal: %v", s), term.Restore(fd, before))
		signal.Stop(signals)
		if number, ok := s.(syscall.Signal); ok && number != syscall.SIGQUIT { // which would print all stacks
			err = errors.Join(err, syscall.Kill(os.Getpid(), number))
		}
		return "", err
	}
}
