package scrub

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/internal/version"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
)

func idleScrubber(s *store, draining bool) *Scrubber {
	x := &Scrubber{
		env: worker.Env{ID: 1}, ports: Ports{Draining: func() bool { return draining }},
		inbox: make(chan message, inboxMax), queued: worker.NewSignal(),
	}
	x.node = &Node{cfg: Config{Limits: Limits{ViewTimeout: ViewTimeout}, Store: s}, host: host{x}}
	return x
}

func TestMemberAbstainsWhenItsViewIsOldOrInTheWay(t *testing.T) {
	s := openStore(t)
	for _, c := range []struct {
		age      time.Duration
		draining bool
		want     string
	}{
		{age: -time.Hour}, // fresh, however slow the machine
		{age: ViewTimeout + time.Millisecond, want: errTimeout.Error()},
		{age: -time.Hour, draining: true, want: errDraining.Error()},
	} {
		job := queuedJob{Job{store: s, round: round{Token: 1, Bytes: 1}, view: s.View()}, time.Now().Add(-c.age)}
		r := idleScrubber(s, c.draining).check(t.Context(), job).report
		if r.Abstained != c.want || r.Fault != "" || s.OldestView() != 0 {
			t.Errorf("%+v: got %+v, oldest view %s", c, r, s.OldestView())
		}
	}
}

func TestOnlyTheLatestAnnouncedRoundHoldsAView(t *testing.T) {
	s := openStore(t)
	x, acquired := idleScrubber(s, false), 0
	acquire := func() *apply.View { acquired++; return s.View() }
	for token := range uint64(3) {
		x.node.expected.set(round{Token: token + 1})
		x.Marked(99, acquire)
		x.Marked(token+1, acquire)
		x.Marked(token+1, acquire)
	}
	if acquired != 3 || len(x.jobs) != 1 || x.jobs[0].round.Token != 3 {
		t.Errorf("%d views acquired, jobs %+v", acquired, x.jobs)
	}
	x.closeJobs()
	x.node.expected.set(round{Token: 4})
	x.Marked(4, acquire)
	if s.OldestView() != 0 {
		t.Error("a view is held after the stop")
	}
}

func versioned(message string) []byte {
	return []byte(strings.ReplaceAll(message, "V", strconv.Itoa(version.Apply)))
}

func TestInvalidAndExcessMessagesAreRefused(t *testing.T) {
	x := idleScrubber(nil, false)
	for request, want := range map[string]string{
		`{`:                     "decode",
		`{"to":2,"version":V}`:  "for member 2",
		`{"to":1,"version":-1}`: "apply version -1",
		`{"to":1,"version":V,"announce":{"token":1}}`: "invalid round",
	} {
		if _, err := x.Serve(versioned(request)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", request, err, want)
		}
	}
	valid := versioned(`{"to":1,"version":V}`)
	for range inboxMax {
		_, err := x.Serve(valid)
		must(t, err)
	}
	if _, err := x.Serve(valid); !errors.Is(err, errBusy) {
		t.Errorf("got %v, want %v", err, errBusy)
	}
}
