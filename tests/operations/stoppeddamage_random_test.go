//go:build integration || long

package operations

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

var (
	sumSeed   = flag.Uint64("sum-seed", 1, "seed of the histories that must raise no false alarm, 0 for a new one")
	sumRounds = flag.Int("sum-rounds", longtest.Pick(14, 42), "restarts in each of those histories")
)

// sumHistory is a sole member that goes through random writes and maintenance, under several programs.
type sumHistory struct {
	t        *testing.T
	rng      *rand.Rand
	d        *process.Daemon
	client   *clientv3.Client
	restores [][]string // commands
}

// sumEndings are the ways in which a member's process ends, and what happens before the next one starts.
var sumEndings = []struct {
	name string
	run  func(*sumHistory)
}{
	{"stop", func(h *sumHistory) { check(h.t, h.d.Stop()) }},
	{"kill", func(h *sumHistory) { h.d.Kill() }},
	{"kill in a compaction", func(h *sumHistory) {
		h.compact()
		time.Sleep(time.Duration(h.rng.IntN(300)) * time.Millisecond)
		h.d.Kill()
	}},
	{"kill in a defragmentation", func(h *sumHistory) {
		ctx, cancel := context.WithTimeout(h.t.Context(), time.Duration(h.rng.IntN(30))*time.Millisecond)
		defer cancel()
		_, _ = h.client.Defragment(ctx, h.d.Client) // it may or may not finish
		h.d.Kill()
	}},
	{"defragment during writes", func(h *sumHistory) {
		done := make(chan error, 1)
		go func() { done <- errOf(h.client.Defragment(bounded(h.t), h.d.Client)) }()
		h.write()
		check(h.t, <-done)
		h.d.Kill()
	}},
	{"copy the directory", func(h *sumHistory) {
		check(h.t, h.d.Stop())
		dir := filepath.Join(h.t.TempDir(), "copy")
		check(h.t, os.CopyFS(filepath.Join(dir, "member"), os.DirFS(filepath.Join(h.d.Dir, "member"))))
		h.d.Dir = dir
	}},
	{"restore a snapshot", (*sumHistory).restore},
}

func (h *sumHistory) key() string { return fmt.Sprint("k", h.rng.IntN(40)) }

func (h *sumHistory) write() {
	ctx := bounded(h.t)
	lease, err := h.client.Grant(ctx, 600)
	check(h.t, err)
	for range 20 + h.rng.IntN(40) {
		key, value := h.key(), strings.Repeat("v", h.rng.IntN(1<<h.rng.IntN(15)))
		op := []clientv3.Op{
			clientv3.OpPut(key, value), clientv3.OpPut(key, value), clientv3.OpPut(key, value, clientv3.WithLease(lease.ID)),
			clientv3.OpDelete(key), clientv3.OpDelete(key, clientv3.WithPrefix()),
			clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version(key), ">", 0)},
				[]clientv3.Op{clientv3.OpPut(key, "", clientv3.WithIgnoreValue()), clientv3.OpDelete(key + "/")},
				[]clientv3.Op{clientv3.OpPut(key, value), clientv3.OpPut(key+"/", value)}),
		}[h.rng.IntN(6)]
		check(h.t, errOf(h.client.Do(ctx, op)))
		if h.rng.IntN(25) == 0 {
			h.compact()
		}
	}
	if h.rng.IntN(2) == 0 {
		check(h.t, errOf(h.client.Revoke(ctx, lease.ID)))
	}
}

func (h *sumHistory) compact() {
	got, err := h.client.Get(bounded(h.t), "k")
	check(h.t, err)
	_, err = h.client.Compact(bounded(h.t), max(got.Header.Revision-h.rng.Int64N(5), 1))
	if !errors.Is(err, rpctypes.ErrCompacted) {
		check(h.t, err)
	}
}

func (h *sumHistory) restore() {
	stream, err := h.client.Snapshot(bounded(h.t))
	check(h.t, err)
	data, err := io.ReadAll(stream)
	check(h.t, errors.Join(err, stream.Close()))
	backup := filepath.Join(h.t.TempDir(), "backup.db")
	check(h.t, os.WriteFile(backup, data, 0o600))
	h.d.Kill()
	h.d.Dir = filepath.Join(h.t.TempDir(), "restored")
	tool := h.restores[h.rng.IntN(len(h.restores))]
	out, err := restoreCommand(h.t, tool, backup, h.d, "--bump-revision=1000", "--mark-compacted").CombinedOutput()
	if err != nil {
		h.t.Fatalf("%v: %v\n%s", tool, err, out)
	}
}

// runSumHistory lets the programs take turns at random. The first one is this release.
func runSumHistory(t *testing.T, programs []string, restores ...[]string) {
	seed := *sumSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)
	// Small, slow steps let a kill interrupt a compaction between two commits.
	flags := []string{
		"--compaction-batch-limit=5", "--compaction-sleep-interval=20ms", "--backend-batch-interval=5ms",
		"--heartbeat-interval=10", "--election-timeout=100",
	}
	h := &sumHistory{t: t, rng: rand.New(rand.NewPCG(seed, 0)), d: testkit.Member(t, programs[0]), restores: restores}
	for round := range *sumRounds {
		h.d.Program, h.d.Extra = programs[h.rng.IntN(len(programs))], flags
		if h.rng.IntN(6) == 0 {
			h.d.Extra = append([]string{"--force-new-cluster"}, flags...)
		}
		ending := sumEndings[(round+h.rng.IntN(2))%len(sumEndings)]
		t.Logf("round %d: %s %s, then %s", round, h.d.Program, h.d.Extra[0], ending.name)
		testkit.Start(t, h.d)
		wantNoSumMismatch(t, h.d)
		h.client = connect(t, "", h.d)
		h.write()
		ending.run(h)
		check(t, h.client.Close())
	}

	// The history must not have turned the check off.
	h.d.Program, h.d.Extra = programs[0], flags
	testkit.Start(t, h.d)
	wantNoSumMismatch(t, h.d)
	check(t, errOf(connect(t, "", h.d).Put(bounded(t), "account", soundAmount)))
	check(t, h.d.Stop())
	if out, err := doctorOf(t, h.d); err != nil {
		t.Fatalf("the doctor ended with %v:\n%s", err, out)
	}
	replaceInFile(t, databaseOf(h.d), soundAmount, damagedAmount)
	check(t, h.d.Spawn())
	awaitFencedProbe(t, h.d)
	if !strings.Contains(testkit.WholeLog(t, h.d), sumMismatch) {
		t.Error("the damage at the end of the history was not found")
	}
}

func TestRandomHistoriesMatchTheirStoredSum(t *testing.T) {
	t.Parallel()
	runSumHistory(t, []string{testkit.Sluice(t)}, sluiceRestore(t))
}

func TestWritesByEtcdAndTheLastReleaseAreNoDamage(t *testing.T) {
	t.Parallel()
	program, etcd, release := testkit.Sluice(t), need.Oracle(t), need.LatestRelease(t)
	runSumHistory(t, []string{program, program, etcd.Etcd, release, need.Release(t, "0.10.0")},
		sluiceRestore(t), []string{release, "restore"}, []string{etcd.Etcdutl, "snapshot", "restore"})
}
