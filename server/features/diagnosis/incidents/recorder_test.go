package incidents

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	logobserver "go.uber.org/zap/zaptest/observer"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/server/access/privilege/hide"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// inCluster runs a test on three members, which the test starts. Virtual time begins at a full minute.
func inCluster(t *testing.T, test func(*testing.T, *fakeCluster)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) { test(t, newFakeCluster(t)) })
}

func texts(events []event.Event, kind event.Kind) (list []string) {
	for _, e := range events {
		if e.Kind == kind {
			list = append(list, e.Text)
		}
	}
	return list
}

func TestHealthyHourHasNoIncidentAndOneLookAMinute(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(time.Hour + 10*time.Second)
		got := c.members[1].since(2 * time.Hour)
		if len(got.Incidents)+len(got.Gaps) > 0 || len(got.Points) != 60 || got.Points[30].Writes != 30 {
			t.Errorf("got %+v", got)
		}
		if starts := texts(got.Events, event.Start); len(starts) != 3 || c.looks.Load() > 3*63 {
			t.Errorf("starts: %q; looks: %d", starts, c.looks.Load())
		}
	})
}

func TestJoiningMemberRecordsOnceItKnowsTheCluster(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.joining.Store(true)
		c.startAll()
		wait.Advance(3 * time.Minute)
		c.members[0].stop()
		c.members[0].start()
		if looks := c.looks.Load(); looks > 0 {
			t.Errorf("%d looks at an unknown cluster", looks)
		}
		c.joining.Store(false)
		joined := time.Now().Add(-time.Second).Truncate(time.Minute)
		wait.Advance(5 * time.Minute)
		if got := c.members[1].since(time.Hour); len(got.Points) < 4 || got.First.Before(joined) || len(got.Incidents) > 0 {
			t.Errorf("got %+v", got)
		}
	})
}

// defectivePage panics at each look.
type defectivePage struct{ *statuspage.Pipeline }

func (defectivePage) Look(context.Context, statuspage.Question) report.Report { panic("a defect") }

func TestDefectInALookIsLoggedAndEndsOnlyTheRecording(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		m := c.members[0]
		core, logs := logobserver.New(zap.ErrorLevel)
		h := New(t.TempDir(), statuspage.Peers{Self: m.id, Members: m.known}, zap.New(core))
		h.Record(t.Context(), m.recorded(defectivePage{m.run.Load().page}, new(event.Log)))
		if logs.FilterMessageSnippet("panic").Len() != 1 {
			t.Errorf("logged %v", logs.All())
		}
	})
}

func TestIncidentOutlastsItsCauseAndARestartOfEveryMember(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(70 * time.Second)
		began := time.Now()
		during(&c.members[2].rejects, 40*time.Second)
		if got := c.members[0].since(time.Hour).Incidents; len(got) != 1 {
			t.Errorf("the open minute has the incidents %+v", got)
		}
		wait.Advance(5 * time.Minute)
		c.stopAll()
		wait.Advance(3 * time.Minute)
		c.startAll()
		wait.Advance(70 * time.Second)
		got := c.members[0].since(time.Hour)
		want := report.Trouble{
			Level: condition.Warn, Cause: "rejections",
			Text:   "Many attempts were rejected: lease not found. Only m3 rejected any.",
			Client: "the user batch at h", Prefix: `"/secret/"`, Role: report.Affected, Rank: report.Errors,
		}
		if len(got.Incidents) != 1 || fmt.Sprint(got.Incidents[0].Trouble) != fmt.Sprint(want) ||
			got.Incidents[0].Reject != 400 || got.Incidents[0].To.Sub(got.Incidents[0].From) != time.Minute {
			t.Errorf("incidents: %+v", got.Incidents)
		}
		if len(got.Gaps) != 1 || got.Gaps[0].To.Sub(got.Gaps[0].From) != 2*time.Minute {
			t.Errorf("gaps: %+v", got.Gaps)
		}
		m, err := c.members[0].history.At(t.Context(), began)
		if err != nil || m.Trouble.Text != want.Text || !strings.Contains(m.Advice.Summary, "lease not found") ||
			strings.Contains(m.Advice.Text(), " ago") || m.Members[2].Writes != 10 {
			t.Errorf("the minute is %+v: %v", m, err)
		}
		if _, err := c.members[0].history.At(t.Context(), got.Gaps[0].From); err == nil {
			t.Error("a gap has a minute")
		}
	})
}

func TestAnyMemberKnowsOfOneThatDiedAndOfItsOwnAbsence(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(70 * time.Second)
		during(&c.members[2].rejects, 40*time.Second)
		wait.Advance(28 * time.Second)
		c.members[2].crash()
		wait.Advance(3 * time.Minute)
		check := func(got *Timeline) {
			t.Helper()
			if in := got.Incidents; len(in) != 2 || in[0].Reject != 400 || in[1].Cause != "unreachable" ||
				in[1].Level != condition.Bad || in[1].To.Sub(in[1].From) != 4*time.Minute || len(got.Gaps) > 0 {
				t.Errorf("incidents: %+v; gaps: %v", in, got.Gaps)
			}
			if found := texts(got.Events, event.Finding); !slices.Equal(found, []string{"m3 is not connected: connection refused."}) {
				t.Errorf("findings: %q", found)
			}
		}
		got := c.members[0].since(time.Hour)
		check(got)
		if !slices.Equal(got.Missing, []string{"m3"}) {
			t.Errorf("missing: %q", got.Missing)
		}
		c.members[2].dir = t.TempDir() // a new disk
		c.members[2].start()
		wait.Advance(2 * time.Minute)
		check(c.members[2].since(time.Hour))
	})
}

func TestStalledOrFullDiskCostsOnlyHistory(t *testing.T) {
	for _, stalls := range []bool{true, false} {
		inCluster(t, func(t *testing.T, c *fakeCluster) {
			mended := make(chan struct{})
			for _, m := range c.members {
				m.store = func(write func([]byte) error, b []byte) error {
					select {
					case <-mended:
					default:
						if !stalls {
							return syscall.ENOSPC
						}
						<-mended
					}
					return write(b)
				}
			}
			c.startAll()
			wait.Advance(20*time.Minute + 10*time.Second)
			if got := c.members[0].since(time.Hour); len(got.Points) != 1 {
				t.Errorf("the memory has %d minutes", len(got.Points))
			}
			began := time.Now()
			c.members[2].stop()
			if took := time.Since(began); took > 2*stopWait {
				t.Errorf("the stop took %v", took)
			}
			close(mended)
			c.members[2].start()
			wait.Advance(3 * time.Minute)
			got := c.members[0].since(time.Hour)
			if want := map[bool]int{true: 1}[stalls]; len(got.Gaps) != want || !got.Points[len(got.Points)-1].At.After(began) {
				t.Errorf("gaps: %v; points: %v", got.Gaps, got.Points)
			}
		})
	}
}

func TestSteppedClockLosesNoMinuteAndLeavesAGap(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		for _, offset := range []time.Duration{0, -20 * 365 * 24 * time.Hour, 10 * 365 * 24 * time.Hour, 0} {
			for _, m := range c.members {
				m.offset.Store(int64(offset))
			}
			wait.Advance(3*time.Minute + 10*time.Second)
		}
		got := c.members[0].since(time.Hour)
		if len(got.Incidents) > 0 || len(got.Gaps) != 1 || got.Gaps[0].To.Sub(got.Gaps[0].From) != 5*time.Minute ||
			len(got.Points) != 7 || len(texts(got.Events, event.Clock)) == 0 {
			t.Errorf("got %+v", got)
		}
		for _, p := range got.Points {
			if p.Writes != 30 {
				t.Errorf("a rate is wrong: %+v", p)
			}
		}
	})
}

func TestOnlyCallersWhoMaySeeKeysGetPrefixes(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		wait.Advance(10 * time.Second)
		during(&c.members[2].rejects, 40*time.Second)
		wait.Advance(2 * time.Minute)
		for _, query := range []string{"since=1h", "at=2000-01-01T00:00:30Z"} {
			for _, hidden := range []bool{false, true} {
				w := httptest.NewRecorder()
				c.members[0].history.ServeHTTP(w,
					httptest.NewRequestWithContext(hide.With(t.Context(), &hidden), http.MethodGet, "/?"+query, nil))
				if body := w.Body.String(); strings.Contains(body, "secret") == hidden || !strings.Contains(body, "batch") {
					t.Errorf("%s, hidden %v: %s", query, hidden, body)
				}
			}
		}
	})
}

func TestQueryBeyondItsLimitsIsRefused(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		for query, want := range map[string]string{
			"since=744h": "", "since=745h": "up to 744h", "since=-1h": "want", "": "want", "at=noon": "RFC 3339",
			"since=1h&at=2000-01-01T00:00:00Z": "want", "at=2000-01-02T00:00:00Z": "has not ended",
		} {
			w := httptest.NewRecorder()
			c.members[0].history.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?"+query, nil))
			var response struct{ Error string }
			err := json.Unmarshal(w.Body.Bytes(), &response)
			if err != nil || (w.Code == http.StatusOK) != (want == "") || !strings.Contains(response.Error, want) {
				t.Errorf("%q: %d %s", query, w.Code, w.Body)
			}
		}
	})
}

func TestElectionsAndMembershipChangesBecomeEvents(t *testing.T) {
	one, two := members.Member{ID: 1, Name: "m1"}, members.Member{ID: 2, Name: "m2"}
	learner := members.Member{ID: 3, IsLearner: true}
	var o observer
	for _, step := range []struct {
		now    Standing
		paused bool
		want   string
	}{
		{now: Standing{Leader: 1, Term: 2}}, // not ready
		{now: Standing{Leader: 1, Term: 2, Members: []members.Member{one, two}}},
		{Standing{Leader: 2, Term: 3}, false, "m2 became the leader in term 3, because m1 handed over."},
		{now: Standing{Term: 4, LeaderLosses: 1}},
		{
			Standing{Leader: 1, Term: 4, LeaderLosses: 1}, false,
			"m1 became the leader in term 4, because m2 had stopped or was cut off.",
		},
		{Standing{Leader: 2, Term: 5}, true, ""},
		{Standing{Members: []members.Member{one, two, learner}}, false, "The member 3 was added as a learner."},
		{
			Standing{Members: []members.Member{one, {ID: 3, Name: "m3"}}}, false,
			"The member m3 was promoted. The member m2 was removed.",
		},
	} {
		if step.now.Members == nil {
			step.now.Members = o.members
		}
		var got []string
		for _, e := range o.observe(step.now, step.paused) {
			got = append(got, e.Text)
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
	}
}

func TestLooksAtTroubleHaveABudget(t *testing.T) {
	looks := func(symptomAt func(second int) bool) (seconds []int) {
		var s schedule
		for second := range 3600 {
			if s.due(time.Duration(second)*time.Second, map[bool]statuspage.Symptoms{true: statuspage.Delays}[symptomAt(second)]) {
				seconds = append(seconds, second)
			}
		}
		return seconds
	}
	if got := looks(func(s int) bool { return s >= 10 && s < 20 }); !slices.Equal(got, []int{12, 14, 18, 21}) {
		t.Errorf("ten seconds of trouble: %v", got)
	}
	if got := looks(func(int) bool { return true }); len(got) > 66 {
		t.Errorf("lasting trouble: %d looks in an hour", len(got))
	}
	if got := looks(func(s int) bool { return s%3 == 0 }); len(got) > looksMax+int(time.Hour/lookEvery) {
		t.Errorf("flapping trouble: %d looks in an hour", len(got))
	}
}
