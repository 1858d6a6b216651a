//go:build integration || long

package operator

import (
	"context"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// procedure is one of the manual's.
type procedure struct {
	name                 string
	follow               func(*operator)
	adds                 int // voters
	needs                settings
	needsPeers, stopsAll bool
}

// These stop the whole cluster.
const (
	restoring, forcing, powerCut     = "restoring", "forcing", "a power cut"
	totalLoss, twoLosses, quorumLoss = "losing every disk", "two losses in a row", "losing most disks"
)

var (
	founding   = procedure{name: "founding", follow: (*operator).startAll}
	procedures = []procedure{
		{name: "a rolling restart", follow: func(o *operator) { o.restartInTurn(o.members) }},
		{name: "new disks in turn", follow: (*operator).replaceDisks, needsPeers: true},
		{name: "growing", follow: (*operator).grow, adds: 2},
		{name: "shrinking", follow: (*operator).shrink, adds: -2, needsPeers: true},
		{name: restoring, stopsAll: true, follow: func(o *operator) {
			o.restore()
			o.returnToLatest()
		}},
		{name: forcing, stopsAll: true, needsPeers: true, follow: func(o *operator) { o.force(o.anyVoter(), false) }},
		{name: powerCut, stopsAll: true, follow: (*operator).startAll},
		{name: totalLoss, stopsAll: true, needs: latest, follow: (*operator).loseEveryDisk},
		{name: twoLosses, stopsAll: true, needs: latest, follow: func(o *operator) {
			o.loseEveryDisk()
			o.takesWrites(o.members)
			o.loseEveryDisk()
		}},
		{name: quorumLoss, stopsAll: true, needsPeers: true, follow: func(o *operator) {
			o.loseDisksExcept(o.minority(), o.endTimeline())
		}},
	}
)

func (o *operator) startAll() {
	o.powerOn()
	o.await(o.members...)
}

// powerOn first kills all members that still run.
func (o *operator) powerOn() {
	for _, m := range o.members {
		m.kill()
	}
	o.start(o.shuffled(o.members)...)
	o.load.resume()
}

func (o *operator) giveAll(flags []string) {
	for _, m := range o.members {
		m.flags = flags
	}
}

func (o *operator) restartInTurn(list []*machine) {
	for _, m := range o.shuffled(list) {
		o.restart(m)
		o.await(m)
	}
}

func (o *operator) replaceDisks() {
	for _, m := range o.shuffled(o.members) {
		o.stop(m)
		o.wipe(m)
		o.start(m)
		o.await(m)
	}
}

func (o *operator) grow() {
	o.remove(o.withRole("standby")...)
	old := o.members
	added := []*machine{o.add("voter"), o.add("voter")}
	o.restartInTurn(old) // with the longer list
	o.start(added...)
	o.await(added...)
}

func (o *operator) shrink() {
	o.remove(o.withRole("standby")...)
	o.remove(o.shuffled(without(o.withRole("voter"), o.victim))[:2]...)
}

// remove believes that a removal is safe if it is accepted.
func (o *operator) remove(list ...*machine) {
	for _, gone := range list {
		o.say("removes %s", gone.Name)
		o.members, o.strays = without(o.members, gone), append(o.strays, gone)
		o.until("the removal of "+gone.Name, func() bool {
			return o.anyVoter().call(o.ctx, func(ctx context.Context, c *clientv3.Client) error {
				listed, err := c.MemberList(ctx)
				for i := 0; err == nil && i < len(listed.Members); i++ {
					if m := listed.Members[i]; m.Name == gone.Name {
						_, err = c.MemberRemove(ctx, m.ID)
					}
				}
				return err
			}) == nil
		})
		o.stop(gone)
		if gone.role == "voter" && !o.takesWrites(o.running()) {
			o.fail("check 1: writes have stopped after the accepted removal of %s", gone.Name)
		}
	}
}

// keepOnlyHome is the runbook for two clusters: the members of the others are replaced, and their writes given up.
func (o *operator) keepOnlyHome() {
	o.load.pause()
	var stray []*machine
	for _, m := range o.members {
		if cluster := m.status(o.ctx).Cluster; m != o.victim && cluster != o.home {
			stray = append(stray, m)
		}
	}
	o.wipe(stray...)
	o.start(stray...)
	o.forgetOtherClusters()
}

// forgetOtherClusters deletes the timelines and the writes of clusters that a slip has started, and all backups.
func (o *operator) forgetOtherClusters() {
	timelines, _ := os.ReadDir(o.path("archive"))
	for _, timeline := range timelines {
		if !isTimelineOf(timeline.Name(), o.home) {
			o.check(os.RemoveAll(o.path("archive/" + timeline.Name())))
		}
	}
	for _, backup := range o.backups() {
		o.check(os.RemoveAll(backup))
	}
	o.load.keepCluster(o.home)
	o.load.resume()
}
