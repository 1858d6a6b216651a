package archive

import (
	"testing"
	"time"

	"sluice/runtime/workers/announce"
)

func TestRetentionFollowsWhatTheMembersAnnounce(t *testing.T) {
	type announced = map[uint64]announce.Keeps
	const short, long = time.Minute, time.Hour
	c := core{id: 1, keep: short}
	for _, step := range []struct {
		name  string
		keeps announced
		want  time.Duration
	}{
		{"older peers", announced{1: nil, 2: nil, 3: nil}, short},
		{"a peer remembers one that is down", announced{1: nil, 2: {2: short, 3: long}, 3: nil}, long},
		{"both are down", announced{1: nil, 2: nil, 3: nil}, long},
		{"a peer remembers less", announced{1: nil, 2: {2: short, 3: short}, 3: nil}, long},
		{"the member itself says less", announced{1: nil, 2: {1: long, 2: short, 3: long}, 3: {3: short}}, short},
		{"one keeps everything", announced{1: nil, 2: {2: long}, 3: {3: 0}}, 0},
		{"it is removed", announced{1: nil, 2: {2: long, 3: 0}}, long},
	} {
		c.learnKeeps(cluster{ready: true, keeps: step.keeps})
		if c.retention() != step.want {
			t.Errorf("%s: the retention is %v, want %v", step.name, c.retention(), step.want)
		}
	}
	c.learnKeeps(cluster{})
	if c.retention() != long {
		t.Errorf("a member that has not joined yet forgets the retention: %v", c.retention())
	}
}

func TestStartingMemberHearsItsPeersBeforeItPrunes(t *testing.T) {
	c := core{id: 1, keep: time.Hour, election: time.Second, backlog: backlog{marks: []mark{{}}, archived: 1}}
	c.claim.at, c.ages = start, ages{Running: time.Hour, Bases: []announce.BaseAge{{Index: 1}}}
	in := cluster{now: start, leader: 1, members: 3, ready: true}
	atOnce := c.step(in).prune != 0
	in.now = start.Add(hearingElections * c.election)
	if later := c.step(in).prune != 0; atOnce || !later {
		t.Errorf("pruned at once %t, later %t", atOnce, later)
	}
}
