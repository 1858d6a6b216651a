//go:build long

package operator

import (
	"fmt"
	"testing"
)

func TestOperatorCanActOnTheSignals(t *testing.T) {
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
