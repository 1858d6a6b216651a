//go:build integration || long

package memory

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

var (
	memorySeed  = flag.Uint64("memory-seed", 1, "first seed of -memory-seeds")
	memorySeeds = flag.Uint64("memory-seeds", 0, "number of generated loads; 0 runs a few fixed ones")
)

// trial is a cluster under a load.
type trial struct {
	load
	t       *testing.T
	daemons []*process.Daemon // the first is in the load's state, and the last takes the writes
	pids    []atomic.Int64    // of the daemons, for the sampler
}

func startTrial(t *testing.T, l load) *trial {
	dir, err := os.MkdirTemp("/dev/shm", "sluice-memory-") // a log that is faster than apply is the hard case
	if err != nil {
		dir = t.TempDir()
	}
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	// The long election timeout keeps a busy machine from failing writes.
	flags := []string{fmt.Sprintf("--memory-limit=%dMiB", l.limitMiB), "--enable-pprof", "--election-timeout=4000"}
	if l.state == catchingUp && l.bySnapshot { // with the default, even the longest absence is served from the WAL
		flags = append(flags, "--snapshot-catchup-entries=4999")
	}
	cluster, err := process.NewCluster(slices.Repeat([]string{need.Sluice(t)}, l.members()), dir, false, flags...)
	check(t, err)
	t.Cleanup(cluster.Kill)
	check(t, cluster.Start(deadline(t)))
	var leader *process.Daemon
	wait.Until(t, func(ctx context.Context) (err error) {
		leader, err = cluster.Leader(ctx)
		return err
	})
	first := slices.Index(cluster.Members, leader)
	if l.state != throttledLeader && l.state != healthy {
		first++
	}
	r := &trial{load: l, t: t, daemons: slices.Concat(cluster.Members[first:], cluster.Members[:first])}
	r.pids = make([]atomic.Int64, len(r.daemons))
	for i, d := range r.daemons {
		r.pids[i].Store(int64(d.PID()))
	}
	return r
}

func (r *trial) run() {
	subject := r.daemons[0]
	before, err := uncachedHeap(deadline(r.t), subject)
	check(r.t, err)
	r.phase("write", r.write)
	r.phase("recover", r.recover)
	r.phase("read", func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return clients(ctx, subject, r.resumingWatchers, r.resume) })
		g.Go(func() error { return clients(ctx, subject, r.readers, r.read) })
		return g.Wait()
	})
	if r.largestList {
		r.phase("largest list", func(ctx context.Context) error { return clients(ctx, subject, 1, r.listLargest) })
	}
	if r.slowBurst.writes > 0 {
		r.phase("slow client", func(ctx context.Context) error {
			if err := r.slowBurst.run(ctx, subject); err != nil {
				r.t.Error(err) // the later phases do not depend on it
			}
			return nil
		})
	}
	if r.job == compaction && r.compactions > 0 {
		r.phase("earlier compactions", r.compactEarlier)
	}
	c := connect(r.t, subject)
	r.phase(string(r.job), func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return r.job.run(ctx, c) })
		if r.busy {
			g.Go(func() error { return r.commit(ctx, c, r.txns/4) })
		}
		return g.Wait()
	})
	r.phase("delete", func(ctx context.Context) error {
		if err := r.deleteAll(ctx, subject); err != nil {
			return err
		}
		_, err := c.Delete(ctx, "cached/", clientv3.WithPrefix())
		return errors.Join(err, compaction.run(ctx, c))
	})
	for _, d := range r.daemons {
		wait.Until(r.t, func(ctx context.Context) error {
			after, err := uncachedHeap(ctx, d)
			if err == nil && after > before+retainedBytesMax {
				err = fmt.Errorf("the heap of %s has grown from %d to %d MiB", d.Name, before>>20, after>>20)
				r.t.Log(err, "at", d.Client)
				return errors.Join(err, sleep.OrError(ctx, 500*time.Millisecond)) // collections are expensive
			}
			return err
		})
	}
}

// phase runs work, and fails the test if that fails or a member exceeds its limit meanwhile.
func (r *trial) phase(name string, work func(context.Context) error) {
	peaks, began := make([]int64, len(r.pids)), time.Now()
	ctx, cancel := context.WithTimeout(r.t.Context(), phaseMax)
	defer cancel()
	err := beside(ctx, work, func(ctx context.Context) error {
		for sleep.For(ctx, 5*time.Millisecond) {
			for i := range r.pids {
				if m, err := process.ReadMemory(int(r.pids[i].Load())); err == nil { // otherwise it is down
					peaks[i] = max(peaks[i], m.Anonymous>>20)
				}
			}
		}
		return nil
	})
	r.t.Logf("%s: %v MiB in %.1f s", name, peaks, time.Since(began).Seconds())
	if slices.Max(peaks) >= int64(r.limitMiB) {
		r.t.Errorf("%s: a member exceeded its limit", name)
	}
	if err != nil {
		r.t.Fatalf("%s: %v", name, err)
	}
}

// beside runs work, and the background functions until it ends.
func beside(ctx context.Context, work func(context.Context) error, background ...func(context.Context) error) error {
	var g errgroup.Group
	running, stop := context.WithCancel(ctx)
	for _, f := range background {
		g.Go(func() error {
			if err := f(running); !errors.Is(err, context.Canceled) {
				return err
			}
			return nil
		})
	}
	err := work(ctx)
	stop()
	return errors.Join(err, g.Wait())
}

func (r *trial) commit(ctx context.Context, c *clientv3.Client, txns int) error {
	return loop.Parallel(ctx, r.writers, txns, func(ctx context.Context, i int) error {
		_, err := c.Do(ctx, r.txn(i))
		return err
	})
}

// write stores the data under live watchers, with the first member in the load's state.
func (r *trial) write(ctx context.Context) error {
	watched, written := r.daemons[0], r.daemons[len(r.daemons)-1]
	if r.state == catchingUp || r.state == killedCatchingUp {
		watched.Kill()
		watched = written
	}
	c := connect(r.t, written)
	for i := range r.cacheTxns() {
		if _, err := c.Do(ctx, megabyteTxn("cached/", i)); err != nil {
			return err
		}
	}
	return beside(ctx, func(ctx context.Context) error { return r.commit(ctx, c, r.txns) },
		func(ctx context.Context) error { return clients(ctx, watched, r.liveWatchers, r.watchLive) }, r.throttle)
}

// compactEarlier compacts the data's history in steps, with the first member in the load's state.
func (r *trial) compactEarlier(ctx context.Context) error {
	d, c := r.daemons[0], connect(r.t, r.daemons[len(r.daemons)-1])
	misses := r.state == catchingUp || r.state == killedCatchingUp
	if misses {
		d.Kill()
		wait.Until(r.t, func(ctx context.Context) error { // it may have been the leader
			_, err := c.Get(ctx, "job")
			return err
		})
	}
	first := int64(1 + r.cacheTxns())
	err := beside(ctx, func(ctx context.Context) error {
		return compactInSteps(ctx, c, first, first+int64(r.txns), r.compactions, r.compactionGap)
	}, r.throttle)
	if err != nil || !misses {
		return err
	}
	if err := d.Spawn(); err != nil {
		return err
	}
	r.pids[0].Store(int64(d.PID()))
	return launch.AwaitRevision(ctx, d, first+int64(r.txns))
}

// throttle lets the first member run for a quarter of the time, as a CPU quota would.
func (r *trial) throttle(ctx context.Context) (err error) {
	if r.state != throttled && r.state != throttledLeader {
		return nil
	}
	for err == nil && sleep.For(ctx, 20*time.Millisecond) {
		err = r.daemons[0].Signal(syscall.SIGSTOP)
		time.Sleep(60 * time.Millisecond)
		err = errors.Join(err, r.daemons[0].Signal(syscall.SIGCONT))
	}
	return err
}

// recover returns once the first member has all the data. It is killed when its backlog is largest.
func (r *trial) recover(ctx context.Context) error {
	d, last := r.daemons[0], int64(1+r.cacheTxns()+r.txns)
	restarts := map[state][]int64{aloneKilled: {last}, catchingUp: {last}, killedCatchingUp: {last / 2, last}}
	for _, revision := range restarts[r.state] {
		d.Kill()
		if err := d.Spawn(); err != nil {
			return err
		}
		r.pids[0].Store(int64(d.PID()))
		wait.Until(r.t, func(ctx context.Context) error {
			series, err := d.Scrape(ctx)
			if at := int64(series["etcd_debugging_mvcc_current_revision"]); err == nil && at < revision {
				return fmt.Errorf("%s is at revision %d of %d", d.Name, at, revision)
			}
			return err
		})
	}
	return launch.AwaitRevision(ctx, d, last)
}

// retainedBytesMax allows for the rings and scratch buffers that grow to a fixed size. The WAL's alone can have 8 MiB.
const retainedBytesMax = 18 << 20

// uncachedHeap returns the live heap without the Raft log. The store is empty, so the value cache is too.
func uncachedHeap(ctx context.Context, d *process.Daemon) (int64, error) {
	for range 2 { // pools survive one collection
		page, err := d.Page(ctx, "/debug/pprof/heap?gc=1")
		if err != nil {
			return 0, err
		}
		_ = page.Close() // only the collection matters
	}
	series, err := d.Scrape(ctx)
	heap, found := series["go_memstats_heap_alloc_bytes"]
	if err == nil && !found {
		err = errors.New("the member does not report its heap")
	}
	return int64(heap - series[`sluice_memory_used_bytes{owner="raft-log"}`]), err
}
