package diagnoses

import (
	"slices"
	"testing"
	"time"

	"sluice/internal/cause"
	"sluice/tests/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestOnlyTheDiskThatRequestsWaitForIsRight(t *testing.T) {
	p := plan{fault: slowDisk, members: 3, syncs: []time.Duration{0, 150, 300}}
	for called := range p.members {
		p.endpoints = []int{called}
		if !slices.Equal(p.culprits(), []string{"m2"}) {
			t.Errorf("through %s: got %v, want m2", name(called), p.culprits())
		}
	}
	for a, want := range map[diagnosis]score{
		{cause: cause.Disk, member: "m2"}:               right,
		{cause: cause.Disk, member: "m3"}:               wrong,
		{cause: cause.CPU, member: "m2"}:                wrong,
		{cause: "clients"}:                              wrong,
		{cause: cause.Disk, member: "m2", unsure: true}: undecided,
		{}: undecided,
	} {
		if got := p.score(byVerdicts, p.causes(0), a); got != want {
			t.Errorf("%#v is %s, want %s", a, got, want)
		}
	}
}

func TestGeneratorDrawsEveryMethod(t *testing.T) {
	drawn := map[string]bool{}
	for seed := range uint64(3000) {
		for _, m := range newPlan(seed).methods {
			drawn[string(m.Name())] = true
		}
	}
	for _, service := range services() {
		for i := range service.Methods().Len() {
			if name := string(service.Methods().Get(i).Name()); !drawn[name] {
				t.Errorf("%s is never called", name)
			}
		}
	}
}

func TestOneCycleOfSeedsDrawsEverySituation(t *testing.T) {
	drawn := map[fault]int{}
	for seed := range uint64(Cycle) {
		drawn[newPlan(seed).fault]++
	}
	for _, i := range incidents {
		if drawn[i.name] != 1 {
			t.Errorf("%q is drawn %d times, want once", i.name, drawn[i.name])
		}
	}
	for _, f := range faults {
		if drawn[f] < 2 {
			t.Errorf("%q is drawn %d times, want at least twice", f, drawn[f])
		}
	}
}

func TestAllClearBesideAStallIsWrongAndSilent(t *testing.T) {
	p := plan{fault: pauses, members: 1}
	for status, want := range map[string]score{
		"OK: No stalls.\n": wrong, "OK: 3 were slow.\n": undecided,
		"OK: 3 were slow.\nAdvice: m1 is paused.\n": right, "OK: 3 were slow.\nAdvice: The disk of m1.\n": wrong,
	} {
		o := outcome{status: status, during: experience{longest: time.Second}}
		p.findSilence(&o)
		if got := p.scoreStatus(p.causes(0), status); got != want || (o.silent != nil) != (status == "OK: No stalls.\n") {
			t.Errorf("%q is %s, want %s; silent: %v", status, got, want, o.silent)
		}
	}
}
