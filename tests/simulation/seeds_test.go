package simulation

import (
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/tests/simulation/cluster"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/optional"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "run this seed instead of the fixed ones; with -for, the first seed")
	timesFlag = flag.Int("times", 1, "run each seed this often")
	forFlag   = flag.Duration("for", 0, "run new seeds for this long")
)

// coveringRun is how long new seeds must run until every mechanism has to have acted.
const coveringRun = 40 * time.Minute

func TestMain(m *testing.M) {
	optional.Tests("mutants", "TestSeedsFindKnownFaults")
	m.Run()
}

// TestSeeds runs worlds, and fails if one of them breaks a promise.
func TestSeeds(t *testing.T) {
	if seed := os.Getenv(seedVariable); seed != "" {
		simulate(t, seed, os.Getenv(dirVariable))
	}
	total := outcome{Counts: map[string]int{}}
	ran := 0
	search(t, os.Args[0], chosenSeeds(t), func(seed uint64, o outcome, dir string) bool {
		ran, total.Virtual = ran+1, total.Virtual+o.Virtual
		for name, n := range o.Counts {
			total.Counts[name] += n
		}
		if o.Broken != "" {
			t.Errorf("%s\n%s", describeOutcome(seed, o), keepLog(seed, dir))
		}
		return true
	})
	t.Logf("%d seeds ran for %.2f virtual hours. How often each mechanism and client has acted:\n%s",
		ran, total.Virtual.Hours(), mechanismReport(total.Counts))
	for _, name := range countedNames() {
		if total.Counts[name] == 0 && *forFlag >= coveringRun {
			t.Errorf("no world has had this: %s", name)
		}
	}
}

func chosenSeeds(t *testing.T) iter.Seq[uint64] {
	switch {
	case *forFlag > 0 && *seedFlag == 0:
		first := 1e6 + rand.Uint64N(1e12)
		t.Logf("the first seed is %d", first)
		return seedsFrom(first, *forFlag)
	case *forFlag > 0:
		return seedsFrom(*seedFlag, *forFlag)
	case *seedFlag != 0:
		return slices.Values(slices.Repeat([]uint64{*seedFlag}, *timesFlag))
	}
	fixed := []uint64{5, 48, 1, 2, 3, 4, 15, 392393292419, 6, 7, 8, 9, 10, 11, 12, 13, 14, 16, 17}
	return slices.Values(fixed[:longtest.PickOfThree(1, 8, len(fixed))])
}

// seedsFrom counts up from first until the time is over.
func seedsFrom(first uint64, limit time.Duration) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for seed, began := first, time.Now(); time.Since(began) < limit && yield(seed); seed++ {
		}
	}
}

// search runs seeds on all processors. It calls judge for one outcome at a time, until judge returns false.
func search(t *testing.T, program string, seeds iter.Seq[uint64], judge func(seed uint64, o outcome, dir string) bool) {
	var mu sync.Mutex // guards more, and the calls of judge
	more, parent := true, cluster.TempDir(t)
	var running errgroup.Group
	running.SetLimit(runtime.GOMAXPROCS(0))
	for seed := range seeds {
		running.Go(func() error {
			dir, err := os.MkdirTemp(parent, "")
			if err != nil {
				return err
			}
			o := runSeed(t, program, seed, dir)
			mu.Lock()
			defer mu.Unlock()
			more = more && judge(seed, o, dir)
			return os.RemoveAll(dir)
		})
		mu.Lock()
		done := !more
		mu.Unlock()
		if done {
			break
		}
	}
	if err := running.Wait(); err != nil {
		t.Error(err)
	}
}

// historyLinesMax is how much of the history a report shows. The log has all of it.
const historyLinesMax = 25

func describeOutcome(seed uint64, o outcome) string {
	history := o.History[max(len(o.History)-historyLinesMax, 0):]
	return fmt.Sprintf("seed %d breaks the promise that %s, %s\n\nThe world:\n%v\nThe end of its history:\n%s\n\n"+
		"Run it again with: go test ./tests/simulation -run TestSeeds -seed %d -times 10",
		seed, o.Broken, o.Failure, drawWorld(seed), strings.Join(history, "\n"), seed)
}

// keepLog saves the log of a seed, because a second run takes another course, and says where it is.
func keepLog(seed uint64, dir string) string {
	kept, err := os.CreateTemp("", fmt.Sprintf("sluice-seed-%d-*.log", seed))
	if err != nil {
		return err.Error()
	}
	defer func() { _ = kept.Close() }()
	text, err := os.ReadFile(filepath.Join(dir, logName))
	if err == nil {
		_, err = kept.Write(text)
	}
	if err != nil {
		return err.Error()
	}
	return "The log of all members is in " + kept.Name()
}
