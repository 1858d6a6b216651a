package diagnoses

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"time"

	"sluice/internal/ports"
	"sluice/internal/sleep"
)

// This file has the incidents' faults of members, links and disks.

func withFlags(flags ...string) func(*cluster, int) error {
	return func(c *cluster, member int) error {
		c.Members[member].Extra = append(c.Members[member].Extra, flags...)
		return nil
	}
}

func limitFiles(c *cluster, member int) error {
	if member == c.target {
		c.Members[member].Under = []string{"sh", "-c", `ulimit -n 256 && exec "$@"`, "sh"}
	}
	return nil
}

func listenWithTLS(c *cluster, member int) (err error) {
	if d := c.Members[member]; member == c.target {
		c.tlsAddress, err = ports.Free()
		d.Extra = append(d.Extra, "--auto-tls", "--listen-client-urls="+d.Client+",https://"+c.tlsAddress)
	}
	return err
}

// slowDatabase delays the syncs of the database, but not those of the WAL.
func slowDatabase(c *cluster, member int) error {
	if member == c.target {
		c.Members[member].HoldSyncs(func(file string) {
			if path, _ := os.Readlink(file); c.begun.Load() && strings.HasSuffix(path, "/db") {
				time.Sleep(c.delay)
			}
		})
	}
	return nil
}

// afterDelay ends a fault once the plan's delay has passed.
func (f *injection) afterDelay(ctx context.Context, end func() error) {
	f.running.Go(func() error {
		if !sleep.For(ctx, f.delay) {
			return nil
		}
		if err := end(); ctx.Err() == nil {
			return err
		}
		return nil
	})
}

func (f *injection) heal() error {
	f.Links.Heal()
	return nil
}

func isolate(_ context.Context, f *injection) error {
	f.Links.Isolate(name(f.target))
	return nil
}

func isolateForAWhile(ctx context.Context, f *injection) error {
	f.afterDelay(ctx, f.heal)
	return isolate(ctx, f)
}

func muteForAWhile(ctx context.Context, f *injection) error {
	for to := range f.members {
		f.Links.Hold(name(f.target), name(to))
	}
	f.afterDelay(ctx, f.heal)
	return nil
}

func freezeAndResume(ctx context.Context, f *injection) error {
	d := f.Members[f.target]
	f.afterDelay(ctx, func() error { return d.Signal(syscall.SIGCONT) })
	return d.Signal(syscall.SIGSTOP)
}

// hangAndTransfer makes the old leader lead again once it has resumed.
func hangAndTransfer(ctx context.Context, f *injection) error {
	d := f.Members[f.target]
	f.afterDelay(ctx, func() error {
		if err := errors.Join(d.Signal(syscall.SIGCONT), sleep.OrError(ctx, time.Second)); err != nil {
			return err
		}
		return f.makeLeader(ctx, f.target)
	})
	return d.Signal(syscall.SIGSTOP)
}

func freezeFollowers(ctx context.Context, f *injection) (err error) {
	for i, d := range f.Members {
		if i != f.leader {
			f.afterDelay(ctx, func() error { return d.Signal(syscall.SIGCONT) })
			err = errors.Join(err, d.Signal(syscall.SIGSTOP))
		}
	}
	return err
}

func freezeAndRestart(ctx context.Context, f *injection) error {
	d := f.Members[f.target]
	err := d.Signal(syscall.SIGSTOP)
	f.afterDelay(ctx, func() error {
		d.Kill()
		return d.Spawn()
	})
	return err
}

// powerOff ends a member without closing its peer connections.
func powerOff(ctx context.Context, f *injection) error {
	err := isolate(ctx, f)
	f.Members[f.target].Kill()
	return err
}

// killMajority spares the member that is asked.
func killMajority(_ context.Context, f *injection) error {
	for i := range f.members/2 + 1 {
		f.Members[(f.asked+1+i)%f.members].Kill()
	}
	return nil
}

func killAndSlowSyncs(_ context.Context, f *injection) error {
	f.Members[f.target].Kill()
	f.setSyncs(f.syncs)
	return nil
}

func stallOnce(_ context.Context, f *injection) error {
	f.setSyncs(f.syncs)
	time.Sleep(100 * time.Millisecond)
	f.setSyncs(make([]time.Duration, f.members))
	return nil
}

func transferLeadership(ctx context.Context, f *injection) error {
	return f.makeLeader(ctx, f.target)
}

func lengthenLinks(_ context.Context, f *injection) error {
	f.setRoundTrip(f.delay)
	return nil
}

// losePackets makes single directions wait for a retransmission, about as often as a loss of 2 % would.
func losePackets(ctx context.Context, f *injection) error {
	const retransmission, lossEvery = 200 * time.Millisecond, 300 * time.Millisecond
	for from := range f.members {
		for to := range f.members {
			f.repeat(ctx, func() error {
				f.Links.DelayOneWay(name(from), name(to), retransmission)
				time.Sleep(f.every)
				f.Links.DelayOneWay(name(from), name(to), 0)
				return sleep.OrError(ctx, rand.N(2*lossEvery))
			})
		}
	}
	return nil
}

// fillLinks limits the peers' connections to 20 Mbit/s, and adds writers that need more.
func fillLinks(ctx context.Context, f *injection) error {
	for member := range f.members {
		f.Links.SetBandwidth(name(member), 2.5e6)
	}
	return f.addWriters(ctx, 16, 32<<10, 0)
}
