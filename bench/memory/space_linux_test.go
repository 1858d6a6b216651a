package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/internal/probe"
	"sluice/bench/process"
	"sluice/internal/testkit"
	"sluice/internal/testkit/wait"
	"sluice/runtime/longtest"
)

var (
	firstSpaceSeed = flag.Uint64("space-seed", 5, "first seed of the generated compactions")
	spaceSeeds     = flag.Uint64("space-seeds", 5, "number of generated compactions")
)

// spaceAllowance is the largest portion that the pacer permits beside a light load.
const spaceAllowance = 4 << 20

// compactionPace is the state of a member while it compacts.
type compactionPace string

const (
	paceIdle      compactionPace = "idle"
	pacePaced     compactionPace = "paced"
	paceNearQuota compactionPace = "near the quota"
	paceOverdue   compactionPace = "overdue"
	paceRestarted compactionPace = "restarted"
)

// spaceLoad is a generated store, and the way in which it is compacted.
type spaceLoad struct {
	seed       uint64
	pace       compactionPace
	limitMiB   int
	valueBytes []int   // each value has one of these sizes, varied by up to a quarter
	txnOps     int     // at most
	obsolete   float64 // the share of the keys that are changed again
	run        int     // how many adjacent keys are changed together
	deletes    bool    // they are deleted, not overwritten
}

func generateSpaceLoad(seed uint64) spaceLoad {
	random := rand.New(rand.NewPCG(seed, 0))
	paces := []compactionPace{paceIdle, pacePaced, paceNearQuota, paceOverdue, paceRestarted}
	l := spaceLoad{
		seed: seed, pace: paces[seed%5], limitMiB: 128 << (seed % 2), txnOps: []int{1, 10, 128}[random.IntN(3)],
		obsolete: []float64{0.03, 0.15, 0.15, 0.4, 0.8}[random.IntN(5)], run: []int{1, 1, 3, 50}[random.IntN(4)],
		deletes: random.IntN(3) == 0,
	}
	for range 1 + random.IntN(3) {
		l.valueBytes = append(l.valueBytes, []int{50, 400, 2000, 10_000, 30_000, 100_000}[random.IntN(6)])
	}
	if slices.Max(l.valueBytes) < 10_000 { // a store of small values would take too many requests
		l.txnOps = 128
	}
	return l
}

// fill writes the store, and leaves it without free pages that could hide growth.
func (l spaceLoad) fill(t *testing.T, d *process.Daemon) {
	const storeBytes, keysMax, txnBytes = 32 << 20, 80_000, 1 << 20
	client, random := testkit.Connect(t, d), rand.New(rand.NewPCG(l.seed, 1))
	var ops []clientv3.Op
	var pending, written, keys int
	commit := func() {
		_, err := client.Txn(wait.Context(t)).Then(ops...).Commit()
		testkit.Check(t, err)
		ops, pending = nil, 0
	}
	change := func(key int, remove bool) {
		op := clientv3.OpDelete(fmt.Sprint(key))
		if !remove {
			size := l.valueBytes[random.IntN(len(l.valueBytes))]
			size += random.IntN(size / 4)
			op = clientv3.OpPut(fmt.Sprint(key), strings.Repeat("v", size))
			pending, written = pending+size, written+size
		}
		if ops = append(ops, op); len(ops) == l.txnOps || pending > txnBytes {
			commit()
		}
	}
	for ; written < storeBytes && keys < keysMax; keys++ {
		change(keys, false)
	}
	commit()
	for first := 0; first < keys; first += l.run {
		for key, chosen := first, random.Float64() < l.obsolete; chosen && key < first+l.run; key++ {
			change(key, l.deletes)
		}
	}
	commit()
	_, err := client.Defragment(wait.Context(t), d.Client)
	testkit.Check(t, errors.Join(err, client.Close()))
}

// putUntilStopped keeps the log in use.
func putUntilStopped(t *testing.T, client *clientv3.Client) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for probe.Sleep(ctx, 20*time.Millisecond) == nil {
			// A file that grows as much as etcd's may reach the quota.
			if _, err := client.Put(ctx, "k", "v"); err != nil && ctx.Err() == nil && !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Error(err)
			}
		}
	})
	return func() { cancel(); writer.Wait() }
}

// compactBesideIdleLog pauses d until the compaction's own entry no longer counts as use of the log. A store that took
// so long to compact would be too expensive to generate.
func compactBesideIdleLog(ctx context.Context, d *process.Daemon, client *clientv3.Client, revision int64) error {
	const finished = "finished scheduled compaction"
	before := strings.Count(d.Log(), finished)
	_, err := client.Compact(ctx, revision)
	err = errors.Join(err, d.Signal(syscall.SIGSTOP), probe.Sleep(ctx, time.Second), d.Signal(syscall.SIGCONT))
	for err == nil && strings.Count(d.Log(), finished) == before {
		err = probe.Sleep(ctx, 10*time.Millisecond)
	}
	return err
}

// compact starts d and compacts up to revision. It returns the size of the file, and the peak of anonymous memory.
func (l spaceLoad) compact(t *testing.T, d *process.Daemon, revision int64) (fileBytes, memoryBytes int64) {
	testkit.Start(t, d)
	defer d.Kill()
	ctx, client := wait.Context(t), testkit.Connect(t, d)
	if l.pace != paceIdle && l.pace != paceRestarted {
		defer putUntilStopped(t, client)()
	}
	if l.pace == paceOverdue || l.pace == paceRestarted {
		_, err := client.Compact(ctx, revision-1)
		testkit.Check(t, err)
	}
	if l.pace == paceRestarted {
		d.Kill()
		testkit.Start(t, d)
		client = testkit.Connect(t, d)
	}
	usage, err := probe.Measure(ctx, d, func(ctx context.Context) error {
		if l.pace == paceIdle {
			return compactBesideIdleLog(ctx, d, client, revision)
		}
		_, err := client.Compact(ctx, revision, clientv3.WithCompactPhysical())
		return err
	})
	testkit.Check(t, err)
	_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Hash(ctx, &pb.HashRequest{}) // commits
	testkit.Check(t, err)
	status, err := client.Status(ctx, d.Client)
	testkit.Check(t, err)
	return status.DbSize, usage.Anonymous
}

// Both servers compact a copy of the same data directory.
func TestCompactionGrowsTheFileNoMoreThanEtcds(t *testing.T) {
	longtest.Only(t)
	etcd, sluice := process.NeedOracle(t).Etcd, process.NeedSluice(t)
	for i := range *spaceSeeds {
		l := generateSpaceLoad(*firstSpaceSeed + i)
		t.Run(fmt.Sprint("seed ", l.seed), func(t *testing.T) {
			common := []string{"--heartbeat-interval=20", "--election-timeout=100"}
			limited := append(slices.Clone(common), fmt.Sprintf("--memory-limit=%dMiB", l.limitMiB))
			d := testkit.Member(t, sluice, limited...)
			testkit.Start(t, d)
			l.fill(t, d)
			before, err := d.Status(wait.Context(t))
			copied := t.TempDir()
			testkit.Check(t, errors.Join(err, d.Stop(), os.CopyFS(copied, os.DirFS(d.Dir))))

			if l.pace == paceNearQuota {
				d.Extra = append(d.Extra, fmt.Sprint("--quota-backend-bytes=", before.DbSize*10/9))
			}
			got, memory := l.compact(t, d, before.Header.Revision)
			d.Program, d.Dir, d.Extra = etcd, copied, common
			want, _ := l.compact(t, d, before.Header.Revision)
			t.Logf("%d KiB grew by %d KiB, etcd's by %d KiB; %d MiB of memory; %+v",
				before.DbSize>>10, (got-before.DbSize)>>10, (want-before.DbSize)>>10, memory>>20, l)
			if got > want+spaceAllowance || memory > int64(l.limitMiB)<<20 {
				t.Errorf("the compaction took too much; replay it with -space-seed %d -space-seeds 1", l.seed)
			}
		})
	}
}
