package trial

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bench/launch/machine"
	"sluice/bench/process"
	"sluice/tests/outage/internal/schedule"
)

const (
	nearlyFullBytes = 20 << 20
	linkDelay       = 150 * time.Millisecond // in each direction
)

var syncDelays = map[schedule.Fault]time.Duration{
	schedule.Sync15: 15 * time.Millisecond, schedule.Sync40: 40 * time.Millisecond,
	schedule.Sync1200: 1200 * time.Millisecond, schedule.SyncStalled: 15 * time.Second,
}

// needs is what a scenario requires of the cluster and the machine.
type needs struct {
	links, syncs, volumes, snapshots, bulk, canary, metrics bool

	longer      time.Duration // is added to the observation and to the timeout of requests
	syncDelay   time.Duration
	storedBytes int // by the clients of the faults
}

func needsOf(s schedule.Scenario) (n needs) {
	n.links = s.RTT > 0
	for _, e := range s.Events {
		switch e.Fault {
		case schedule.Sync15, schedule.Sync40, schedule.Sync1200:
			n.syncs, n.syncDelay = true, syncDelays[e.Fault]
		case schedule.SnapshotBroken, schedule.SnapshotRefused:
			n.links, n.snapshots = true, true
		case schedule.LinkSlow, schedule.LinkOneWay, schedule.LinkCut, schedule.CannotJoin, schedule.LinksRecover:
			n.links = true
		case schedule.Undialable: // etcd serves there, but takes seconds
			n.links, n.longer = true, 7*time.Second
		case schedule.SyncStalled:
			n.syncs = true
		case schedule.MonitorLeak:
			n.metrics = true
		case schedule.NearlyFull, schedule.Full:
			n.volumes = true
		case schedule.Damaged:
			n.canary = true
		case schedule.ClientSlow, schedule.ClientStalled:
			n.bulk, n.storedBytes = true, n.storedBytes+bulkValues*bulkValueBytes
		case schedule.Burst:
			n.syncs, n.storedBytes = true, n.storedBytes+largeBurst.count*largeBurst.valueBytes
		}
	}
	return n
}

// fault is an event in progress.
type fault struct {
	schedule.Event
	members []*member
	lift    func() error // ends the fault; may be nil
}

// each calls do for all members at once.
func each(members []*member, do func(*member) error) error {
	var group errgroup.Group
	for _, m := range members {
		group.Go(func() error { return do(m) })
	}
	return group.Wait()
}

// inject starts a fault and sets its lift function.
func (t *trial) inject(ctx context.Context, f *fault) error {
	both := func(start, end func(*member) error) error {
		f.lift = func() error { return each(f.members, end) }
		return each(f.members, start)
	}
	switch f.Fault {
	case schedule.Killed:
		return both(func(m *member) error { m.hold(); return nil }, func(m *member) error { return m.release() })
	case schedule.Frozen:
		return both(func(m *member) error { return m.signal(syscall.SIGSTOP) },
			func(m *member) error { return m.signal(syscall.SIGCONT) })
	case schedule.Sync15, schedule.Sync40, schedule.Sync1200, schedule.SyncStalled:
		return both(func(m *member) error { m.delaySyncs(syncDelays[f.Fault]); return nil },
			func(m *member) error { m.delaySyncs(-syncDelays[f.Fault]); return nil })
	case schedule.NearlyFull:
		return both(func(m *member) error { return machine.Fill(m.volume(), nearlyFullBytes) },
			func(m *member) error { return machine.Unfill(m.volume()) })
	case schedule.Full:
		if t.scenario.HasApplications() {
			return both(func(m *member) error { return t.exhaustVolume(ctx, m) },
				func(m *member) error { return machine.Unfill(m.volume()) })
		}
		defer t.growDatabase(ctx)
		return both(func(m *member) error { return machine.Fill(m.volume(), 0) },
			func(m *member) error { return machine.Unfill(m.volume()) })
	case schedule.LinkSlow, schedule.LinkOneWay, schedule.LinkCut:
		t.disturbLinks(f)
		return nil
	case schedule.SnapshotBroken:
		return t.disturbSnapshots(ctx, f, process.SnapshotsBreak)
	case schedule.SnapshotRefused:
		return t.disturbSnapshots(ctx, f, process.SnapshotsRefused)
	case schedule.Damaged:
		return each(f.members, func(m *member) error { return damage(ctx, m) })
	case schedule.Copied:
		return each(f.members, func(m *member) error { return t.copyDirectory(ctx, m) })
	case schedule.ClientSlow, schedule.ClientStalled:
		return t.startSlowClients(ctx, f)
	case schedule.Burst:
		return t.startBurst(ctx, f.members)
	case schedule.Stopped, schedule.Rolling:
		t.restartInTurn(ctx, f)
		return nil
	case schedule.Paused:
		return t.pause(ctx, f)
	case schedule.CannotJoin:
		return t.restartIsolated(ctx, f)
	case schedule.Undialable:
		return t.restartBehindFirewall(ctx, f)
	case schedule.LinksRecover:
		t.slowLinksOfMajority(ctx, f)
		return nil
	case schedule.Leases, schedule.LeaseQueries:
		return t.changeLeaderUnderLeases(ctx, f, 4000, 1)
	case schedule.LeaseSoak:
		return t.changeLeaderUnderLeases(ctx, f, 10_000, 20)
	case schedule.CancelledCall:
		t.probeFault(ctx, "watch after a cancelled call", f.members[0], watchAcrossCancel)
		return nil
	case schedule.LargeWriters:
		return t.startLargeWriters(ctx, f.members[0])
	case schedule.MonitorLeak:
		return t.leakConnections(ctx, f)
	case schedule.WatchersLeave:
		return t.leaveWithWatchers(ctx, f.members[0])
	}
	return fmt.Errorf("unknown fault %q", f.Fault)
}

func (t *trial) disturbLinks(f *fault) {
	links := t.cluster.Links
	f.lift = func() error { links.Heal(); return nil }
	for _, m := range f.members {
		for i, peer := range t.members {
			next := t.members[(i+1)%len(t.members)]
			switch {
			case f.Fault == schedule.LinkSlow:
				links.Delay(m.Name, peer.Name, linkDelay)
				links.Delay(peer.Name, m.Name, linkDelay)
			case f.Fault == schedule.LinkCut:
				links.Isolate(m.Name)
			case len(f.members) == 1:
				links.Cut(m.Name, peer.Name)
			case peer == m: // cutting all that several members dial would cut both directions between them
				links.Cut(m.Name, next.Name)
			}
		}
	}
}

// disturbSnapshots keeps the target down until it needs a snapshot, and fails every transfer. Meanwhile a client
// rewrites and compacts more data than the quota holds.
func (t *trial) disturbSnapshots(ctx context.Context, f *fault, how process.SnapshotFault) error {
	links, m := t.cluster.Links, f.members[0]
	links.DisturbSnapshots(m.Name, how)
	f.lift = func() error { links.DisturbSnapshots(m.Name, process.SnapshotsPass); return nil }
	m.hold()
	if err := errors.Join(t.store(ctx, rewrittenPrefix, rewrittenValues, rewrittenValueBytes),
		t.store(ctx, "missed/", 60, 1), m.release()); err != nil {
		return err
	}
	if err := retry(ctx, t.recoveryTimeout, func(context.Context) error {
		if links.DisturbedSnapshots(m.Name) == 0 {
			return fmt.Errorf("no snapshot was sent to %s", m.Name)
		}
		return nil
	}); err != nil {
		return err
	}
	t.startRewriting(ctx, t.members[voters-1]) // only a fault of all members hits this one
	return nil
}

// restart kills the fault's members and starts them again. A member whose directory was copied starts on the copy.
// A member that another fault keeps down stays down.
func (t *trial) restart(f *fault) error {
	for _, m := range f.members {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.Kill()
	}
	return each(f.members, func(m *member) error {
		if f.Fault == schedule.Copied {
			if err := t.restoreCopy(m); err != nil {
				return err
			}
		}
		if m.held {
			return nil
		}
		return m.spawn()
	})
}
