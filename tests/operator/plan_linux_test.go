//go:build integration || long

package operator

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", longtest.Pick[uint64](4, 20), "the number of seeds")
	logs      = flag.String("logs", "", "a directory for the members' logs of failed runs")
)

func TestMain(m *testing.M) { testkit.Main(m) }

// plan is everything that a seed decides in advance.
type plan struct {
	voters                              int
	replica, standby, auth              bool
	archive, encrypted, backups, latest bool
	s3                                  bool // the archive is a bucket
	signal                              signal
	steps                               []step // the first is the founding
}

type step struct {
	slip      *slip // made before the procedure; may be nil
	procedure procedure
	during    *slipDuring // may be nil
}

// settings is a set of features that a procedure or a slip needs.
type settings int

const (
	savedStates settings = 1 << iota // an archive or backups
	anArchive
	aBucket
	aKey
	someBackups
	latest
)

func (p plan) saves() bool { return p.archive || p.backups }

func pick[T any](rng *rand.Rand, list []T, fits func(T) bool) T {
	for {
		if x := list[rng.IntN(len(list))]; fits == nil || fits(x) {
			return x
		}
	}
}

func newPlan(rng *rand.Rand) plan {
	p := plan{
		voters: pick(rng, []int{1, 3, 3, 3, 5}, nil), signal: pick(rng, signals, nil),
		replica: rng.IntN(4) == 0, standby: rng.IntN(4) == 0, auth: rng.IntN(3) == 0,
		archive: rng.IntN(3) == 0, backups: rng.IntN(3) == 0,
	}
	p.encrypted, p.latest = p.archive && rng.IntN(2) == 0, p.saves() && rng.IntN(2) == 0
	const steps = 4
	slipped := map[int]bool{}
	for range pick(rng, []int{0, 1, 2, 2}, nil) {
		slipped[rng.IntN(steps)] = true
	}
	voters := p.voters
	for i := range steps {
		s := step{procedure: founding}
		if i > 0 {
			s = p.chooseStep(rng, voters)
		}
		if slipped[i] {
			s.slip = new(pick(rng, slips, func(x slip) bool {
				return x.atFounding == (i == 0) && (voters > 1 || !x.needsPeers)
			}))
		}
		p.steps, voters = append(p.steps, s), voters+s.procedure.adds
	}
	p.s3 = p.s3 || p.archive && rng.IntN(3) == 0
	// Only auto can found a cluster with authentication.
	if p.voters > 1 && p.steps[0].slip == nil && !p.auth && rng.IntN(2) == 0 {
		p.steps[0].procedure = lossUnderNew
	}
	return p
}

// chooseStep gives each slip during a procedure the same chance, and adds the settings that it needs to the plan.
func (p *plan) chooseStep(rng *rand.Rand, voters int) (s step) {
	if rng.IntN(3) == 0 {
		s.during = new(pick(rng, slipsDuring, func(x slipDuring) bool { return voters > 1 || !x.needsPeers }))
	}
	s.procedure = pick(rng, procedures, func(x procedure) bool {
		if voters == 1 && x.needsPeers || voters+x.adds > 5 {
			return false
		}
		if s.during != nil {
			return slices.Contains(s.during.procedures, x.name)
		}
		return !x.stopsAll || rng.IntN(2) == 0 // which the slips make frequent enough
	})
	needs := s.procedure.needs
	if s.during != nil {
		needs |= s.during.needs
	}
	p.encrypted = p.encrypted || needs&aKey != 0
	p.s3 = p.s3 || needs&aBucket != 0
	p.archive = p.archive || needs&(anArchive|aBucket|aKey) != 0
	p.backups = p.backups || needs&someBackups != 0
	if needs&(savedStates|latest) != 0 && !p.saves() {
		p.archive = rng.IntN(2) == 0
		p.backups = !p.archive
	}
	p.latest = p.latest || needs&latest != 0
	return s
}

func (p plan) has(name string) bool { return strings.Contains(p.String(), name) }

func (p plan) String() string {
	text := fmt.Sprintf("%d voters, replica %t, standby %t, auth %t, archive %t, encrypted %t, backups %t, latest %t, "+
		"S3 %t, signal %s",
		p.voters, p.replica, p.standby, p.auth, p.archive, p.encrypted, p.backups, p.latest, p.s3, p.signal)
	for _, s := range p.steps {
		text += "; "
		if s.slip != nil {
			text += s.slip.name + ", then "
		}
		text += s.procedure.name
		if s.during != nil {
			text += " with " + s.during.name
		}
	}
	return text
}

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

func TestHundredSeedsHaveEveryProcedureSlipAndSignal(t *testing.T) {
	var plans []string
	names := []string{
		"encrypted true", "archive true, encrypted false", "archive false, encrypted false, backups true", "S3 true",
		lossUnderNew.name,
	}
	for i := range uint64(100) {
		plans = append(plans, newPlan(seeded(*firstSeed+i)).String())
		t.Log("seed", *firstSeed+i, "has", plans[i])
	}
	for _, p := range procedures {
		names = append(names, p.name)
	}
	for _, s := range slips {
		names = append(names, s.name)
	}
	for _, s := range slipsDuring {
		names = append(names, "with "+s.name)
	}
	for _, s := range signals {
		names = append(names, "signal "+string(s))
	}
	for _, name := range names {
		n := strings.Count(strings.Join(plans, "\n"), name)
		t.Log(n, name)
		if n == 0 {
			t.Errorf("no plan has %q", name)
		}
	}
}
