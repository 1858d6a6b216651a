//go:build integration || long

package operations

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/testkit"
)

var (
	recoverySeed  = flag.Uint64("recovery-seed", 1, "first seed of TestRevisionNamesOneState")
	recoverySeeds = flag.Uint64("recovery-seeds", 2, "number of seeds of TestRevisionNamesOneState")
)

// series is a sequence of clusters at the same addresses, each of which recovers from the remains of earlier ones.
type series struct {
	t       *testing.T
	rng     *rand.Rand
	all     []*process.Daemon
	flags   []string // of every start
	running []*process.Daemon
	client  *clientv3.Client
	seen    *sightings

	files    []string // snapshots, oldest first
	lastFile string   // of the previous restore
	copies   []directoryCopy
	names    int
}

// directoryCopy is the data of a member that has missed later writes.
type directoryCopy struct {
	member *process.Daemon
	path   string
}

func startSeries(t *testing.T, seed uint64) *series {
	all := newQuickCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, 3)).Members
	s := &series{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), all: all, flags: all[0].Extra,
		seen: &sightings{t: t, states: map[int64]string{}},
	}
	s.choose(1 + 2*s.rng.IntN(2))
	s.start()
	s.client = connect(t, "", all...)
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	reader, watcher := connect(t, "", all...), connect(t, "", all...)
	clients.Go(func() { s.seen.poll(t.Context(), reader) })
	clients.Go(func() { s.seen.watch(t.Context(), watcher) })
	return s
}

func (s *series) newName() string {
	s.names++
	return fmt.Sprint(s.names)
}

// choose selects the members of the next cluster.
func (s *series) choose(size int) {
	s.running = s.all[:size]
	listFirst(s.all, size, s.running...)
}

func (s *series) start(flags ...string) {
	for _, d := range s.running {
		d.Extra = slices.Concat(s.flags, flags)
	}
	spawnAll(s.t, s.running...)
	awaitVoters(s.t, "", s.running...)
}

// write changes some keys, and waits until the watcher has the result.
func (s *series) write() {
	for range 1 + s.rng.IntN(20) {
		key, value := fmt.Sprint("k", s.rng.IntN(8)), s.newName()
		eventually(s.t, func(ctx context.Context) error { return errOf(s.client.Put(ctx, key, value)) })
		eventually(s.t, func(ctx context.Context) error { return s.seen.read(ctx, s.client) })
	}
	eventually(s.t, func(context.Context) error { return s.seen.checkCache() })
	if s.t.Failed() {
		s.t.FailNow()
	}
}

// serveAndFail leaves a snapshot and a copy of a directory, both outdated, and kills the cluster.
func (s *series) serveAndFail() {
	s.write()
	s.files = append(s.files, saveSnapshot(s.t, s.client))
	s.write()
	d := s.running[s.rng.IntN(len(s.running))]
	if s.rng.IntN(2) == 0 {
		check(s.t, d.Stop())
	}
	d.Kill()
	s.copies = append(s.copies, directoryCopy{d, filepath.Join(s.t.TempDir(), "member")})
	s.copyTree(filepath.Join(d.Dir, "member"), s.copies[len(s.copies)-1].path)
	if len(s.running) == 1 {
		s.start()
	}
	s.write()
	for _, d := range s.running {
		d.Kill()
	}
}

func (s *series) copyTree(from, to string) {
	check(s.t, os.MkdirAll(filepath.Dir(to), 0o700))
	if out, err := exec.CommandContext(bounded(s.t), "cp", "-Rp", from, to).CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
}

// clearDisks moves all data aside as the runbook says, or takes new machines, which have no trace of it.
func (s *series) clearDisks() (machines string) {
	if s.rng.IntN(2) == 0 {
		loseDisks(s.t, s.all...)
		return "new machines"
	}
	for _, d := range s.all {
		member := filepath.Join(d.Dir, "member")
		if err := os.Rename(member, member+".old-"+s.newName()); !os.IsNotExist(err) {
			check(s.t, err)
		}
	}
	return "the same machines"
}

// prepareRestore returns the file of the previous restore, the newest one, or any.
func (s *series) prepareRestore(tool string, size int) string {
	choices := []int{max(slices.Index(s.files, s.lastFile), 0), len(s.files) - 1, s.rng.IntN(len(s.files))}
	i := choices[s.rng.IntN(len(choices))]
	s.t.Logf("%s of snapshot %d for %d members on %s", tool, i, size, s.clearDisks())
	s.choose(size)
	s.lastFile = s.files[i]
	return s.lastFile
}

func (s *series) restoreByCommand(size int) {
	file := s.prepareRestore("sluice restore", size)
	restoreAsAdvised(s.t, sluiceRestore(s.t), file, s.running, "--initial-cluster-token="+s.newName())
	s.start()
}

func (s *series) restoreAtStart(size int) {
	s.start(auto, "--initial-restore="+s.prepareRestore("--initial-restore", size))
}

func (s *series) force(i int) {
	from := s.copies[i]
	s.t.Logf("forced start of copy %d of %d on %s", i, len(s.copies), s.clearDisks())
	s.copyTree(from.path, filepath.Join(from.member.Dir, "member"))
	s.running = []*process.Daemon{from.member}
	s.start(forceFlag)
}

// sightings is what the clients have seen. It is safe for concurrent use.
type sightings struct {
	t *testing.T

	mu      sync.Mutex
	states  map[int64]string // all keys and values, by revision
	highest int64
	cached  int64 // the revision of the watcher's cache
}

func (s *sightings) record(who string, revision int64, keys map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := fmt.Sprint(keys)
	if earlier, ok := s.states[revision]; ok && earlier != state && !s.t.Failed() {
		s.t.Errorf("%s sees %s at revision %d, which had %s", who, state, revision, earlier)
	}
	s.states[revision], s.highest = state, max(s.highest, revision)
}

// list records and returns the current state.
func (s *sightings) list(ctx context.Context, c *clientv3.Client) (keys map[string]string, revision int64, _ error) {
	s.mu.Lock()
	before := s.highest
	s.mu.Unlock()
	r, err := c.Get(ctx, "k", clientv3.WithPrefix())
	if err != nil {
		return nil, 0, err
	}
	keys, revision = map[string]string{}, r.Header.Revision
	for _, kv := range r.Kvs {
		keys[string(kv.Key)] = string(kv.Value)
	}
	s.record("a reader", revision, keys)
	if (revision < before || revision >= 1e14) && !s.t.Failed() {
		s.t.Errorf("a reader sees revision %d after %d", revision, before)
	}
	return keys, revision, nil
}

func (s *sightings) read(ctx context.Context, c *clientv3.Client) error {
	_, _, err := s.list(ctx, c)
	return err
}

// poll reads all the time, so that it also sees a cluster's first state.
func (s *sightings) poll(ctx context.Context, c *clientv3.Client) {
	for sleep.For(ctx, patiently.Pause) {
		_ = s.read(ctx, c) // the cluster is often down
	}
}

// watch keeps a cache as Kubernetes does. The client resumes the watch, and only a compaction makes it list again.
func (s *sightings) watch(ctx context.Context, c *clientv3.Client) {
	for sleep.For(ctx, patiently.Pause) {
		cache, revision, err := s.list(ctx, c)
		if err != nil {
			continue
		}
		s.setCached(revision)
		for response := range c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(revision+1)) {
			for _, event := range response.Events {
				cache[string(event.Kv.Key)] = string(event.Kv.Value)
				s.record("the watcher", event.Kv.ModRevision, cache)
				s.setCached(event.Kv.ModRevision)
			}
			if err := response.Err(); err != nil && !errors.Is(err, rpctypes.ErrCompacted) && ctx.Err() == nil {
				s.t.Errorf("the watch has ended with %v", err)
			}
		}
	}
}

func (s *sightings) setCached(revision int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cached = revision
}

func (s *sightings) checkCache() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cached != s.highest && !s.t.Failed() {
		return fmt.Errorf("the watcher is at revision %d, and the store at %d", s.cached, s.highest)
	}
	return nil
}
