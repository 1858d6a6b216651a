package fleet

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestPassMarks(t *testing.T) {
	for _, c := range []struct {
		phase PhaseResult
		want  string
	}{
		{PhaseResult{WriteP99: 999, PageMax: 29_999, WatchP99: 2999, Usage: Usage{Largest: 1024}}, ""},
		{PhaseResult{Failed: 1, FirstError: "no space"}, "1 failed request, first: no space"},
		{PhaseResult{WriteP99: 1000}, "write p99"},
		{PhaseResult{PageMax: 30_000}, "list page"},
		{PhaseResult{WatchP99: 3000}, "watch delay"},
		{PhaseResult{Usage: Usage{Largest: 1025}}, "exceed the limit of 1024 MiB"},
		{PhaseResult{Name: NameFill, WriteP99: 5000}, ""},
	} {
		got := strings.Join(missed(c.phase, 1<<30), "; ")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v missed %q, want %q", c.phase, got, c.want)
		}
	}
}

func TestTrialIsLostOnceMoreThanOnePercentOfAPhaseIsSlow(t *testing.T) {
	m := Model{Streams: []Stream{{Pods, Update, 100, 100}}}
	var r recorder
	r.begin(Steady(10*time.Second), m, 0)
	r.begin(Phase{name: NameCompaction}, m, 10*time.Second)
	for range 10 {
		r.finish(request{stamp: stamp{due: 9 * time.Second}}, 11*time.Second, nil)
	}
	if reason := r.lost(); reason != "" {
		t.Errorf("lost with 10 slow writes of 1000: %s", reason)
	}
	r.finish(request{stamp: stamp{due: 9 * time.Second}}, 11*time.Second, nil)
	if reason := r.lost(); !strings.HasPrefix(reason, "steady: write p99") {
		t.Errorf("with 11 slow writes that were due in the steady phase, the reason is %q", reason)
	}
}

func TestTrialIsLostAtTheFirstFailedRequest(t *testing.T) {
	var r recorder
	r.begin(Phase{name: NameCompaction}, ForNodes(10), 0)
	r.finish(request{verb: Get}, time.Millisecond, errors.New("refused"))
	if reason := r.lost(); reason != "compaction: 1 failed request, first: refused" {
		t.Errorf("the reason is %q", reason)
	}
}

func TestPeriodIsFiveMinutesACompactionAndThreeChecks(t *testing.T) {
	trial := Trial{Phases: []PhaseResult{
		{Name: NameSteady, Seconds: 60, Usage: Usage{CPU: 30}},
		{Name: NameBurst, Seconds: 24, Usage: Usage{CPU: 40}},
		{Name: NameCompaction, Seconds: 10, Usage: Usage{CPU: 12}},
		{Name: NameCacheCheck, Seconds: 20, Usage: Usage{CPU: 15}},
	}}
	near(t, "the CPU time", trial.PeriodCPU(), 150+7+3*5)
}

func TestGeneratorSaysWhenItWasTheBottleneck(t *testing.T) {
	for _, c := range []struct {
		members, generator, late float64
		shared, want             bool
	}{
		{15, 4, 5, true, false}, {5, 2, 150, true, true}, {8, 11, 5, true, true},
		{8, 11, 5, false, false}, {30, 19, 5, false, true},
	} {
		p := PhaseResult{Seconds: 10, LateP99: c.late, Usage: Usage{CPU: c.members, GeneratorCPU: c.generator}}
		if got := (machine{cores: 2, shared: c.shared}).bottleneck([]PhaseResult{p}); (got != "") != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
