package life

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"sluice/bench/launch"
	"sluice/bench/launch/machine"
	"sluice/bench/process"
)

// start runs the member in a cgroup, and waits for its first linearizable read. m may be nil.
func (t *trial) start(ctx context.Context, g machine.Cgroup, m *meter, flags ...string) error {
	t.member.Under, t.member.Extra = g.Enter(), slices.Concat(t.flags, flags)
	if err := t.member.Spawn(); err != nil {
		return err
	}
	if m != nil {
		m.watch(t.member.PID())
	}
	return launch.AwaitRevision(ctx, t.member, 1)
}

// stop ends the member in order. Unlike with Daemon.Stop, only ctx limits the wait.
func (t *trial) stop(ctx context.Context) error {
	if err := t.member.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-t.member.Exited():
	case <-ctx.Done():
		t.member.Kill()
		return ctx.Err()
	}
	// etcd ends by raising the signal again.
	if status, _ := t.member.State().Sys().(syscall.WaitStatus); status != 0 && status.Signal() != syscall.SIGTERM {
		return launch.ExitError(t.member)
	}
	return nil
}

// evict empties the page cache of a stopped member. Pages that another cgroup has cached would not count against the
// limit.
func (t *trial) evict() error { return process.Evict(t.member.Dir) }

// prepare makes the member serve, if the step needs that. A member that is still starting gets more time.
func (t *trial) prepare(ctx context.Context, s step) error {
	switch {
	case s.startsMember:
		return nil
	case !t.member.HasExited():
		return launch.AwaitRevision(ctx, t.member, 1)
	case t.member.DatabaseBytes() == 0:
		return errors.New("the restore left no database")
	}
	began, g := time.Now(), t.current
	if s.name == "crash" {
		g = "" // this process is only there to be killed, and starts faster without the limit
	} else if err := t.evict(); err != nil {
		return err
	}
	if err := t.start(ctx, g, nil); err != nil {
		return err
	}
	t.notef("started in %.1f s, to prepare %s", time.Since(began).Seconds(), s.name)
	return nil
}

// startWith starts the member again with the flags of a step, outside the measurement.
func (t *trial) startWith(ctx context.Context, flags ...string) error {
	return t.limited(ctx, func(ctx context.Context) error {
		began := time.Now()
		if !t.member.HasExited() {
			if err := t.stop(ctx); err != nil {
				return err
			}
		}
		if t.member.DatabaseBytes() == 0 {
			return errors.New("the restore left no database")
		}
		if err := t.start(ctx, t.current, nil, flags...); err != nil {
			return err
		}
		t.notef("restarted in %.1f s", time.Since(began).Seconds())
		return nil
	})
}

// whileAlive runs work, and ends it if the member exits.
func (t *trial) whileAlive(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gone := t.member.Exited()
	go func() {
		select {
		case <-gone:
			cancel()
		case <-ctx.Done():
		}
	}()
	return launch.Explain(t.member, work(ctx))
}
