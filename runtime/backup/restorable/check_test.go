package restorable

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/internal/condition"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/workers/worker"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func second(n int64) time.Time { return time.Unix(1e9+n, 0).UTC() }

func timeline(began, ended, first, last int64) saved.State {
	return saved.State{
		Timeline: format.HistoryName(7, second(began), 0), Began: second(began), Time: second(ended),
		FirstRevision: first, Revision: last,
	}
}

func file(taken, revision int64) saved.State {
	return saved.State{Path: fmt.Sprint("f", taken), Time: second(taken), Revision: revision}
}

func TestFindingNamesTheStateThatIsNotThisClusters(t *testing.T) {
	own, later, empty := timeline(0, 100, 1, 200), timeline(150, 160, 3e12, 3e12+5), timeline(150, 160, 1, 3)
	for name, row := range map[string]struct {
		states []saved.State
		other  string
	}{
		"nothing is saved yet":         {},
		"the archive is behind":        {states: []saved.State{own, file(50, 150), file(990, 250)}},
		"it has no base yet":           {states: []saved.State{timeline(0, 0, 0, 0), timeline(-50, -10, 1, 1)}},
		"a start without the volumes":  {[]saved.State{own, later}, later.Timeline},
		"an empty start":               {[]saved.State{own, empty}, empty.Timeline},
		"a second writer is beginning": {[]saved.State{own, timeline(150, 0, 0, 0)}, "has begun the timeline " + empty.Timeline},
		"another cluster's backup":     {[]saved.State{own, file(150, 3e12)}, "f150"},
		"a copy that writes right now": {[]saved.State{own, file(1000, 3e12)}, "f1000"},
		"a clock was ahead":            {[]saved.State{own, file(9000, 58)}, "f9000 is dated in the future"},
		"it started empty":             {[]saved.State{own, timeline(-50, -10, 1, 900)}, "revision 900"},
	} {
		got := judge(row.states, Cluster{Revision: 250, Timeline: own.Timeline}, second(1000))
		if got == "" != (row.other == "") || !strings.Contains(got, row.other) || strings.Contains(got, own.Timeline) {
			t.Errorf("%s: got %q, want %q", name, got, row.other)
		}
	}
}

// A life is any sequence of writes, backups, restores and forced starts, with clocks that are up to 3 s apart.
func TestLifeOfOneClusterIsNeverAFindingAndRestoresItsLastState(t *testing.T) {
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var states []saved.State
		now, revision, archives := int64(0), int64(1), rng.IntN(4) > 0
		clock := func() int64 { return now + rng.Int64N(4) }
		for range 1 + rng.IntN(5) {
			began, first := clock(), revision
			var cluster Cluster
			for range 1 + rng.IntN(4) {
				now += 4 + rng.Int64N(100)
				revision += rng.Int64N(2) * rng.Int64N(1000)
				if !archives || rng.IntN(2) == 0 {
					states = append(states, file(clock(), revision))
				}
			}
			if archives {
				states = append(states, timeline(began, clock(), first, revision))
				cluster.Timeline = states[len(states)-1].Timeline
			}
			cluster.Revision = revision + rng.Int64N(3)
			if got := judge(states, cluster, second(clock())); got != "" {
				t.Fatalf("seed %d: %s", seed, got)
			}
			if latest, err := saved.Latest(states); err != nil || latest.Revision != revision {
				t.Fatalf("seed %d: the latest is %v, want revision %d: %v", seed, latest, revision, err)
			}
			now += rng.Int64N(100)
			revision += 1e9
		}
	}
}

// checked is a running Check over a store that the test controls.
type checked struct {
	conditions condition.Set
	timeline   string

	mu        sync.Mutex
	states    []saved.State
	err       error
	took      time.Duration
	behind    time.Duration // how late the store lists an object
	accessErr error
	listings  int
}

func (c *checked) States(ctx context.Context) ([]saved.State, error) {
	c.mu.Lock()
	c.listings++
	states, took, err := slices.Clone(c.states), c.took, c.err
	states = append(states, saved.State{Timeline: c.timeline, Revision: 9, Index: indexAt(time.Now().Add(-c.behind))})
	c.mu.Unlock()
	select {
	case <-time.After(took):
	case <-ctx.Done():
	}
	return states, err
}

func (c *checked) CheckAccess(context.Context, string, string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.accessErr
}

// indexAt is the log of a cluster that archives one entry a second.
func indexAt(t time.Time) uint64 { return uint64(t.Unix()) }

func startCheck(t *testing.T) *checked {
	c, ready := &checked{timeline: format.HistoryName(7, time.Now(), 0)}, make(chan struct{})
	close(ready)
	check := &Check{
		Env: worker.Env{Conditions: &c.conditions}, Ready: ready, Archive: c, Latest: true,
		Founds: func() bool { return true },
		Cluster: func(context.Context) (Cluster, error) {
			return Cluster{Revision: 9, Timeline: c.timeline, Archived: indexAt(time.Now())}, nil
		},
	}
	go func() { _ = check.Run(t.Context()) }() // it ends with the test
	return c
}

// after changes the store, lets d pass, and returns the finding and the number of listings meanwhile.
func (c *checked) after(d time.Duration, change func()) (finding string, listings int) {
	c.mu.Lock()
	change()
	c.listings = 0
	c.mu.Unlock()
	wait.Advance(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, found := range c.conditions.List() {
		finding += found.Text
	}
	return finding, c.listings
}

func TestCheckBacksOffAndFindsASecondWriterWithinAMinute(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCheck(t)
		if finding, listings := c.after(time.Hour, func() {}); finding != "" || listings < 60 || listings > 66 {
			t.Errorf("a healthy hour has %d listings and %q", listings, finding)
		}
		if finding, _ := c.after(pauseMax+pauseMin, func() { c.states = []saved.State{file(0, 3e12)} }); finding == "" {
			t.Error("the second writer is not reported")
		}
		if finding, _ := c.after(outageMax/2, func() { c.err = errors.New("refused") }); !strings.Contains(finding, "f0") {
			t.Errorf("an outage changes the finding to %q", finding)
		}
		if finding, _ := c.after(pauseMax, func() { c.states, c.err = nil, nil }); finding != "" {
			t.Errorf("%q outlasts its cause", finding)
		}
		if _, listings := c.after(time.Hour, func() { c.took = 30 * time.Second }); listings > 6 {
			t.Errorf("a slow store is listed %d times in an hour", listings)
		}
	})
}

func TestOnlyALongOutageOfTheStoreIsAFinding(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCheck(t)
		for range 3 {
			if finding, _ := c.after(outageMax, func() { c.err = errors.New("refused") }); finding != "" {
				t.Errorf("a short outage gives %q", finding)
			}
			c.after(pauseMax, func() { c.err = nil })
		}
		finding, _ := c.after(outageMax+3*pauseMax, func() { c.err = errors.New("refused") })
		if !strings.Contains(finding, "cannot list its saved states: refused") {
			t.Errorf("a long outage gives %q", finding)
		}
	})
}

func TestListingThatHangsIsAFindingUntilItEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCheck(t)
		if finding, _ := c.after(listingMax/2, func() { c.took = time.Hour }); finding != "" {
			t.Errorf("a slow listing gives %q", finding)
		}
		if finding, listings := c.after(listingMax, func() {}); !strings.Contains(finding, "no response") || listings > 0 {
			t.Errorf("%d more listings give %q", listings, finding)
		}
		if finding, _ := c.after(time.Hour, func() { c.took = 0 }); finding != "" {
			t.Errorf("%q outlasts its cause", finding)
		}
	})
}

func TestSlowListingDoesNotDelayTheConfirmationOfARival(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const took = 2 * time.Second
		c := startCheck(t)
		c.after(pauseMin/2, func() {})
		finding, _ := c.after(2*(pauseMin+took), func() { c.states, c.took = []saved.State{file(0, 3e12)}, took })
		if finding == "" {
			t.Error("the rival is not reported")
		}
	})
}

func TestOneOddListingIsNoFinding(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCheck(t)
		c.after(pauseMin/2, func() {})
		if finding, listings := c.after(pauseMin, func() { c.states = []saved.State{file(0, 3e12)} }); finding != "" || listings != 1 {
			t.Errorf("%d listings give %q", listings, finding)
		}
	})
}

func TestListingMayLackOnlyTheLastMinutesUploads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCheck(t)
		for range 600 {
			if finding, _ := c.after(time.Second, func() { c.behind = listingDelayMax }); finding != "" {
				t.Fatalf("a store that lists late gives %q", finding)
			}
		}
		finding, _ := c.after(pauseMax+listingDelayMax, func() { c.behind = time.Hour })
		if !strings.Contains(finding, "does not see what the cluster archived") {
			t.Errorf("an outdated store gives %q", finding)
		}
		if finding, _ := c.after(pauseMax, func() { c.behind = 0 }); finding != "" {
			t.Errorf("%q outlasts its cause", finding)
		}
	})
}

func TestDeniedDownloadIsAFindingSoonerThanAFailedOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCheck(t)
		if finding, _ := c.after(outageMax, func() { c.accessErr = errors.New("timeout") }); finding != "" {
			t.Errorf("a short outage gives %q", finding)
		}
		if finding, _ := c.after(3*pauseMax, func() {}); !strings.Contains(finding, "cannot read the archive: timeout") {
			t.Errorf("a long outage gives %q", finding)
		}
		c.after(pauseMax, func() { c.accessErr = nil })
		finding, _ := c.after(pauseMax+pauseMin, func() { c.accessErr = fs.ErrPermission })
		if !strings.Contains(finding, GrantRead) {
			t.Errorf("a denial gives %q", finding)
		}
	})
}
