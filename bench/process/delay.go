package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"sluice/internal/sleep"
)

// ErrCannotDelay is returned where syncs of the disk cannot be made slower.
var ErrCannotDelay = errors.New("syncs cannot be delayed here")

// DelaySyncs makes every fsync and fdatasync of the daemon return later by delay, from its next start on.
//
// strace does it, which works with any program, static ones included. A seccomp filter lets all other system
// calls pass without a stop, so that only the syncs cost anything. The tracer is a grandchild (-D): the
// daemon itself keeps the process id that it is measured and killed by.
func (d *Daemon) DelaySyncs(ctx context.Context, delay time.Duration) error {
	path, err := exec.LookPath("strace")
	if err != nil {
		return fmt.Errorf("%w: install strace 5.3 or later: %w", ErrCannotDelay, err)
	}
	under := func(micros int64) []string {
		return []string{
			path, "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", micros),
		}
	}
	probe := append(under(1), "/bin/true")
	if out, err := exec.CommandContext(ctx, probe[0], probe[1:]...).CombinedOutput(); err != nil || len(out) > 0 {
		return fmt.Errorf("%w: %s: %v: %s", ErrCannotDelay, strings.Join(probe, " "), err, out)
	}
	d.Under = under(delay.Microseconds())
	return nil
}

// HurryTracer gives the tracer of a daemon whose syncs are delayed precedence over loads that fill all cores:
// a sync would otherwise last as long as the tracer waits for a core. It needs privileges, and does without.
func (d *Daemon) HurryTracer() error {
	if len(d.Under) == 0 {
		return nil
	}
	pid, err := tracerOf(d.PID())
	if err != nil {
		return fmt.Errorf("find the tracer: %w", err)
	}
	if pid == 0 {
		return fmt.Errorf("%w: nobody traces the daemon (TracerPid:\t0)", ErrCannotDelay)
	}
	_ = unix.Setpriority(unix.PRIO_PROCESS, pid, -19) // not allowed to everybody
	return nil
}

// attachMax is how long a tracer may take to take hold of a running daemon.
const attachMax = 10 * time.Second

// StallSyncs makes every fsync and fdatasync of the running daemon return later by delay, until end is called: as
// DelaySyncs does, with a tracer that comes and goes.
func (d *Daemon) StallSyncs(ctx context.Context, delay time.Duration) (end func(), err error) {
	path, err := exec.LookPath("strace")
	if err != nil {
		return nil, fmt.Errorf("%w: install strace 5.3 or later: %w", ErrCannotDelay, err)
	}
	ctx, cancel := context.WithTimeout(ctx, attachMax)
	defer cancel()
	tracer := exec.Command(path, "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", delay.Microseconds()), "-p", strconv.Itoa(d.PID()))
	if err := tracer.Start(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCannotDelay, err)
	}
	end = func() {
		_ = tracer.Process.Signal(unix.SIGTERM) // it lets go of the daemon
		_ = tracer.Wait()                       // ended by a signal, as it should
	}
	for {
		traced, err := allThreadsTraced(d.PID())
		if traced {
			return end, nil
		}
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			end()
			return nil, fmt.Errorf("%w: no tracer takes hold of %d: %w", ErrCannotDelay, d.PID(), err)
		}
		sleep.For(ctx, 10*time.Millisecond)
	}
}
