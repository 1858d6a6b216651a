package operator

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"sluice/internal/testkit"
	"sluice/runtime/longtest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", 20, "the number of seeds")
	logs      = flag.String("logs", "", "a directory for the members' logs of failed runs")
)

func TestMain(m *testing.M) { testkit.Main(m) }

// plan is everything that a seed decides in advance.
type plan struct {
	voters                          int
	replica, standby, auth, archive bool
	signal                          signal
	steps                           []step // the first is the founding
}

type step struct {
	slip      *slip // made before the procedure; may be nil
	procedure procedure
}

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
		replica: rng.IntN(4) == 0, standby: rng.IntN(4) == 0, auth: rng.IntN(3) == 0, archive: rng.IntN(2) == 0,
	}
	const steps = 4
	slipped := map[int]bool{}
	for range pick(rng, []int{0, 1, 2, 2}, nil) {
		slipped[rng.IntN(steps)] = true
	}
	voters := p.voters
	for i := range steps {
		s := step{procedure: founding}
		if i > 0 {
			s.procedure = pick(rng, procedures, func(x procedure) bool {
				return (voters > 1 || !x.needsPeers) && voters+x.adds <= 5 && (p.archive || !x.needsArchive)
			})
		}
		if slipped[i] {
			s.slip = new(pick(rng, slips, func(x slip) bool { return x.atFounding == (i == 0) && (voters > 1 || !x.needsPeers) }))
		}
		p.steps, voters = append(p.steps, s), voters+s.procedure.adds
	}
	return p
}

func (p plan) has(name string) bool { return strings.Contains(p.String(), name) }

func (p plan) String() string {
	text := fmt.Sprintf("%d voters, replica %t, standby %t, auth %t, archive %t, signal %s",
		p.voters, p.replica, p.standby, p.auth, p.archive, p.signal)
	for _, s := range p.steps {
		if text += "; "; s.slip != nil {
			text += s.slip.name + ", then "
		}
		text += s.procedure.name
	}
	return text
}

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

func TestHundredSeedsHaveEveryProcedureSlipAndSignal(t *testing.T) {
	var plans, names []string
	for i := range uint64(100) {
		plans = append(plans, newPlan(seeded(*firstSeed+i)).String())
	}
	for _, p := range procedures {
		names = append(names, p.name)
	}
	for _, s := range slips {
		names = append(names, s.name)
	}
	for _, s := range signals {
		names = append(names, "signal "+string(s))
	}
	for _, name := range names {
		n := strings.Count(strings.Join(plans, "\n"), name)
		if t.Log(n, name); n == 0 {
			t.Errorf("no plan has %q", name)
		}
	}
}

func TestOperatorCanActOnTheSignals(t *testing.T) {
	longtest.Only(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rng := seeded(seed)
			o := newOperator(t, rng, newPlan(rng))
			t.Log(o.plan)
			for _, s := range o.plan.steps {
				o.take(s)
			}
			o.endTimeline()
		})
	}
}
