package incidents

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/server/report"
	"sluice/tests/testkit/wait"
)

// blamed lists the incidents' members and causes.
func blamed(t *Timeline) string {
	var list []string
	for _, in := range t.Incidents {
		list = append(list, fmt.Sprint(in.Cause, in.Members))
	}
	return strings.Join(list, " ")
}

func TestMemberThatWasFrozenOrCutOffIsNoWitnessOfItsPeers(t *testing.T) {
	faults := map[string]func(m *fakeMember, d time.Duration){
		"pause[m3]":       (*fakeMember).freeze,
		"unreachable[m3]": func(m *fakeMember, d time.Duration) { during(&m.cut, d) },
	}
	for want, fault := range faults {
		for _, second := range []time.Duration{20, 44, 57} {
			inCluster(t, func(t *testing.T, c *fakeCluster) {
				c.startAll()
				wait.Advance(time.Minute + second*time.Second + time.Millisecond)
				fault(c.members[2], 15*time.Second)
				wait.Advance(2 * time.Minute)
				got := c.members[2].since(time.Hour)
				if blamed(got) != want || strings.Contains(fmt.Sprint(got.Events), "m1 is not") {
					t.Errorf("from second %d: want %s, got %+v, with the events %v", second, want, got.Incidents, got.Events)
				}
				m, err := c.members[2].history.At(t.Context(), got.Incidents[0].Worst)
				if err != nil || strings.Contains(fmt.Sprint(m.Findings, m.Advice.Text()), "m1 is not") {
					t.Errorf("the minute is %+v: %v", m, err)
				}
			})
		}
	}
}

func TestMemberIsTheAuthorityOnItsOwnCalls(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(65 * time.Second)
		c.members[2].crash()
		c.members[0].fails.Store(true)
		wait.Advance(30 * time.Second)
		c.members[0].stop()
		c.members[0].fails.Store(false)
		wait.Advance(5 * time.Second)
		c.members[0].start()
		c.members[2].start()
		wait.Advance(2 * time.Minute)
		if in := c.members[1].since(time.Hour).Incidents; len(in) != 1 || in[0].Failed != 300 {
			t.Errorf("got %+v, want 300 failed calls", in)
		}
	})
}

func TestFailedCallsOutlastTheCrashOfTheirOnlyWitness(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(65 * time.Second)
		m := c.members[2]
		m.cut.Store(true)
		during(&m.fails, 10*time.Second)
		m.crash()
		m.cut.Store(false)
		m.start()
		wait.Advance(time.Minute)
		if in := m.since(time.Hour).Incidents; len(in) != 1 || in[0].Failed == 0 {
			t.Errorf("got %+v", in)
		}
	})
}

func TestAnnouncedStopIsAnIncidentOnlyIfItLastsOrCallsFail(t *testing.T) {
	for name, c := range map[string]struct {
		away       time.Duration
		fails      bool
		afterwards func(*fakeMember)
		want       string
	}{
		"a restart":          {away: 90 * time.Second},
		"a long absence":     {away: 7 * time.Minute, want: "unreachable[m3]"},
		"failed calls":       {away: 20 * time.Second, fails: true, want: "unreachable[m3]"},
		"a crash soon after": {away: 20 * time.Second, afterwards: (*fakeMember).crash, want: "unreachable[m3]"},
	} {
		inCluster(t, func(t *testing.T, cluster *fakeCluster) {
			cluster.startAll()
			wait.Advance(80 * time.Second)
			m, asked := cluster.members[2], cluster.members[0]
			m.stop()
			asked.fails.Store(c.fails)
			wait.Advance(c.away)
			asked.fails.Store(false)
			if got := blamed(asked.since(time.Hour)); c.afterwards == nil && got != c.want {
				t.Errorf("%s, while the member is down: got %q, want %q", name, got, c.want)
			}
			m.start()
			wait.Advance(time.Minute)
			if c.afterwards != nil {
				c.afterwards(m)
			}
			wait.Advance(time.Minute)
			if got := blamed(asked.since(time.Hour)); got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestLastingAbsenceHidesNoNewIncident(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(70 * time.Second)
		c.members[2].crash()
		wait.Advance(2 * time.Minute)
		during(&c.members[0].rejects, 40*time.Second)
		wait.Advance(2 * time.Minute)
		if got := blamed(c.members[0].since(time.Hour)); got != "unreachable[m3] rejections[] unreachable[m3]" {
			t.Error(got)
		}
	})
}

func TestMinuteAfterRejectionsDoesNotRepeatThem(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(80 * time.Second)
		during(&c.members[0].rejects, 39*time.Second)
		wait.Advance(3 * time.Minute)
		if in := c.members[0].since(time.Hour).Incidents; len(in) != 1 || in[0].To.Sub(in[0].From) != time.Minute {
			t.Errorf("got %+v", in)
		}
	})
}

func TestOneUnansweredRequestIsNoIncident(t *testing.T) {
	var r recorder
	for i, c := range []struct {
		peer report.Member
		want bool
	}{
		{report.Member{Reach: report.Silent}, false},
		{report.Member{Reach: report.Live}, true},
		{report.Member{Reach: report.Silent, Failure: "connection refused"}, true},
		{report.Member{Reach: report.Late}, false},
		{report.Member{Reach: report.Late}, true},
	} {
		if got := r.confirmed(&report.Cluster{Members: []report.Member{c.peer}}); got != c.want {
			t.Errorf("look %d: got %t", i, got)
		}
	}
}

func TestMinuteKeepsTheAccountThatExplainsItsHarm(t *testing.T) {
	type account struct {
		second  int64
		harm    float64
		advice  report.Advice
		trouble report.Trouble
	}
	setting := account{2, 100, report.Advice{Seconds: 2}, report.Trouble{Cause: "setting", Rank: report.Explained}}
	disk := report.Trouble{Cause: "disk", Rank: report.Explained}
	for name, c := range map[string]struct {
		later account
		want  string
	}{
		"a longer view of a lasting cause":  {account{6, 150, report.Advice{Seconds: 6}, disk}, "disk"},
		"the limit after an operator's fix": {account{6, 150, report.Advice{Seconds: 2}, disk}, "setting"},
		"a cause that has ended":            {account{59, 150, report.Advice{Seconds: 6, Ended: 50}, disk}, "setting"},
		"a much larger incident":            {account{59, 1500, report.Advice{Seconds: 6, Ended: 9}, disk}, "disk"},
		"doubt about the same incident": {
			account{59, 500, report.Advice{Seconds: 60}, report.Trouble{Cause: "unknown", Rank: report.Unexplained}}, "setting",
		},
	} {
		var o openMinute
		for _, a := range []account{setting, c.later} {
			o.addHarms(&look{harm: a.harm, cluster: &report.Cluster{At: time.Unix(a.second, 0), Advice: &a.advice}},
				[]report.Trouble{a.trouble})
		}
		if len(o.harms) != 1 || o.harms[0].Cause != c.want {
			t.Errorf("%s: got %+v", name, o.harms)
		}
	}
}
