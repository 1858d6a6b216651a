//go:build integration || long

package overhead

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/optional"
)

func TestMain(m *testing.M) {
	optional.Tests("check-perf", "TestEtcdctlCheck")
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, members int) (c *process.Cluster, leader *process.Daemon) {
	t.Helper()
	c, err := process.NewCluster(slices.Repeat([]string{need.Sluice(t)}, members), t.TempDir(), false)
	must(t, err)
	t.Cleanup(c.Kill)
	must(t, c.Start(t.Context()))
	leader, err = c.Leader(t.Context())
	must(t, err)
	return c, leader
}

// growth is by how much a member's metrics grew during some puts.
type growth struct {
	before, after map[string]float64
	seconds       float64
}

// of sums the series whose names, with their labels, start with prefix and contain part.
func (g growth) of(prefix, part string) (sum float64) {
	for name, value := range g.after {
		if strings.HasPrefix(name, prefix) && strings.Contains(name, part) {
			sum += value - g.before[name]
		}
	}
	return sum
}

// mallocs is the name under which a growth holds the result of allocations.
const mallocs = "mallocs"

// allocationsPerPing is what both ends of a ping between two members allocate.
const allocationsPerPing = 200

// allocationsPerLook is what the incident history allocates for each member, at a start and then about once a minute.
const allocationsPerLook = 4000

// allocations returns how many objects a member has allocated. A scrape has that too, but allocates as much as hundreds
// of puts.
func allocations(t *testing.T, d *process.Daemon) float64 {
	t.Helper()
	page, err := d.Page(t.Context(), "/debug/vars")
	must(t, err)
	var vars struct{ Memstats struct{ Mallocs float64 } }
	must(t, errors.Join(json.NewDecoder(page).Decode(&vars), page.Close()))
	return vars.Memstats.Mallocs
}

// putOneAtATime pauses after each put, so that the followers can finish it.
func putOneAtATime(t *testing.T, c *process.Cluster, leader *process.Daemon, puts int) []growth {
	t.Helper()
	client, err := leader.Connect()
	must(t, err)
	defer func() { must(t, client.Close()) }()
	members, began := make([]growth, len(c.Members)), time.Now()
	for i, d := range c.Members {
		members[i].before, err = d.Scrape(t.Context())
		must(t, err)
		members[i].before[mallocs] = allocations(t, d)
	}
	for n := range puts {
		_, err := client.Put(t.Context(), fmt.Sprint("key", n), "value")
		must(t, err)
		time.Sleep(5 * time.Millisecond)
	}
	for i, d := range c.Members {
		allocated := allocations(t, d)
		members[i].after, err = d.Scrape(t.Context())
		must(t, err)
		members[i].after[mallocs] = allocated
		members[i].seconds = time.Since(began).Seconds()
	}
	return members
}

// The bounds are summed over the members. A busy machine only merges work, or adds to the periodic part.
func TestWorkPerPutIsBounded(t *testing.T) {
	const puts = 300
	for _, size := range []int{1, 3} {
		c, leader := start(t, size)
		members, n := putOneAtATime(t, c, leader, puts), float64(size)
		for _, b := range []struct {
			what, prefix, part string
			perPut, perSecond  float64
		}{
			// The leader wakes for the proposal, its sync and each follower. A follower wakes for the entry, its sync
			// and the commit index.
			{"turns of replicate", "sluice_stage_service_seconds_count", `"replicate"`, 2 + 4*(n-1), 20 + 40*(n-1)},
			{"turns of persist", "sluice_stage_service_seconds_count", `"persist"`, n, 10 * n},
			{"turns of apply", "sluice_stage_service_seconds_count", `"apply"`, n, 2 * n},
			// Each follower gets the entry, acknowledges it and gets the commit index.
			{"batches for peers", "sluice_mailbox_enqueued_total", `"peer-`, 3 * (n - 1), 30 * (n - 1)},
			{"WAL syncs", "etcd_disk_wal_fsync_duration_seconds_count", "", n, 0},
			// There is one a second, and one after each pause. Stalls can make every other interval a pause.
			{"database commits", "etcd_disk_backend_commit_duration_seconds_count", "", 0, 5 * n},
			{"allocations", mallocs, "", 75 + 110*(n-1), 4000 * n},
		} {
			got := 0.0
			for _, m := range members {
				got += m.of(b.prefix, b.part)
				if b.prefix == mallocs { // a busy machine can make the leader look for a faster voter
					got -= allocationsPerPing * m.of("sluice_handover_pings_total", "")
					got -= allocationsPerLook * n * m.of("sluice_history_looks_total", "")
				}
			}
			// A put that meets a tick or a heartbeat can take an extra step, and the start-up may not have ended.
			most := 1.1*b.perPut*puts + b.perSecond*members[0].seconds + 10
			t.Logf("%d members: %.2f %s per put", size, got/puts, b.what)
			if got > most || got == 0 && b.perPut+b.perSecond > 0 {
				t.Errorf("%d members: %.0f %s in %.1f s, want 1 to %.0f", size, got, b.what, members[0].seconds, most)
			}
		}
		c.Kill()
	}
}
