//go:build integration || long

package operator

import (
	"fmt"
	"time"
)

// lossUnderNew stands in place of the founding.
var lossUnderNew = procedure{name: "losing disks under new", follow: (*operator).loseDisksUnderNew}

// loseDisksUnderNew founds the cluster with etcd's default state, and starts it again after some voters have lost their
// disks. The operator then keeps the first cluster's data, and switches to auto.
func (o *operator) loseDisksUnderNew() {
	all, voters := o.members, o.shuffled(o.withRole("voter"))
	o.members = voters
	o.giveAll([]string{"--initial-cluster-state=new"})
	for _, m := range voters {
		m.unsaved = true
	}
	o.startAll()
	o.takesWrites(voters)
	revision := o.endTimeline()
	o.stop(voters...)
	cut := 1 + o.rng.IntN(len(voters)-1)
	lost, survivors := voters[:cut], voters[cut:]
	o.wipe(lost...)

	order := voters
	if o.rng.IntN(2) == 0 {
		order = o.shuffled(voters)
	}
	for _, m := range order {
		o.start(m)
		time.Sleep(time.Duration(o.rng.IntN(2000)) * time.Millisecond)
	}
	o.checkNoneIsOKWithoutTheData()

	o.wipe(lost...)
	o.giveAll(nil)
	for _, m := range voters {
		m.unsaved = false
	}
	if len(survivors) > len(voters)/2 {
		o.stop(survivors...)
		o.members = all
		o.startAll()
		return
	}
	o.survivors = survivors
	best := o.bestSurvivor()
	o.members, o.survivors = all, nil
	o.load.newTimeline(revision)
	o.continueFrom(best, false)
}

// checkNoneIsOKWithoutTheData is check 3 for a load that is paused.
func (o *operator) checkNoneIsOKWithoutTheData() {
	for _, m := range o.members {
		if err := soon(func() error {
			if !m.running() || !m.status(o.ctx).ok {
				return nil
			}
			if err := o.hasEveryWrite(m); err != nil {
				return fmt.Errorf("check 3: %s says OK, but %w", m.Name, err)
			}
			return nil
		}); err != nil {
			o.fail("%v", err)
		}
	}
}
