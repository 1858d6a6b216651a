package status

import (
	"fmt"
	"strings"
	"testing"

	"sluice/internal/condition"
	"sluice/server/report"
)

// viewOf returns healthy voters m1, m2 and so on, which have applied these indexes.
func viewOf(applied ...uint64) *report.Cluster {
	c := &report.Cluster{Leader: "1"}
	for i, index := range applied {
		c.Members = append(c.Members, report.Member{
			ID: fmt.Sprint(i + 1), Name: fmt.Sprint("m", i+1), Reach: report.Live,
			Health: &report.MemberHealth{State: "healthy"}, Figures: &report.Figures{Raft: report.Raft{Applied: index}},
		})
	}
	return c
}

func TestAMemberCanStopOnlyIfTheOtherVotersCarryTheCluster(t *testing.T) {
	link := func(from, to string) func(*report.Cluster) {
		return func(c *report.Cluster) {
			c.Findings = []condition.Condition{{Kind: condition.Link, Member: from, Peer: to, Text: "no link"}}
		}
	}
	down := func(i int, learner bool) func(*report.Cluster) {
		return func(c *report.Cluster) {
			m := &c.Members[i]
			m.Reach, m.Health.State, m.Learner = report.Silent, "unreachable", learner
		}
	}
	for title, c := range map[string]struct {
		edit func(*report.Cluster)
		want string
	}{
		"an alarm":          {func(c *report.Cluster) { c.Findings = []condition.Condition{{Kind: condition.Alarm}} }, ""},
		"it is down":        {down(0, false), ""},
		"a learner is down": {down(3, true), ""},
		"its own link":      {link("1", "2"), ""},
		"a voter is down":   {down(3, false), `m4 is "unreachable"`},
		"the others' link":  {link("2", "3"), "no link"},
		"a fence":           {func(c *report.Cluster) { c.Members[1].Health.State = "fenced" }, `m2 is "fenced"`},
		"a lag":             {func(c *report.Cluster) { c.Members[2].Figures.Raft.Applied = 8 }, "m3 is catching up"},
		"another stop": {
			func(c *report.Cluster) { c.Members[2].Figures.Features = &report.Features{Stopping: true} }, `m3 is "stopping"`,
		},
		"no leader":    {func(c *report.Cluster) { c.Leader = "" }, "no leader"},
		"two voters":   {func(c *report.Cluster) { c.Members = c.Members[:2] }, "fewer than three voters"},
		"another name": {func(c *report.Cluster) { c.Members = c.Members[1:] }, `no member "m1"; it has m2, m3 and m4`},
	} {
		check, view := stopCheck{member: "m1"}, viewOf(9, 9, 9, 9)
		c.edit(view)
		if first, err := check.next(view); first == "" && err == nil {
			t.Errorf("%s: one view was enough", title)
		}
		got, err := check.next(view)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", title, got, c.want)
		}
	}
}

func TestWritesDoNotKeepAMemberFromStopping(t *testing.T) {
	check := stopCheck{member: "m1"}
	_, _ = check.next(viewOf(100, 98, 99))
	if got, err := check.next(viewOf(200, 100, 197)); got != "" || err != nil {
		t.Errorf("got %q and %v", got, err)
	}
}
