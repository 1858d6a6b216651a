package loads

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func (t *Tracker) call(from Source, sent int) {
	if times := t.Sample(sent, 0); times > 0 {
		t.Add(from, Load{Requests: 1, Reads: 1, Sent: float64(sent)}, times)
	}
}

func within(got, want, share float64) bool { return math.Abs(got-want) <= share*want }

func TestLightLoadIsCountedExactlyAndForgotten(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tracker := NewTracker()
		for range 2 {
			for range 50 {
				tracker.call(Source{calls.Client{Host: "10.0.0.1", User: "app"}, []byte("/a/b/c/d")}, 100)
				tracker.call(Source{Client: calls.Client{Host: "10.0.0.1"}}, 0)
			}
			wait.Advance(slotSpan)
			tracker.rotate()
		}
		r := tracker.Report(10*time.Second, 0)
		app := Load{Requests: 10, Reads: 10, Sent: 1000}
		for _, c := range []struct {
			got  Table
			want Row
		}{
			{r.Users, Row{Name: "app", Load: app}},
			{r.Prefixes, Row{Name: "/a/b/", Load: app}},
			{r.Hosts, Row{Name: "10.0.0.1", Load: Load{Requests: 20, Reads: 20, Sent: 1000}}},
		} {
			if !slices.Equal(c.got.Rows, []Row{c.want}) {
				t.Errorf("got %+v, want %+v", c.got, c.want)
			}
		}
		if got := tracker.Clients(10); len(got) != 2 || got[0].User != "app" || got[0].Requests != 100 {
			t.Errorf("clients with users: %+v", got)
		}
		for range slotsMax {
			wait.Advance(slotSpan)
			tracker.rotate()
		}
		if got := tracker.Clients(10); got != nil {
			t.Errorf("after a minute: %+v", got)
		}
	})
}

// Three members each serve 100,000 calls a second from 100,000 clients, all on their own prefixes.
func TestHeaviestAreFoundAmongManyInBoundedMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const each = 500_000
		shares, random := []float64{0.05, 0.03, 0.02}, rand.New(rand.NewPCG(1, 2))
		sources := make([]Source, 100_000)
		for i := range sources {
			sources[i] = Source{calls.Client{Host: fmt.Sprint("host", i), User: fmt.Sprint("user", i)}, fmt.Appendf(nil, "/p%d/k", i)}
		}
		trackers := []*Tracker{NewTracker(), NewTracker(), NewTracker()}
		counts := make([]float64, len(sources))
		for _, tracker := range trackers {
			for range each {
				i, x := random.IntN(len(sources)), random.Float64()
				for heavy, share := range shares {
					if x >= 0 && x < share {
						i = heavy
					}
					x -= share
				}
				counts[i]++
				tracker.call(sources[i], 10)
			}
			if n := len(tracker.current[byPrefix].rows); n > countedRowsMax {
				t.Errorf("a table has %d rows", n)
			}
		}
		wait.Advance(slotSpan)
		r := Merge(trackers[0].Report(time.Minute, 0), trackers[1].Report(time.Minute, 0), trackers[2].Report(time.Minute, 0))
		for format, table := range map[string]Table{"user%d": r.Users, "host%d": r.Hosts, "/p%d/": r.Prefixes} {
			for i, row := range table.Rows[:len(shares)] {
				if row.Name != fmt.Sprintf(format, i) || !row.Estimated || !within(row.Reads*r.Seconds, counts[i], 0.15) {
					t.Errorf("row %d is %+v, after %.0f calls in %.0f s", i, row, counts[i], r.Seconds)
				}
			}
			if total := table.Total().Reads * r.Seconds; !within(total, 3*each, 0.03) {
				t.Errorf("the total is %.0f calls", total)
			}
		}
	})
}

func TestLargeAndExpensiveCallsAreNeverSampled(t *testing.T) {
	tracker := NewTracker()
	tracker.level.Store(6)
	for range 100 {
		if large, costly := tracker.Sample(1<<20, 0), tracker.Sample(0, 5*time.Millisecond); large != 1 || costly != 1 {
			t.Fatalf("they stand for %v and %v calls", large, costly)
		}
	}
}

func TestKnownClientAllocatesNothing(t *testing.T) {
	tracker, from := NewTracker(), Source{calls.Client{Host: "10.0.0.1", User: "app"}, []byte("/a/b")}
	if n := testing.AllocsPerRun(100, func() { tracker.call(from, 10) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestRowThatAMemberMayHaveLeftOutIsAnEstimate(t *testing.T) {
	row := func(name string) Row { return Row{Name: name, Load: Load{Requests: 1}} }
	r := Merge(Report{Hosts: Table{Rows: []Row{row("a"), row("b")}}},
		Report{Hosts: Table{Rows: []Row{row("a")}, Others: Load{Requests: 1}}})
	if rows := r.Hosts.Rows; rows[0].Estimated || !rows[1].Estimated {
		t.Errorf("got %+v", rows)
	}
}

func TestNamesStayText(t *testing.T) {
	for key, want := range map[string]string{
		"/日本/x": "/日本/", "\x1b[2J/x": `"\x1b[2J/"`, "\xff/x": `"\xff/"`, "(others)": `"(others)"`, "": `""`,
		" a": `" a"`, "a:b": "a:", strings.Repeat("k", 1000): strings.Repeat("k", 64),
	} {
		tracker := NewTracker()
		tracker.call(Source{Client: calls.Client{Host: "h"}, Key: []byte(key)}, 0)
		if got := tracker.Report(time.Minute, 0).Prefixes.Rows[0].Name; got != want {
			t.Errorf("%q is listed as %s, want %s", key, got, want)
		}
	}
}

func TestLeaseCountsOnceForItsLatestClient(t *testing.T) {
	for _, n := range []int64{10, 20 * leasesMax} {
		bubble.Test(t, func(t *testing.T) {
			var granting, renewing Leases
			for id := range n {
				granting.Hold(id, calls.Client{Host: "h", User: "granter"})
			}
			wait.Advance(time.Second)
			for id := range n / 2 {
				renewing.Hold(id, calls.Client{Host: "h", User: "renewer"})
			}
			lookup := func(id int64) (string, bool) { return "/locks/a", id < n-n/10 }
			r := Merge(Report{Leases: granting.List(lookup)}, Report{Leases: renewing.List(lookup)})
			users := r.Users.Rows
			if len(granting.holders) > leasesMax || len(users) != 2 || users[0].Name != "renewer" ||
				!within(users[0].Leases, 0.5*float64(n), 0.1) || !within(users[1].Leases, 0.4*float64(n), 0.1) ||
				users[0].Estimated != (n > leasesMax) || r.Prefixes.Rows[0].Leases != r.Hosts.Rows[0].Leases {
				t.Errorf("of %d leases: %+v", n, r)
			}
			wait.Advance(time.Minute)
			for range 10 {
				granting.prune(func(int64) bool { return false })
			}
			if len(granting.holders) > 0 || granting.level > 0 {
				t.Errorf("%d ended leases are kept, at level %d", len(granting.holders), granting.level)
			}
		})
	}
}
