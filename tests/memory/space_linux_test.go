//go:build long

package memory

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

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

var (
	firstSpaceSeed = flag.Uint64("space-seed", 6, "first seed of the generated compactions")
	spaceSeeds     = flag.Uint64("space-seeds", 6, "number of generated compactions")
)

// spaceAllowance is the largest portion that the pacer permits beside a light load.
const spaceAllowance = 4 << 20

// seriesAllowance applies to a series of compactions. It is the compactor's largest portion, up to which it uses the
// free pages that earlier compactions have left.
const seriesAllowance = 8 << 20

// compactionPace is the state of a member while it compacts.
type compactionPace string

const (
	paceIdle      compactionPace = "idle"
	pacePaced     compactionPace = "paced"
	paceNearQuota compactionPace = "near the quota"
	paceOverdue   compactionPace = "overdue"
	paceRestarted compactionPace = "restarted"
	// paceCatchingUp is a follower that was down during the earlier compactions.
	paceCatchingUp compactionPace = "catching up"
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
	hotKey     bool    // every transaction also overwrites one small key, whose old records free no pages

	earlier int           // compactions before the last, at even distances in the history
	gap     time.Duration // between two of them
}

func generateSpaceLoad(seed uint64) spaceLoad {
	random := rand.New(rand.NewPCG(seed, 0))
	paces := []compactionPace{paceIdle, pacePaced, paceNearQuota, paceOverdue, paceRestarted, paceCatchingUp}
	l := spaceLoad{
		seed: seed, pace: paces[seed%6], limitMiB: 128 << (seed / 6 % 2), txnOps: []int{1, 10, 128}[random.IntN(3)],
		obsolete: []float64{0.03, 0.15, 0.15, 0.4, 0.8}[random.IntN(5)], run: []int{1, 1, 3, 50}[random.IntN(4)],
		deletes: random.IntN(3) == 0,
	}
	for range 1 + random.IntN(3) {
		l.valueBytes = append(l.valueBytes, []int{50, 400, 2000, 10_000, 30_000, 100_000}[random.IntN(6)])
	}
	if slices.Max(l.valueBytes) < 10_000 { // a store of small values would take too many requests
		l.txnOps = 128
	}
	l.earlier, l.gap = pick(random, 0, 0, 5, 40, 200), pick(random, 0, 0, 5*time.Millisecond)
	if l.pace == paceCatchingUp {
		l.earlier = pick(random, 5, 40, 200)
	}
	l.hotKey = random.IntN(3) == 0
	if l.earlier > 0 && random.IntN(3) == 0 { // each compaction rewrites just under one portion of 1 MiB
		l.valueBytes, l.txnOps, l.obsolete, l.hotKey, l.earlier = []int{100_000}, 1, 0, true, 40
	}
	return l
}

// fill writes the store, and leaves it without free pages that could hide growth. It returns the revision after which
// the first key is changed again.
func (l spaceLoad) fill(t *testing.T, d *process.Daemon) (filled int64) {
	const storeBytes, keysMax, txnBytes = 32 << 20, 80_000, 1 << 20
	client, random := testkit.Connect(t, d), rand.New(rand.NewPCG(l.seed, 1))
	var ops []clientv3.Op
	var pending, written, keys int
	commit := func() int64 {
		if l.hotKey {
			ops = append(ops, clientv3.OpPut("hot", "v"))
		}
		response, err := client.Txn(wait.Context(t)).Then(ops...).Commit()
		testkit.Check(t, err)
		ops, pending = nil, 0
		return response.Header.Revision
	}
	change := func(key int, remove bool) {
		op := clientv3.OpDelete(fmt.Sprint(key))
		if !remove {
			size := l.valueBytes[random.IntN(len(l.valueBytes))]
			size += random.IntN(size / 4)
			op = clientv3.OpPut(fmt.Sprint(key), strings.Repeat("v", size))
			pending, written = pending+size, written+size
		}
		ops = append(ops, op)
		if len(ops) == min(l.txnOps, 127) || pending > txnBytes {
			commit()
		}
	}
	for ; written < storeBytes && keys < keysMax; keys++ {
		change(keys, false)
	}
	filled = commit()
	if l.hotKey {
		filled = 1
	}
	for first := 0; first < keys; first += l.run {
		for key, chosen := first, random.Float64() < l.obsolete; chosen && key < first+l.run; key++ {
			change(key, l.deletes)
		}
	}
	commit()
	_, err := client.Defragment(wait.Context(t), d.Client)
	testkit.Check(t, errors.Join(err, client.Close()))
	return filled
}

// putUntilStopped keeps the log in use.
func putUntilStopped(t *testing.T, client *clientv3.Client) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for sleep.For(ctx, 20*time.Millisecond) {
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
	finished := fmt.Sprintf(`"finished scheduled compaction","compact-revision":%d,`, revision)
	_, err := client.Compact(ctx, revision)
	err = errors.Join(err, d.Signal(syscall.SIGSTOP), sleep.OrError(ctx, time.Second), d.Signal(syscall.SIGCONT))
	for err == nil && !strings.Contains(d.Log(), finished) {
		err = sleep.OrError(ctx, 10*time.Millisecond)
	}
	return err
}

// compact starts the members and compacts the history from filled up to revision. It returns the size of the first
// member's file, and the peak of its anonymous memory.
func (l spaceLoad) compact(t *testing.T, c *process.Cluster, filled, revision int64) (fileBytes, memoryBytes int64) {
	defer c.Kill()
	ctx, d := wait.Context(t), c.Members[0]
	earlier := func(client *clientv3.Client) {
		testkit.Check(t, compactInSteps(ctx, client, filled, revision-1, l.earlier, l.gap))
	}
	if l.pace == paceCatchingUp {
		testkit.Check(t, errors.Join(c.Members[1].Spawn(), c.Members[2].Spawn()))
		testkit.Check(t, launch.AwaitRevision(ctx, c.Members[1], revision))
		earlier(testkit.Connect(t, c.Members[1]))
	}
	testkit.Start(t, d)
	client := testkit.Connect(t, d)
	if l.pace != paceIdle && l.pace != paceRestarted {
		defer putUntilStopped(t, client)()
	}
	if l.pace != paceCatchingUp {
		earlier(client)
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
	usage, err := launch.Measure(ctx, d, func(ctx context.Context) error {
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

// Both servers compact copies of the same data directories.
func TestCompactionGrowsTheFileAtMost8MiBMoreThanEtcds(t *testing.T) {
	etcd, sluice := need.Oracle(t).Etcd, need.Sluice(t)
	for i := range *spaceSeeds {
		l := generateSpaceLoad(*firstSpaceSeed + i)
		t.Run(fmt.Sprint("seed ", l.seed), func(t *testing.T) {
			programs, common := []string{sluice}, []string{"--heartbeat-interval=20", "--election-timeout=100"}
			if l.pace == paceCatchingUp {
				programs, common = []string{sluice, sluice, sluice}, nil
			}
			limited := append(slices.Clone(common), fmt.Sprintf("--memory-limit=%dMiB", l.limitMiB))
			cluster, err := process.NewCluster(programs, t.TempDir(), false, limited...)
			testkit.Check(t, err)
			defer cluster.Kill()
			testkit.Check(t, cluster.Start(wait.Context(t)))
			d := cluster.Members[0]
			filled := l.fill(t, d)
			before, err := d.Status(wait.Context(t))
			testkit.Check(t, err)
			var copies []string
			for i, m := range cluster.Members {
				copies = append(copies, t.TempDir())
				testkit.Check(t, errors.Join(m.Stop(), os.CopyFS(copies[i], os.DirFS(m.Dir))))
			}

			if l.pace == paceNearQuota {
				d.Extra = append(d.Extra, fmt.Sprint("--quota-backend-bytes=", before.DbSize*10/9))
			}
			got, memory := l.compact(t, cluster, filled, before.Header.Revision)
			for i, m := range cluster.Members {
				m.Program, m.Dir, m.Extra = etcd, copies[i], common
			}
			want, _ := l.compact(t, cluster, filled, before.Header.Revision)
			t.Logf("%d KiB grew by %d KiB, etcd's by %d KiB; %d MiB of memory; %+v",
				before.DbSize>>10, (got-before.DbSize)>>10, (want-before.DbSize)>>10, memory>>20, l)
			allowance := int64(spaceAllowance)
			if l.earlier > 0 {
				allowance = seriesAllowance
			}
			if got > want+allowance || memory > int64(l.limitMiB)<<20 {
				t.Errorf("the compaction took too much; replay it with -space-seed %d -space-seeds 1", l.seed)
			}
		})
	}
}
