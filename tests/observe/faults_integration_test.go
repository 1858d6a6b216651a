//go:build integration || long

package observe

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// Each injected fault must get its own verdict, and nine tenths of the extra time must be in the responsible part.
const (
	fault = 200 * time.Millisecond
	// quick is more than what a request takes that nothing is wrong with.
	quick = 20 * time.Millisecond
)

// right repeats a slow request until its verdict is right, because a busy machine has faults of its own.
func right(t *testing.T, try func() error) {
	t.Helper()
	deadline := time.Now().Add(4 * patience)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			t.Fatalf("no verdict was right; the last: %v", err)
		}
		t.Log(err)
	}
}

// prioritize lets the members run ahead of other programs. On a busy machine, they would otherwise rightly blame a lack
// of CPU time for as long as the load lasts. It needs root, which CI has.
func prioritize(p *process.Cluster) {
	if os.Geteuid() != 0 {
		return
	}
	for _, d := range p.Members {
		d.Under = append([]string{"nice", "-n", "-19"}, d.Under...)
	}
}

// check compares a verdict about a request that was slow by at least extra. where are the members that may be named.
func check(t *testing.T, v verdict, blame string, where []string, extra time.Duration, parts ...string) error {
	t.Helper()
	took, under := v.share(t, parts...)
	if v.Blame != blame || !slices.Contains(where, v.Where) {
		return fmt.Errorf("blamed %s of %q, want %s of %q: %+v", v.Blame, v.Where, blame, where, v)
	}
	if took < extra || under < (took-quick)*9/10 {
		return fmt.Errorf("%v of %v under %v: %+v", under, took, parts, v)
	}
	return nil
}

func names(list ...*process.Daemon) (names []string) {
	for _, d := range list {
		names = append(names, d.Name)
	}
	return names
}

// startFaulty starts a cluster that exports its slow requests, and keeps its leader through a stall of the machine.
func startFaulty(t *testing.T, links bool, flags []string, prepare func(*process.Cluster)) *cluster {
	t.Helper()
	r := newReceiver(t)
	c := start(t, links, append(r.flags(flags...), "--election-timeout=5000"), prepare)
	c.receiver = r
	return c
}

// One slow disk delays a put only if its member waits for it.
func TestSlowFsync(t *testing.T) {
	c := startFaulty(t, false, []string{"--trace-slow=150ms", "--raft-unsynced-bytes=0"}, func(p *process.Cluster) {
		if err := p.Members[0].DelaySyncs(t.Context(), fault); errors.Is(err, process.ErrCannotDelay) {
			need.SkipMissing(t, err)
		} else if err != nil {
			t.Fatal(err)
		}
		prioritize(p)
	})
	slow := c.Members[0]
	c.lead(slow)
	c.put(slow, "first", patience) // behind what a new leader syncs
	_, followers := c.roles()
	c.faulty(slow, "Put", expectation{
		blame: "fsync", where: names(slow), extra: fault, parts: []string{"fsync"},
		rises: on(fsyncs, slow),
		stays: slices.Concat(on(fsyncs, followers...), on(applies, c.Members...), on(quorums, slow), on(pauses, c.Members...)),
	}, func() { c.put(slow, "k", patience) })
}
