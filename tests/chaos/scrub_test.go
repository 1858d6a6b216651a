//go:build integration || long

package chaos

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/traffic"
)

const comparedPass = `"kind":"compared"` // in the log line of a pass that agreed with a majority

// scrubbing reports whether all members of TestFaults are Sluice, and so can compare their data.
func scrubbing() bool { return !strings.Contains(*programsFlag, "etcd") }

// faultFlags makes the members scrub continuously and send snapshots often.
func faultFlags() []string {
	if !scrubbing() {
		return snapshots
	}
	return append(slices.Clone(snapshots), "--scrub-interval=1ms")
}

// audit fails the test if the member's current process has reported a mismatch or was fenced. No data is damaged here.
func audit(t *testing.T, d *process.Daemon) {
	t.Helper()
	for line := range strings.Lines(d.Log()) {
		if strings.Contains(line, "scrub found a mismatch") || strings.Contains(line, "fenced this member") {
			t.Fatalf("false alarm on %s: %s", d.Name, line)
		}
	}
}

// awaitPasses waits until every member's current process has completed a pass.
func awaitPasses(t *testing.T, c *process.Cluster) {
	t.Helper()
	for _, d := range c.Members {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			audit(t, d)
			if !scrubbing() || strings.Contains(d.Log(), comparedPass) {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s completes no scrub pass\n%s", d.Name, logs(c))
			}
		}
	}
}

// chore is maintenance that is repeated through random members.
type chore struct {
	name  string
	pause time.Duration
	run   func(context.Context, *clientv3.Client) error
}

// maintain compacts, defragments and saves snapshots, until the returned function is called.
func maintain(t *testing.T, c *process.Cluster, tr *traffic.Traffic, seed uint64) (stop func()) {
	var clients []*clientv3.Client
	for _, d := range c.Members {
		clients = append(clients, testkit.Connect(t, d))
	}
	stopping := make(chan struct{})
	var running sync.WaitGroup
	for i, job := range []chore{
		{"compactions", 100 * time.Millisecond, compactor(tr)},
		{"defragmentations", 400 * time.Millisecond, defragment},
		{"snapshots", 800 * time.Millisecond, saveSnapshot},
	} {
		running.Go(func() {
			done := job.repeat(t.Context(), clients, rand.New(rand.NewPCG(seed, uint64(2+i))), stopping)
			t.Logf("%d %s", done, job.name)
			if done == 0 && *roundsFlag >= len(faults) {
				t.Errorf("no %s succeeded", job.name)
			}
		})
	}
	stop = sync.OnceFunc(func() {
		close(stopping)
		running.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// repeat returns the number of successes. It finishes its last request, which could otherwise take effect later.
func (c chore) repeat(ctx context.Context, via []*clientv3.Client, rng *rand.Rand, stop <-chan struct{}) (done int) {
	for {
		select {
		case <-stop:
			return done
		case <-time.After(c.pause):
		}
		call, cancel := context.WithTimeout(ctx, 3*time.Second)
		if c.run(call, via[rng.IntN(len(via))]) == nil {
			done++
		}
		cancel()
	}
}

// compactor follows the slowest watch in small steps. It stays below the current revision, for which HashKV would
// respond from a cache that restarted members lack.
func compactor(tr *traffic.Traffic) func(context.Context, *clientv3.Client) error {
	var revision int64
	return func(ctx context.Context, c *clientv3.Client) error {
		room := tr.Watched() - 1 - revision
		if room < 1 {
			return errors.New("nothing to compact")
		}
		revision += max(room/16, 1)
		_, err := c.Compact(ctx, revision)
		return err
	}
}

func defragment(ctx context.Context, c *clientv3.Client) error {
	_, err := c.Defragment(ctx, c.Endpoints()[0])
	return err
}

func saveSnapshot(ctx context.Context, c *clientv3.Client) error {
	response, err := c.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Snapshot)
	return errors.Join(err, response.Snapshot.Close())
}
