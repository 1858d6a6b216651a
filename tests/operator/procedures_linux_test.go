package operator

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// procedure is one of the manual's.
type procedure struct {
	name                               string
	follow                             func(*operator)
	adds                               int // voters
	needsPeers, needsArchive, stopsAll bool
}

const totalLoss = "losing every disk"

var (
	founding   = procedure{name: "founding", follow: (*operator).startAll}
	procedures = []procedure{
		{name: "a rolling restart", follow: func(o *operator) { o.restartInTurn(o.members) }},
		{name: "new disks in turn", follow: (*operator).replaceDisks, needsPeers: true},
		{name: "growing", follow: (*operator).grow, adds: 2},
		{name: "shrinking", follow: (*operator).shrink, adds: -2, needsPeers: true},
		{name: "restoring", stopsAll: true, follow: func(o *operator) {
			o.restore()
			o.giveAll(nil)
		}},
		{name: "forcing", stopsAll: true, needsPeers: true, follow: func(o *operator) { o.force(o.anyVoter(), false) }},
		{name: totalLoss, follow: (*operator).loseEveryDisk, stopsAll: true, needsArchive: true},
	}
)

func (o *operator) startAll() {
	o.start(o.shuffled(o.members)...)
	o.load.resume()
	o.await(o.members...)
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

// restore leaves its setting in place. It returns the revision of the backup.
func (o *operator) restore() (revision int64) {
	revision = o.endTimeline()
	backup := o.path(fmt.Sprint(revision, ".db"))
	o.until("a snapshot", func() bool {
		return o.shell("etcdctl --endpoints " + o.anyVoter().Client + " snapshot save " + backup)
	})
	o.takesWrites(o.members) // the runbook loses this one
	o.wipe(o.members...)
	o.load.newTimeline(revision)
	o.giveAll([]string{"--initial-restore=" + backup})
	o.startAll()
	return revision
}

func (o *operator) force(survivor *machine, leaveFlag bool) {
	revision, others := o.endTimeline(), without(o.members, survivor)
	o.wipe(others...)
	o.stop(survivor)
	o.load.newTimeline(revision)
	survivor.flags = []string{"--force-new-cluster"}
	o.start(survivor)
	o.load.resume()
	if o.await(survivor); !leaveFlag {
		survivor.flags = nil
		o.restartInTurn([]*machine{survivor})
	}
	if o.start(others...); !leaveFlag {
		o.await(others...)
	}
}

func (o *operator) loseEveryDisk() {
	revision := o.endTimeline()
	archived := regexp.MustCompile(fmt.Sprintf(`\b%d\b`, revision))
	o.until("the archive", func() bool {
		time.Sleep(time.Second)
		out, _ := exec.CommandContext(o.ctx, o.members[0].Program, "archive", "list", o.path("archive")).Output()
		return archived.Match(out)
	})
	o.wipe(o.members...)
	o.load.newTimeline(revision)
	o.startAll()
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

// forgetOtherClusters deletes the timelines and the writes of clusters that a slip has started.
func (o *operator) forgetOtherClusters() {
	timelines, _ := os.ReadDir(o.path("archive"))
	for _, timeline := range timelines {
		if !regexp.MustCompile("-0*" + o.home + "-").MatchString(timeline.Name()) {
			o.check(os.RemoveAll(o.path("archive/" + timeline.Name())))
		}
	}
	o.load.keepCluster(o.home)
	o.load.resume()
}
