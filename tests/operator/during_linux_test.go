//go:build integration || long

package operator

import (
	"context"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// slipDuring is a mistake or a fault during a procedure that stops the whole cluster.
type slipDuring struct {
	name       string
	procedures []string
	needs      settings
	needsPeers bool
	make       func(*operator, procedure) // also follows the procedure, or its own form of it
}

// clockSkewMax is for how long a cluster must outlive the start of a copy, for that not to look like its successor.
const clockSkewMax = 5 * time.Second

var (
	losses      = []string{totalLoss, twoLosses}
	slipsDuring = []slipDuring{
		{name: "a missing key", procedures: losses, needs: aKey, make: func(o *operator, p procedure) {
			o.check(os.RemoveAll(o.path("key")))
			p.follow(o)
			o.putKey(o.path("key")) // nobody asks for it if a backup is the newest state
		}},
		{name: "--identity unset", procedures: losses, needs: aKey, make: func(o *operator, p procedure) {
			o.giveAll(nil)
			o.identity = false
			p.follow(o)
		}},
		{
			name: "an outdated store on the founder", procedures: losses, needs: aBucket, needsPeers: true,
			make: onFounder("--archive-endpoint", (*operator).outdatedStore),
		},
		{
			name: "no read permission on the founder", procedures: losses, needs: aBucket,
			make: onFounder("s3:GetObject", (*operator).writeOnlyStore),
		},
		{
			name: "a wrong key on the founder", procedures: losses, needs: aKey,
			make: onFounder("--identity", (*operator).wrongKey),
		},
		{
			name: "no source on the founder", procedures: losses, needsPeers: true,
			make: onFounder("--initial-restore", (*operator).noSource),
		},
		{name: "a clock that was ahead", procedures: losses, needs: someBackups, make: (*operator).runClockAhead},
		{name: "the forcing flag still set", procedures: losses, make: (*operator).keepForcingFlag},
		{
			name: "an unreachable store", procedures: []string{restoring, forcing, totalLoss, twoLosses, quorumLoss},
			needs: anArchive, make: (*operator).loseStore,
		},
		{name: "a second writer", procedures: losses, needs: anArchive, make: (*operator).noticeSecondWriter},
		{name: "an unnoticed second writer", procedures: losses, needs: anArchive, make: (*operator).missSecondWriter},
		{name: "the source still set", procedures: []string{restoring}, needs: latest, make: (*operator).keepSource},
		{name: "one disk kept", procedures: []string{restoring}, needsPeers: true, make: (*operator).keepOneDisk},
		{name: "no volume mounted", procedures: []string{powerCut}, needs: latest, make: (*operator).startUnmounted},
		{
			name: "an outdated survivor", procedures: []string{quorumLoss}, needs: savedStates, needsPeers: true,
			make: func(o *operator, _ procedure) { o.loseDisksExcept(o.outdateMinority()) },
		},
		{
			name: "a survivor behind an unreachable store", procedures: []string{quorumLoss}, needs: anArchive,
			needsPeers: true,
			make: func(o *operator, _ procedure) {
				off, held := o.outdateMinority()
				o.unmountArchive()
				o.loseDisksExcept(off, held)
				o.mountArchive()
			},
		},
	}
)

// keepForcingFlag loses the disks while one member still has the flag of an earlier forced start.
func (o *operator) keepForcingFlag(p procedure) {
	o.anyVoter().flags = []string{"--force-new-cluster"}
	p.follow(o)
}

// loseStore lets the clients write on while the archive is out of reach. It returns when a member asks for it, or
// after the procedure.
func (o *operator) loseStore(p procedure) {
	o.awaitSaved(o.endTimeline())
	o.unmountArchive()
	o.takesWrites(o.members)
	p.follow(o)
	o.mountArchive()
}

// keepSource omits the last step of a restore, and later loses every disk. The operator reads the status in between.
func (o *operator) keepSource(procedure) {
	o.restore()
	o.settle()
	o.loseEveryDisk()
	if slices.ContainsFunc(o.members, func(m *machine) bool { return m.flags != nil }) {
		o.returnToLatest()
	}
}

func (o *operator) keepOneDisk(p procedure) {
	o.survivors = []*machine{o.anyVoter()}
	p.follow(o)
	o.checkNothingHeldIsMissing()
}

// outdateMinority stops some voters, and waits until a later revision is saved.
func (o *operator) outdateMinority() (off []*machine, saved int64) {
	off = o.minority()
	o.stop(off...)
	if !o.takesWrites(o.running()) {
		o.fail("check 1: writes stop without %d voters", len(off))
	}
	saved = o.endTimeline(off...)
	o.awaitSaved(saved)
	return off, saved
}

// startUnmounted starts once on empty mount points, and then with the volumes. Each of the two clusters then has writes
// that the other lacks. Once the status has said so, the operator gives up those of either, as in the runbook.
func (o *operator) startUnmounted(procedure) {
	interrupted := o.endTimeline()
	o.awaitSaved(interrupted)
	o.swapVolumes()
	before := o.savedPaths()
	o.load.newTimeline(interrupted)
	o.recoverAsAdvised()
	o.takesWrites(o.members)

	reached := o.endTimeline()
	o.awaitSaved(reached)
	o.swapVolumes()
	interim := o.load.cluster()
	meanwhile := slices.DeleteFunc(o.savedPaths(), func(path string) bool { return slices.Contains(before, path) })
	o.load.newTimeline(reached)
	o.powerOn()
	o.awaitService(o.members...)
	named := o.awaitReportOf(reached)

	o.load.pause()
	if o.cautious {
		o.wipe(o.members...)
		o.load.abandonTimeline()
		o.giveAll(o.settingsFor(named))
		o.startRestored()
		o.returnToLatest()
	} else {
		o.moveAway(meanwhile...)
		o.load.resumeTimeline(interrupted, interim)
		o.load.resume()
	}
	o.checkNothingHeldIsMissing()
	for _, m := range o.members {
		o.check(os.RemoveAll(m.Dir + ".other"))
	}
}

// startSecondWriter starts a copy of the cluster with the same archive, and waits until that has a write of the copy.
func (o *operator) startSecondWriter() (revision int64) {
	m := o.spare[0]
	o.staging, o.spare = m, o.spare[1:]
	m.flags = []string{"--initial-cluster=" + m.Name + "=" + m.Advertised, "--initial-restore=" + o.snapshot(m.Name)}
	o.start(m)
	o.until("a write to the copy", func() bool {
		return m.gives(o.ctx, readyz) && m.call(o.ctx, func(ctx context.Context, c *clientv3.Client) error {
			response, err := c.Delete(ctx, "k", clientv3.WithPrefix())
			if err == nil {
				revision = response.Header.Revision
			}
			return err
		}) == nil
	})
	m.cluster = m.status(o.ctx).Cluster
	o.until("the copy's timeline", func() bool { return o.savedRevision(m.cluster) >= revision })
	return revision
}

// noticeSecondWriter expects a report before the loss. The member that lists the archive does so often after a start.
func (o *operator) noticeSecondWriter(p procedure) {
	revision := o.startSecondWriter()
	first := o.founder()
	o.restart(first)
	o.awaitService(first)
	o.awaitReportOf(revision)
	o.dismissSecondWriter()
	p.follow(o)
}

// missSecondWriter loses the disks without a look at the status.
func (o *operator) missSecondWriter(p procedure) {
	o.startSecondWriter()
	time.Sleep(pick(o.rng, []time.Duration{0, clockSkewMax}, nil))
	p.follow(o)
	o.dismissSecondWriter()
}

// dismissSecondWriter stops the copy, and moves its timeline away.
func (o *operator) dismissSecondWriter() {
	if o.staging == nil {
		return
	}
	o.staging.kill()
	o.moveAway(slices.DeleteFunc(o.savedPaths(), func(path string) bool { return !o.isOfSecondWriter(path) })...)
	o.staging = nil
}

func (o *operator) isOfSecondWriter(timeline string) bool {
	return o.staging != nil && isTimelineOf(timeline, o.staging.cluster)
}
