package deterministic

import (
	"flag"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"testing"
	"testing/cryptotest"

	shipped "sluice/runtime/member"
	"sluice/tests/testkit/longtest"
	"sluice/tracing/metrics"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "first seed")
	seeds        = flag.Uint64("seeds", longtest.PickOfThree[uint64](12, 200, 600), "number of seeds")
	failuresMax  = flag.Int("failures", 1, "stop after this many failed seeds")
	printTrace   = flag.Bool("print-trace", false, "print every message, sync and fault")
	outcomesOnly = flag.Bool("outcomes-only", false, "skip the checks of write ordering, which fail before harm is done")
)

// runner runs seeds one after the other: raft's random source is global to the process.
type runner struct {
	t       *testing.T
	metrics *metrics.Metrics
	counts  counts
}

func newRunner(t *testing.T) *runner {
	percent := debug.SetGCPercent(1000) // the live heap is tiny
	// Finalizers keep part of each run for one more collection, so without a limit the heap would grow at every one.
	limit := debug.SetMemoryLimit(512 << 20)
	t.Cleanup(func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	})
	return &runner{t: t, metrics: metrics.New(false)}
}

func (r *runner) run(seed uint64) (traceHash uint64, err error) {
	return r.runWith(seed, func(s *simulation) error {
		s.base.PeerBytes, s.base.ApplyBytes = backlogBytes(seed), 4*backlogBytes(seed)
		s.distant = seed%3 == 0
		s.requireReadableLogs()
		return s.run()
	})
}

// backlogBytes returns the limit from which members drop appends. With 16, one unapplied entry is too many.
func backlogBytes(seed uint64) int64 { return []int64{0, 16, 0, 512}[seed%4] }

func (r *runner) runWith(seed uint64, scenario func(*simulation) error) (traceHash uint64, err error) {
	dir, err := os.MkdirTemp("/dev/shm", "sluice-simulation-") // syncs are free there
	if err != nil {
		dir = r.t.TempDir()
	}
	defer func() {
		if err := os.RemoveAll(dir); err != nil {
			r.t.Error(err)
		}
	}()
	cryptotest.SetGlobalRandom(r.t, seed)
	s := &simulation{ctx: r.t.Context(), dir: dir, counts: &r.counts, base: shipped.Config{Metrics: r.metrics}}
	s.scheduler = &scheduler{rng: rand.New(rand.NewPCG(seed, 0))}
	if *printTrace {
		s.out = os.Stdout
	}
	err = scenario(s)
	if err != nil && !regexp.MustCompile(*violation).MatchString(err.Error()) {
		return s.hash, nil
	}
	return s.hash, err
}

func TestClusterStaysSafeAndRecovers(t *testing.T) {
	r, failures := newRunner(t), 0
	for seed := *firstSeed; seed < *firstSeed+*seeds && failures < *failuresMax; seed++ {
		if _, err := r.run(seed); err != nil {
			failures++
			t.Errorf("seed %d: %v\nreplay: go test ./tests/deterministic -run StaysSafe -seed %d -seeds 1 -print-trace",
				seed, err, seed)
		}
	}
	c := r.counts
	dropped := int(metrics.Value(r.metrics.Own.AppendsDropped))
	reread := int(metrics.Value(r.metrics.Own.RaftRereadBytes))
	t.Logf("%+v, dropped appends: %d, bytes read back: %d", c, dropped, reread)
	rarest := min(dropped, reread, c.elections, c.crashes, c.changes, c.snapshots, c.replies, c.reads, c.repairs,
		c.retries, c.repeats, c.strictChanges, c.denials, c.events, c.notifications, c.resumptions, c.compacted, c.renewals, c.expiries,
		c.backups, c.repliesAhead, c.crashesAhead, c.followerCommits, c.earlyIndexes)
	if !t.Failed() && *seeds >= 100 && rarest == 0 {
		t.Error("some kind of event never happened")
	}
}

func TestSeedReplaysTheSameTrace(t *testing.T) {
	r, seen := newRunner(t), map[uint64]bool{}
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/20, 1); seed++ {
		first, _ := r.run(seed) // the other test reports violations
		second, _ := r.run(seed)
		if first != second {
			t.Errorf("seed %d: trace hashes %x and %x", seed, first, second)
		}
		if seen[first] {
			t.Errorf("seed %d has the trace hash of an earlier seed", seed)
		}
		seen[first] = true
	}
}
