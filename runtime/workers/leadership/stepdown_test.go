package leadership

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const (
	testHeartbeat = 100 * time.Millisecond
	never         = 24 * time.Hour
)

// leader is member 1 and its view of the cluster. Its transfers never complete.
type leader struct {
	Raft
	Network

	own     condition       // with slowDisk, its write of the first entry never returns
	peers   []time.Duration // how long members 2, 3, ... take to acknowledge an entry
	learner uint64
	// The conditions of members 2, 3, ...: as announced, and as a fresh request finds them.
	announced, actual []condition

	table      *members.Table
	began      time.Time
	appended   []time.Time
	transfers  []time.Duration // since began
	successors []uint64
}

func (*leader) LeaderTerm() uint64             { return 1 }
func (*leader) Changed() <-chan struct{}       { return nil }
func (*leader) TransferTimeout() time.Duration { return time.Second }
func (*leader) RunsSluice(uint64) bool         { return true }
func (l *leader) ActiveSince(uint64) time.Time { return l.began }
func (l *leader) Members() *members.Table      { return l.table }
func (l *leader) Log() (first, last uint64)    { return 1, uint64(len(l.appended)) }

func (*leader) Standing() replicate.Standing {
	return replicate.Standing{Leader: 1, Term: 1, Leading: true}
}

func (l *leader) Status() raft.Status {
	status := raft.Status{Progress: map[uint64]tracker.Progress{1: {}}}
	status.HardState = &raftpb.HardState{Term: new(uint64(1)), Commit: new(uint64(1))}
	for i, delay := range l.peers {
		id := uint64(i + 2)
		p := tracker.Progress{IsLearner: id == l.learner, State: tracker.StateReplicate}
		for _, at := range l.appended {
			if time.Since(at) >= delay {
				p.Match++
			}
		}
		status.Progress[id] = p
	}
	return status
}

func (l *leader) ProposeAs(context.Context, uint64, []*raftpb.Entry) error {
	l.appended = append(l.appended, time.Now())
	return nil
}

func (l *leader) TransferIn(_ context.Context, _, to uint64) error {
	l.transfers, l.successors = append(l.transfers, time.Since(l.began)), append(l.successors, to)
	return nil
}

func (c condition) status() announce.Status {
	space := announce.Space{Low: c == lowSpace || c == criticalSpace, Critical: c == criticalSpace}
	return announce.Status{Fenced: c == fenced, SlowDisk: c == slowDisk, Space: &space}
}

func (l *leader) Peer(id uint64) (announce.Status, bool) {
	if id == 1 || l.announced == nil {
		return announce.Status{}, false
	}
	return l.announced[id-2].status(), true
}

func (l *leader) Fetch(_ context.Context, id uint64) (announce.Status, error) {
	if l.actual != nil {
		l.announced[id-2] = l.actual[id-2]
	}
	status, _ := l.Peer(id)
	return status, nil
}

func (l *leader) stall() time.Duration {
	if took := time.Since(l.began); l.own == slowDisk && took > time.Second {
		return took
	}
	return 0
}

type noRecords struct{}

func (noRecords) Get(backend.Bucket, []byte) []byte                           { return nil }
func (noRecords) Scan(backend.Bucket, []byte, []byte, func(k, v []byte) bool) {}
func (noRecords) Put(backend.Bucket, []byte, []byte)                          {}
func (noRecords) Delete(backend.Bucket, []byte)                               {}

func newTable(t *testing.T, size int, learner uint64) *members.Table {
	set, err := members.Load(noRecords{}, noRecords{}, 1, 1)
	for id := uint64(1); err == nil && id <= uint64(size); id++ {
		urls := []string{fmt.Sprint("http://127.0.0.1:", id)}
		err = set.Apply(members.Add(members.Member{ID: id, PeerURLs: urls, IsLearner: id == learner}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return set.Table()
}

// run checks once per heartbeat for d of virtual time, and returns the Controller.
func (l *leader) run(t *testing.T, d time.Duration) (c *Controller) {
	l.table = newTable(t, len(l.peers)+1, l.learner)
	bubble.Test(t, func(t *testing.T) {
		l.began, l.appended = time.Now(), []time.Time{time.Now()}
		env := worker.Env{ID: 1, Log: zap.NewNop(), Heartbeat: testHeartbeat, Election: time.Second, RequestTimeout: never}
		c = New(env, Config{
			Raft: l, Network: l, Board: l, Stall: l.stall, Lifetime: context.Background,
			Urgent: func() bool { return true },
			Fenced: func() bool { return l.own == fenced },
			Space:  func() *announce.Space { return l.own.status().Space },
		})
		s := stepDown{Controller: c, commit: 1}
		for ; time.Since(l.began) <= d; wait.Advance(testHeartbeat) {
			s.check(t.Context())
		}
	})
	return c
}

// firstSuccessor returns the target of the first transfer within a minute, or 0.
func (l *leader) firstSuccessor(t *testing.T) uint64 {
	l.run(t, time.Minute)
	if len(l.successors) == 0 {
		return 0
	}
	return l.successors[0]
}

func TestLeaderStepsDownOnlyBeyondTheStallLimit(t *testing.T) {
	l := leader{own: slowDisk, peers: []time.Duration{0, 0}}
	l.run(t, 2*time.Second)
	// One check detects the stall, and the next one sees the peers' responses.
	if want := []time.Duration{time.Second + 2*testHeartbeat}; !slices.Equal(l.transfers, want) {
		t.Errorf("transfers after %v, want %v", l.transfers, want)
	}
}

func TestStalledLeaderNeedsAQuorumOfFasterVoters(t *testing.T) {
	for name, c := range map[string]struct {
		leader leader
		want   uint64
	}{
		"all stalled":            {leader{peers: []time.Duration{never, never}}, 0},
		"one fast peer of two":   {leader{peers: []time.Duration{0, never}}, 0},
		"the only other voter":   {leader{peers: []time.Duration{0}}, 0},
		"a learner is no voter":  {leader{peers: []time.Duration{0, never, 0}, learner: 4}, 0},
		"three fast of four":     {leader{peers: []time.Duration{never, 0, 0, 0}}, 3},
		"slow, but much quicker": {leader{peers: []time.Duration{2 * time.Second, 3 * time.Second}}, 2},
	} {
		c.leader.own = slowDisk
		if got := c.leader.firstSuccessor(t); got != c.want {
			t.Errorf("%s: successor %d, want %d", name, got, c.want)
		}
	}
}

// Such a successor hands back as soon as it can, which is only worth it if the leader's disk hangs.
func TestOnlyAHungLeaderYieldsToACriticalVolume(t *testing.T) {
	l := leader{own: slowDisk, peers: []time.Duration{0, 0}, announced: []condition{criticalSpace, criticalSpace}}
	l.run(t, 15*time.Second)
	if len(l.transfers) == 0 || l.transfers[0] < hungElections*time.Second {
		t.Errorf("transfers after %v", l.transfers)
	}
}

func TestUnfitLeaderWaitsForASuccessorThatHasCaughtUp(t *testing.T) {
	for _, own := range []condition{criticalSpace, fenced} {
		l := leader{own: own, peers: []time.Duration{never, 5 * time.Second}, announced: []condition{healthy, slowDisk}}
		if got := l.firstSuccessor(t); got != 3 || l.transfers[0] < 5*time.Second {
			t.Errorf("condition %d: transfers to %v after %v", own, l.successors, l.transfers)
		}
	}
}

func TestStoppingLeaderPrefersASuccessorWithRoom(t *testing.T) {
	l := leader{peers: []time.Duration{0, 0, 0}, announced: []condition{criticalSpace, fenced, healthy}}
	c := l.run(t, 0)
	var got []uint64
	for _, s := range c.successors() {
		got = append(got, s.id)
	}
	if want := []uint64{4, 2}; !slices.Equal(got, want) {
		t.Errorf("successors %v, want %v", got, want)
	}
}

func TestFailedHandoversBackOffAndTryTheOtherVoter(t *testing.T) {
	for _, own := range []condition{slowDisk, criticalSpace, fenced} {
		l := leader{own: own, peers: []time.Duration{0, 0}}
		l.run(t, 110*time.Second)
		var pauses []int
		for i := 1; i < len(l.transfers); i++ {
			pauses = append(pauses, int((l.transfers[i]-l.transfers[i-1]-l.TransferTimeout())/time.Second))
		}
		if want := []int{2, 4, 8, 16, 32, 32}; !slices.Equal(pauses, want) || l.successors[0] == l.successors[1] {
			t.Errorf("condition %d: pauses of %v seconds, want %v; successors %v", own, pauses, want, l.successors)
		}
	}
}
