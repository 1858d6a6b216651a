//go:build integration || long

package archive

import (
	"fmt"
	"testing"
	"time"
)

func TestBriefStepOfTheClockChangesNoRestore(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, year, -10 * time.Minute, -30 * year} {
		t.Run(step.String(), func(t *testing.T) {
			withRig(t, Options{Keep: time.Hour}, nil, func(t *testing.T, r *rig) {
				time.Sleep(settleAfter)
				before, revisionBefore := r.moment()
				r.write(1)
				r.clockError.Store(int64(step))
				during, revisionDuring := r.moment()
				r.write(1)
				r.clockError.Store(0)
				r.write(1)
				after, revisionAfter := r.moment()
				r.write(1)
				r.restores(before, revisionBefore)
				r.refuses(during, "cannot tell", fmt.Sprintf("revision %d ", revisionDuring+1))
				r.restores(after, revisionAfter)
				if got := r.sound(1)[0]; got.Bases != 1 || got.First.Revision != 2 {
					t.Errorf("the step has caused a base or a pruning: %+v", got)
				}
			})
		})
	}
}

func TestTimeThatOccursTwiceIsRefused(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		time.Sleep(settleAfter)
		early, revision := r.moment()
		r.write(1)
		time.Sleep(2 * time.Hour)
		twice, _ := r.moment()
		r.write(3)
		r.clockError.Store(int64(-time.Hour))
		time.Sleep(settleAfter + time.Minute)
		r.write(2)
		r.restores(early, revision)
		r.refuses(twice, "out of order", "--to-revision")
	})
}
