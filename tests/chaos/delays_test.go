//go:build integration || long

package chaos

import (
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// lateFaults make messages late without losing them. Each takes the leader and the followers in a random order, and
// leaves it to the caller to heal the links.
var lateFaults = []struct {
	name string
	run  func(d *disturber, leader *process.Daemon, followers []*process.Daemon)
}{
	{"a paused leader that then receives old messages", (*disturber).deposeUnnoticed},
	{"a different delay in each direction", func(d *disturber, _ *process.Daemon, _ []*process.Daemon) {
		d.delayAtRandom(800 * time.Millisecond)
		time.Sleep(2 * time.Second)
	}},
	{"a leader that hears late", func(d *disturber, leader *process.Daemon, followers []*process.Daemon) {
		for _, m := range followers {
			d.c.Links.DelayOneWay(m.Name, leader.Name, d.upTo(2*time.Second))
		}
		time.Sleep(2 * time.Second)
	}},
	{"a leader that is heard late", func(d *disturber, leader *process.Daemon, followers []*process.Daemon) {
		for _, m := range followers {
			d.c.Links.Hold(leader.Name, m.Name)
		}
		d.sleep(4 * time.Second)
	}},
	{"pauses under delays", func(d *disturber, leader *process.Daemon, followers []*process.Daemon) {
		d.delayAtRandom(300 * time.Millisecond)
		d.freeze(followers[0])
		d.freeze(leader)
	}},
}

func (d *disturber) upTo(most time.Duration) time.Duration {
	return time.Duration(d.rng.Int64N(int64(most)))
}

func (d *disturber) delayAtRandom(most time.Duration) {
	for _, from := range d.c.Members {
		for _, to := range d.c.Members {
			d.c.Links.DelayOneWay(from.Name, to.Name, d.upTo(most))
		}
	}
}

// deposeUnnoticed pauses the leader for an election. After it resumes, it first receives what each follower sent before
// the election, so it still seems to have a quorum.
func (d *disturber) deposeUnnoticed(leader *process.Daemon, followers []*process.Daemon) {
	const step = 200 * time.Millisecond
	d.c.Links.Hold(followers[1].Name, leader.Name)
	d.sleep(step)
	for _, m := range followers {
		d.c.Links.Hold(leader.Name, m.Name)
	}
	d.sleep(step)
	d.c.Links.Hold(followers[0].Name, leader.Name)
	testkit.Check(d.t, leader.Signal(syscall.SIGSTOP))
	time.Sleep(4 * step)
	beforeElection := time.Now()
	time.Sleep(2 * time.Second)
	testkit.Check(d.t, leader.Signal(syscall.SIGCONT))
	for _, m := range followers {
		time.Sleep(step)
		d.c.Links.HoldSince(m.Name, leader.Name, beforeElection)
	}
	time.Sleep(step)
}

// Every fault meets a leader of each kind. The checks are those of TestFaults.
//
// There is only one member of etcd 3.6, because that build repeats its own read-index requests under one context. Two
// of them could cause a stale read without Sluice's help.
func TestMixedClusterIsLinearizableUnderPausesAndDelays(t *testing.T) {
	t.Parallel()
	for _, members := range []string{"etcd3.6,sluice,sluice", "etcd,sluice,sluice", "etcd,etcd,sluice"} {
		t.Run(members, func(t *testing.T) {
			t.Parallel()
			s := seed(t)
			c := cluster(t, true, programs(t, strings.Split(members, ",")...), snapshots...)
			testkit.NameLinks(t, c)
			d := &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(s, 1))}
			tr := start(t, c, s)
			for round := range *roundsFlag {
				f := lateFaults[round%len(lateFaults)]
				for _, leader := range []*process.Daemon{c.Members[0], c.Members[2]} {
					lead(t, c, leader)
					awaitOperations(t, tr.Done, 30)
					followers := slices.DeleteFunc(slices.Clone(c.Members), func(m *process.Daemon) bool {
						return m == leader
					})
					d.rng.Shuffle(len(followers), func(i, j int) {
						followers[i], followers[j] = followers[j], followers[i]
					})
					t.Logf("round %d, led by %s: %s", round, leader.Name, f.name)
					f.run(d, leader, followers)
					c.Links.Heal()
					d.await()
				}
			}
			judge(t, c, tr)
		})
	}
}
