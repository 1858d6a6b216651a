package local

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/report/term"
	"sluice/internal/sleep"
)

const (
	// signalGrace is how long a member's exit may precede the Ctrl-C that caused it: the terminal signals both.
	signalGrace = 200 * time.Millisecond
	// markerPoll is how often the markers of the stopped members are checked.
	markerPoll = 200 * time.Millisecond
)

// supervisor reports the members that exit. Each stays down until the user removes its marker file.
type supervisor struct {
	cluster *launch.Cluster
	out     *term.Writer
	stopped []*process.Daemon
}

// supervise returns when ctx ends, or if a member cannot be started again.
func supervise(ctx context.Context, c *launch.Cluster, out *term.Writer, traced bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	losses := make(chan string)
	if traced {
		go reportLostTraces(ctx, slices.Clone(c.Members), losses)
	}
	s := supervisor{cluster: c, out: out}
	defer func() {
		for _, d := range s.stopped {
			_ = os.Remove(s.marker(d)) // a marker that stays has no effect on the next run
		}
	}()
	for {
		var poll <-chan time.Time
		if len(s.stopped) > 0 {
			poll = time.After(markerPoll)
		}
		var err error
		select {
		case <-ctx.Done():
			return nil
		case loss := <-losses:
			out.Linef("Warning: %s. 'sluice status' says why.", loss)
		case <-poll:
			err = s.restartOne()
		case d := <-c.Exits:
			if !sleep.For(ctx, signalGrace) {
				return nil
			}
			err = s.exited(d)
		}
		if err != nil {
			return err
		}
	}
}

func (s *supervisor) marker(d *process.Daemon) string {
	return filepath.Join(s.cluster.Dir, d.Name+".stopped")
}

func (s *supervisor) exited(d *process.Daemon) error {
	if err := os.WriteFile(s.marker(d), nil, 0o600); err != nil {
		return errors.Join(s.cluster.ExitError(d), err)
	}
	s.stopped = append(s.stopped, d)
	all := len(s.cluster.Members)
	running := all - len(s.stopped)
	s.out.Linef("Error: %v. %d of %d members are still running.", s.cluster.ExitError(d), running, all)
	if running <= all/2 {
		s.out.Linef("The cluster has lost its quorum. It recovers when enough members are back.")
	}
	s.out.Linef("To start %s again, run:", d.Name)
	s.out.Command("rm", s.marker(d))
	return nil
}

// restartOne starts a member whose marker is gone, if there is one.
func (s *supervisor) restartOne() error {
	i := slices.IndexFunc(s.stopped, func(d *process.Daemon) bool {
		_, err := os.Lstat(s.marker(d))
		return errors.Is(err, fs.ErrNotExist)
	})
	if i < 0 {
		return nil
	}
	d, err := s.cluster.Restart(s.stopped[i])
	if err != nil {
		return err
	}
	s.stopped = slices.Delete(s.stopped, i, i+1)
	s.out.Linef("Started %s again, with the pid %d.", d.Name, d.PID())
	return nil
}
