//go:build integration || long

package operator

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
)

// snapshot saves the cluster's state in a file.
func (o *operator) snapshot(name string) (file string) {
	file = o.path(name + ".db")
	o.until("a snapshot", func() bool {
		return o.shell("etcdctl --endpoints " + o.anyVoter().Client + " snapshot save " + file)
	})
	return file
}

// restore leaves its setting in place, and the data of o.survivors. It returns the revision of the backup.
func (o *operator) restore() (revision int64) {
	revision = o.endTimeline()
	backup := o.snapshot(fmt.Sprint(revision))
	o.takesWrites(o.members) // the runbook loses this one
	o.wipe(without(o.members, o.survivors...)...)
	o.load.newTimeline(revision)
	o.giveAll([]string{"--initial-restore=" + backup})
	o.startRestored()
	return revision
}

// startRestored starts members that have a fixed source. If the cluster saves newer states, that is a finding.
func (o *operator) startRestored() {
	o.powerOn()
	o.recovering = true
	if o.plan.saves() {
		o.awaitService(o.members...)
	} else {
		o.await(o.members...)
	}
	o.recovering, o.survivors = false, nil
}

// returnToLatest is the last step of a restore.
func (o *operator) returnToLatest() {
	o.giveAll(nil)
	o.mustUnpin = false
	if !o.plan.saves() {
		return
	}
	o.latest = true
	for _, m := range o.shuffled(o.members) {
		o.restart(m)
		o.awaitService(m)
	}
	o.await(o.members...)
}

func (o *operator) force(survivor *machine, leaveFlag bool) {
	o.load.newTimeline(o.endTimeline())
	o.continueFrom(survivor, leaveFlag)
}

// continueFrom forces a new cluster, and adds the other members back without their data.
func (o *operator) continueFrom(survivor *machine, leaveFlag bool) {
	others := without(o.members, survivor)
	o.wipe(others...)
	o.stop(survivor)
	if survivor.role != "voter" { // the forced start promotes it, so a former voter takes its role
		o.load.pause()
		o.anyVoter().role, survivor.role = survivor.role, "voter"
	}
	survivor.flags = []string{"--force-new-cluster"}
	o.start(survivor)
	o.load.resume()
	o.await(survivor)
	if !leaveFlag {
		survivor.flags = nil
		o.restartInTurn([]*machine{survivor})
	}
	o.start(others...)
	if !leaveFlag {
		o.await(others...)
	}
}

var survivorRank = regexp.MustCompile(`Survivor rank: (\d+)`)

// bestSurvivor stops the survivors, and returns the one that the doctor ranks highest.
func (o *operator) bestSurvivor() (best *machine) {
	o.stop(o.survivors...)
	highest := int64(-1)
	for _, m := range o.survivors {
		out, _ := exec.CommandContext(o.ctx, m.Program, "doctor", "--data-dir", m.Dir).Output()
		if match := survivorRank.FindSubmatch(out); match != nil && number(string(match[1])) > highest {
			best, highest = m, number(string(match[1]))
		}
	}
	if best == nil {
		o.fail("check 4: the advice is to force, but no survivor has a rank")
	}
	return best
}

// loseEveryDisk loses no write, unless the archive is out of reach.
func (o *operator) loseEveryDisk() {
	revision := o.endTimeline()
	if !o.unmounted {
		o.awaitSaved(revision)
	}
	o.wipe(o.members...)
	o.load.newTimeline(min(revision, o.savedRevision(o.load.cluster())))
	o.recoverAsAdvised()
}

// minority returns as many voters as can fail.
func (o *operator) minority() []*machine {
	voters := o.shuffled(o.withRole("voter"))
	return voters[:len(voters)/2]
}

// loseDisksExcept empties the other voters. Some disk, a backup or the archive still has the writes up to held.
func (o *operator) loseDisksExcept(voters []*machine, held int64) {
	lost := without(o.withRole("voter"), voters...)
	o.survivors = slices.Concat(voters, o.withRole("replica"), o.withRole("standby"))
	o.wipe(lost...)
	o.stop(o.survivors...)
	o.load.newTimeline(held)
	o.recoverAsAdvised()
}

// recoverAsAdvised starts all members, and does what they print until they serve.
func (o *operator) recoverAsAdvised() {
	o.recovering = true
	o.startAll()
	o.recovering, o.survivors = false, nil
	if o.mustUnpin {
		o.returnToLatest()
	}
	o.checkNothingHeldIsMissing()
}

// swapVolumes stops all members, and exchanges each one's data directory with the one that is not mounted.
func (o *operator) swapVolumes() {
	o.stop(o.members...)
	for _, m := range o.members {
		other := m.Dir + ".other"
		o.check(os.MkdirAll(other, 0o700))
		o.check(os.Rename(m.Dir, m.Dir+".swap"))
		o.check(os.Rename(other, m.Dir))
		o.check(os.Rename(m.Dir+".swap", other))
	}
}
