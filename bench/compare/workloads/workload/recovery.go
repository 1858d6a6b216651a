package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"sluice/bench/process"
	"sluice/internal/sleep"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// loss is a way for a cluster to lose its leader. heal brings the member back, which then follows.
type loss struct {
	name   string
	strike func(ctx context.Context, d *process.Daemon) (heal func() error, err error)
	// mayLead says that the member can keep leading, as Sluice does while nothing waits for its stalled disk.
	mayLead bool
}

var losses = struct{ crash, stop, silence, stall loss }{
	crash: loss{"kill -9", func(_ context.Context, d *process.Daemon) (func() error, error) {
		d.Kill()
		return d.Spawn, nil
	}, false},
	stop: loss{"SIGTERM", func(_ context.Context, d *process.Daemon) (func() error, error) {
		return d.Spawn, d.Stop()
	}, false},
	silence: loss{"SIGSTOP", func(_ context.Context, d *process.Daemon) (func() error, error) {
		return func() error { return d.Signal(syscall.SIGCONT) }, d.Signal(syscall.SIGSTOP)
	}, false},
	stall: loss{"a stalled disk", func(ctx context.Context, d *process.Daemon) (func() error, error) {
		end, err := d.StallSyncs(ctx, stallTime)
		return func() error { end(); return nil }, err
	}, true},
}

// stallTime is for how long each sync of a stalled disk lasts, unless the stall ends before.
const stallTime = 20 * time.Second

// Times of a trial.
const (
	quietTime    = 500 * time.Millisecond // with writes, before the loss
	afterTime    = 500 * time.Millisecond // with writes, once there is another leader
	recoverBound = 30 * time.Second       // until then
)

// errNotRecovered is returned when a cluster has lost its leader for good.
var errNotRecovered = errors.New("no write was acknowledged after the loss of the leader")

// trial has the leader lost while clients write, and measures how long none of their writes was acknowledged.
func (l loss) trial(ctx context.Context, m *Member) (Sample, error) {
	if err := m.cluster.Await(ctx); err != nil { // whom the last trial has brought back
		return nil, err
	}
	leader, err := m.leader(ctx)
	if err != nil {
		return nil, err
	}
	w, err := m.write(ctx)
	if err != nil {
		return nil, err
	}
	defer w.stop()
	cli, err := m.cluster.Connect()
	if err != nil {
		return nil, err
	}
	defer cli.Close()
	if err := sleep.OrError(ctx, quietTime); err != nil {
		return nil, err
	}
	lease, err := grantOne(ctx, cli)
	if err != nil {
		return nil, err
	}
	struck := time.Now()
	heal, err := l.strike(ctx, leader)
	if err != nil {
		return nil, err
	}
	early, looked := lease.watchOver(ctx, cli)
	err = m.recovered(ctx, leader, l.mayLead, w)
	ended := time.Now()
	acks := w.stop()
	if err := errors.Join(err, heal()); err != nil {
		return nil, err
	}
	if err := w.kept(ctx, cli); err != nil {
		return nil, err
	}
	// The first of the quiet time goes by with the making of connections.
	quiet := longestGap(acks, struck.Add(-quietTime/2), struck)
	sample := Sample{
		Gap: millis(longestGap(acks, struck, ended)), GapQuiet: millis(quiet), Recorded: float64(len(acks)),
	}
	if looked > 0 { // else there was no leader for all of its time, and nothing is known
		sample[Early] = float64(early)
	}
	return sample, nil
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// recovered returns once clients have been writing for a while. Unless mayLead is set, another member must lead.
func (m *Member) recovered(ctx context.Context, lost *process.Daemon, mayLead bool, w *writers) error {
	ctx, cancel := context.WithTimeout(ctx, recoverBound)
	defer cancel()
	for {
		leads := mayLead || m.otherLeads(ctx, lost)
		now := time.Now()
		if err := sleep.OrError(ctx, afterTime); err != nil {
			return fmt.Errorf("%s: %w in %v", m.Name, errNotRecovered, recoverBound)
		}
		if leads && w.acknowledged(now) {
			return nil
		}
	}
}

func (m *Member) otherLeads(ctx context.Context, lost *process.Daemon) bool {
	for _, d := range m.cluster.Members {
		if d == lost {
			continue
		}
		if s, err := d.Status(ctx); err == nil && s.Leader != 0 && s.Leader == s.Header.MemberId {
			return true
		}
	}
	return false
}

// heldLease is a lease with a key, that nobody renews.
type heldLease struct {
	until time.Time // not before then may it be revoked
}

const (
	leaseSeconds = 4 // enough for an election; the shortest that is granted are two seconds
	leasedKey    = "/leased/while-the-leader-is-lost"
	lookTime     = 100 * time.Millisecond // that one look at the key may take
)

func grantOne(ctx context.Context, cli *clientv3.Client) (heldLease, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	asked := time.Now()
	g, err := cli.Grant(ctx, leaseSeconds)
	if err != nil {
		return heldLease{}, fmt.Errorf("grant a lease: %w", err)
	}
	if _, err := cli.Put(ctx, leasedKey, "v", clientv3.WithLease(g.ID)); err != nil {
		return heldLease{}, fmt.Errorf("attach a key: %w", err)
	}
	return heldLease{until: asked.Add(time.Duration(g.TTL) * time.Second)}, nil
}

// watchOver looks at the key until the lease may end. It returns 1 if it was gone before, and how many looks
// were answered.
func (h heldLease) watchOver(ctx context.Context, cli *clientv3.Client) (early, looked int) {
	for time.Now().Before(h.until) && ctx.Err() == nil {
		look, cancel := context.WithTimeout(ctx, lookTime)
		got, err := cli.Get(look, leasedKey, clientv3.WithCountOnly())
		cancel()
		if err == nil && time.Now().Before(h.until) {
			looked++
			if got.Count == 0 {
				return 1, looked
			}
		}
		sleep.For(ctx, lookTime/2) // the loop's condition looks at ctx
	}
	return 0, looked
}

// joinBound is how long a joining member may take.
const joinBound = 2 * time.Minute

// joinEmpty measures how long an empty learner takes to start and to have all that the cluster has. It is removed
// again.
func (m *Member) joinEmpty(ctx context.Context, last string) (Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, joinBound)
	defer cancel()
	cli, err := m.cluster.Connect()
	if err != nil {
		return nil, err
	}
	defer cli.Close()
	want, err := cli.Get(ctx, last)
	if err != nil {
		return nil, err
	}
	before, err := readAll(m.daemons())
	if err != nil {
		return nil, err
	}
	began := time.Now()
	d, err := m.cluster.Add(ctx, m.program.Path, true)
	if err != nil {
		return nil, err
	}
	if err := hasRevision(ctx, d, last, want); err != nil {
		return nil, err
	}
	wall := time.Since(began)
	after, err := readAll(m.daemons())
	if err != nil {
		return nil, err
	}
	own, err := readProcess(d.PID())
	if err != nil {
		return nil, err
	}
	if err := m.cluster.Remove(ctx, d); err != nil {
		return nil, err
	}
	if err := os.RemoveAll(filepath.Dir(d.Dir)); err != nil {
		return nil, fmt.Errorf("remove the joined member's data: %w", err)
	}
	return Sample{
		Wall: millis(wall), CPU: micros(after.cpu - before.cpu), Disk: float64(after.disk - before.disk),
		Peak: mebi(own.peak), Resident: mebi(own.resident),
	}, nil
}

// hasRevision waits until d itself has the last key, and is as far as the cluster was.
func hasRevision(ctx context.Context, d *process.Daemon, last string, want *clientv3.GetResponse) error {
	cli, err := d.Connect()
	if err != nil {
		return err
	}
	defer cli.Close()
	for {
		look, cancel := context.WithTimeout(ctx, time.Second)
		got, err := cli.Get(look, last, clientv3.WithSerializable())
		cancel()
		if err == nil && got.Header.Revision >= want.Header.Revision && got.Count == want.Count {
			return nil
		}
		if perr := sleep.OrError(ctx, 5*time.Millisecond); perr != nil {
			return fmt.Errorf("%s did not catch up in %v: %w\n%s", d.Name, joinBound, errors.Join(err, perr), d.Log())
		}
	}
}

// joinEntries is how many log entries the keys of a join come in: more than the reference keeps in memory beside
// a snapshot, so that an empty member needs the snapshot of the cluster.
const joinEntries = 20_000

// filledForJoin writes the keys in many entries, and lets the cluster become old enough for another member.
func filledForJoin(n, size int) func(context.Context, *Member) error {
	return func(ctx context.Context, m *Member) error {
		if err := fillIn(ctx, m, 0, n, size, max(1, n/joinEntries)); err != nil {
			return err
		}
		return sleep.OrError(ctx, settleTime)
	}
}

// W13: a cluster loses its leader, and gets a new member.
func recoveries(s Settings) Family {
	event := func(l loss, gates ...Gate) Cell {
		gates = append(gates, Gate{Metric: Early, Limit: 0, Absolute: true, Worst: true})
		return Cell{
			Name: fmt.Sprintf("%s of the leader, %d clients of all members", l.name, writerCount), Op: "loss",
			Event: true, Gates: gates, Run: l.trial,
		}
	}
	keys := s.Size(300_000)
	return Family{ID: "W13", Title: "recovery of three members", Asked: true, Groups: []Group{
		{Members: clusterMembers, Cells: []Cell{
			event(losses.crash, Gate{Metric: Gap, Limit: 300, Goal: 200, Absolute: true},
				Gate{Metric: Gap, Limit: 0.5, Goal: 0.1}),
			event(losses.stop, Gate{Metric: Gap, Limit: 100, Absolute: true}),
			event(losses.silence, Gate{Metric: Gap, Limit: 1, Goal: 1}),
			event(losses.stall, Gate{Metric: Gap, Limit: 2000, Absolute: true}), // two election timeouts
		}},
		{Members: clusterMembers, Fill: filledForJoin(keys, 256), Cells: []Cell{{
			Name: fmt.Sprintf("an empty member joins and catches up with %s keys x 256 B", thousands(keys)), Op: "join",
			Alone: true, Gates: []Gate{{Metric: Wall, Limit: 0.6, Goal: 0.25}},
			Run: func(ctx context.Context, m *Member) (Sample, error) { return m.joinEmpty(ctx, key(keys-1)) },
		}}},
	}}
}
