package reconfig

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
	"sluice/tracing/metrics"
)

// noRecords is an empty database that discards writes.
type noRecords struct{}

func (noRecords) Get(backend.Bucket, []byte) []byte                           { return nil }
func (noRecords) Scan(backend.Bucket, []byte, []byte, func(k, v []byte) bool) {}
func (noRecords) Put(backend.Bucket, []byte, []byte)                          {}
func (noRecords) Delete(backend.Bucket, []byte)                               {}

// cluster has one member per letter, with IDs from 1. A voter is healthy (h), fenced (f), dead (d), paused but connected
// (p), newly connected (n), responding but storing nothing (s), low on space (l) or unstarted (u).
// A learner is healthy (H), fenced (F), dead (D), behind (B), low on space (L), or has 90 % of the log and stores no
// more (S).
type cluster string

func (c cluster) is(id uint64, letters string) bool {
	return id <= uint64(len(c)) && strings.ContainsRune(letters, rune(c[id-1]))
}

// checker returns the Checker of the member local.
func (c cluster) checker(t *testing.T, local uint64) *Checker {
	t.Helper()
	set, err := members.Load(noRecords{}, noRecords{}, local, len(c))
	for id := uint64(1); id <= uint64(len(c)) && err == nil; id++ {
		m := members.Member{ID: id, PeerURLs: []string{fmt.Sprint("http://m:", id)}, IsLearner: c.is(id, "HFDBLS")}
		if !c.is(id, "u") {
			m.Name = "started"
		}
		err = set.Apply(members.Add(m))
	}
	if err != nil {
		t.Fatal(err)
	}
	return &Checker{
		Members: set.Table, SameURL: strings.EqualFold, Log: zap.NewNop(),
		ActiveSince: func(id uint64) time.Time {
			switch {
			case c.is(id, "n"):
				return time.Now().Add(time.Hour) // still new on a slow machine
			case c.is(id, "hfpslHFBLS"):
				return time.Now().Add(-settledAfter)
			}
			return time.Time{}
		},
		Fenced:       func(id uint64) bool { return c.is(id, "fF") },
		LowOnSpace:   func(id uint64) bool { return c.is(id, "lL") },
		Behind:       func(id uint64) bool { return c.is(id, "s") },
		Checks:       func(uint64) bool { return true },
		LearnerLimit: func(*members.Table, members.Member) error { return nil },
		Promoted:     prometheus.NewCounter(prometheus.CounterOpts{Name: "promoted"}),
		NotPromoted:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "refused"}, []string{"reason"}),
	}
}

// atLeader describes change as a leader does once its live followers have responded.
func (c cluster) atLeader(change *raftpb.ConfChange) replicate.Change {
	followers := map[uint64]replicate.Follower{}
	for id := uint64(1); id <= uint64(len(c)); id++ {
		f := replicate.Follower{Match: 95, Responded: c.is(id, "hfnslHFBLS")}
		switch {
		case c.is(id, "Bu"):
			f.Match = 89
		case c.is(id, "sS"):
			f.Match = 94
		}
		followers[id] = f
	}
	return replicate.Change{ConfChange: change, Followers: followers, Last: 100, Stored: followers[1].Match, Committed: 95}
}

func added(learner bool) *raftpb.ConfChange {
	return members.Add(members.Member{ID: 99, PeerURLs: []string{"http://m:99"}, IsLearner: learner})
}

// learnerUpdate returns an update that also states the role, as one beside etcd 3.6 does.
func learnerUpdate(id uint64) *raftpb.ConfChange {
	change := members.Add(members.Member{ID: id, IsLearner: true})
	change.Type = raftpb.ConfChangeUpdateNode.Enum()
	return change
}

func TestLeaderDecidesOnEachKindOfChange(t *testing.T) {
	strict, guard, loose := Policy{Strict: true}, Policy{Guard: true}, Policy{}
	for i, c := range []struct {
		cluster   cluster
		change    *raftpb.ConfChange
		forwarded bool
		waits     bool
		want      error
	}{
		{cluster: "h", change: strict.Attach(added(false))},
		{cluster: "h", change: guard.Attach(added(false)), want: ErrGuarded},
		{cluster: "h", change: guard.Attach(added(true))},
		{cluster: "shh", change: strict.Attach(members.Remove(2)), waits: true, want: ErrUnhealthy},
		{cluster: "hhl", change: strict.Attach(members.Remove(2)), want: ErrUnhealthy},
		{cluster: "hhl", change: strict.Attach(members.Remove(3))},
		{cluster: "lll", change: strict.Attach(members.Remove(3))},
		{cluster: "hld", change: strict.Attach(members.Remove(3))},
		{cluster: "hhl", change: strict.Attach(added(false)), want: ErrUnhealthy},
		{cluster: "hhl", change: strict.Attach(added(true))},
		{cluster: "hhhl", change: strict.Attach(added(false))},
		{cluster: "lll", change: strict.Attach(added(false))},
		{cluster: "hlf", change: strict.Attach(members.Remove(3))},
		{cluster: "hlf", change: strict.Attach(members.Remove(2)), want: ErrUnhealthy},
		{cluster: "hls", change: strict.Attach(members.Remove(3))},
		{cluster: "hfs", change: strict.Attach(members.Remove(3))},
		{cluster: "hhhhl", change: strict.Attach(members.Remove(2))},
		{cluster: "hhp", change: guard.Attach(added(false)), waits: true, want: ErrGuarded},
		{cluster: "hhhu", change: strict.Attach(added(false))},
		{cluster: "hhhuu", change: strict.Attach(added(false)), want: ErrNotEnoughStarted},
		{cluster: "hhhuu", change: strict.Attach(added(false)), forwarded: true, want: ErrNotEnoughStarted},
		{cluster: "hhhuu", change: loose.Attach(added(false))},
		{cluster: "hhn", change: strict.Attach(added(false)), want: ErrUnhealthy},
		{cluster: "hhn", change: strict.Attach(added(false)), forwarded: true},
		{cluster: "hhd", change: strict.Attach(added(true)), want: ErrUnhealthy},
		{cluster: "hhd", change: strict.Attach(added(false)), forwarded: true, waits: true, want: ErrUnhealthy},
		{cluster: "hhp", change: strict.Attach(added(false)), waits: true, want: ErrUnhealthy},

		{cluster: "h", change: loose.Attach(members.Remove(1)), want: ErrNotEnoughStarted},
		{cluster: "hhp", change: strict.Attach(members.Remove(2)), waits: true, want: ErrUnhealthy},
		{cluster: "hhp", change: strict.Attach(members.Remove(3))},
		{cluster: "hnd", change: strict.Attach(members.Remove(3))},
		{cluster: "hfd", change: strict.Attach(members.Remove(3))},
		{cluster: "hhu", change: strict.Attach(members.Remove(2)), want: ErrNotEnoughStarted},
		{cluster: "hhdH", change: strict.Attach(members.Remove(4))},
		{cluster: "hhd", change: strict.Attach(members.Remove(99))}, // apply refuses it

		{cluster: "hhs", change: strict.Attach(members.Remove(2)), waits: true, want: ErrUnhealthy},
		{cluster: "hhs", change: strict.Attach(members.Remove(3))},
		{cluster: "hhs", change: strict.Attach(added(false)), waits: true, want: ErrUnhealthy},
		{cluster: "hhs", change: strict.Attach(added(true))},

		{cluster: "hH", change: strict.Attach(members.Promote(2))},
		{cluster: "hndH", change: strict.Attach(members.Promote(4))},
		{cluster: "hD", change: loose.Attach(members.Promote(2)), waits: true, want: members.ErrLearnerNotReady},
		{cluster: "hB", change: strict.Attach(members.Promote(2)), want: members.ErrLearnerNotReady},
		{cluster: "hF", change: strict.Attach(members.Promote(2)), want: members.ErrLearnerNotReady},
		{cluster: "hS", change: strict.Attach(members.Promote(2)), waits: true, want: members.ErrLearnerNotReady},
		{cluster: "hS", change: loose.Attach(members.Promote(2)), waits: true, want: members.ErrLearnerNotReady},
		{cluster: "hL", change: strict.Attach(members.Promote(2)), want: members.ErrLearnerNotReady},
		{cluster: "lH", change: strict.Attach(members.Promote(2))}, // the way to a larger volume
		{cluster: "hhlH", change: strict.Attach(members.Promote(4))},
		{cluster: "hl", change: strict.Attach(members.Promote(2)), want: members.ErrNotLearner},
		{cluster: "hppH", change: strict.Attach(members.Promote(4)), waits: true, want: ErrUnhealthy},
		{cluster: "hh", change: strict.Attach(members.Promote(2)), want: members.ErrNotLearner},
		{cluster: "hh", change: strict.Attach(members.Promote(99)), want: members.ErrIDNotFound},

		{cluster: "hhd", change: strict.Attach(members.Update(2, []string{"HTTP://m:2"}))},
		{cluster: "hhd", change: loose.Attach(members.Update(2, []string{"HTTP://m:3"})), want: members.ErrPeerURLExists},
		{cluster: "hH", change: loose.Attach(learnerUpdate(2))},
		{cluster: "hh", change: loose.Attach(learnerUpdate(2)), want: ErrUnhealthy},
		{cluster: "h", change: loose.Attach(&raftpb.ConfChange{Context: []byte("{")}), want: errMalformed},
	} {
		checker, change := c.cluster.checker(t, 1), c.cluster.atLeader(c.change)
		change.Forwarded = c.forwarded
		waits, err := checker.Check(change)
		change.Overdue = true
		if waits {
			_, err = checker.Check(change)
		}
		if waits != c.waits || !errors.Is(err, c.want) {
			t.Errorf("row %d, %s: waited %t and got %v, want %t and %v", i, c.cluster, waits, err, c.waits, c.want)
		}
	}
}

func TestFenceRefusesOnlyChangesThatRelyMoreOnFencedVoters(t *testing.T) {
	type allowed struct{ addVoter, addLearner, removeFirst bool }
	for c, want := range map[cluster]allowed{
		"hhh": {true, true, true}, "hhd": {false, false, false}, "fhd": {false, false, false},
		"fh": {true, true, true}, "hf": {true, true, false},
		"fhh": {false, true, true}, "hhf": {false, true, false},
		"ffh": {true, true, true}, "hff": {true, true, false},
		"hhhf": {true, true, true}, "ffhhd": {true, true, true}, "fhhhd": {false, true, true},
	} {
		passes := func(change *raftpb.ConfChange) bool {
			return c.checker(t, 2).Early(Policy{Strict: true}.Attach(change)) == nil
		}
		if got := (allowed{passes(added(false)), passes(added(true)), passes(members.Remove(1))}); got != want {
			t.Errorf("%s: got %+v, want %+v", c, got, want)
		}
	}
}

func TestChangeWithoutAPolicyGetsTheMembersOwn(t *testing.T) {
	const c = cluster("hhhuu")
	for strict, want := range map[bool]error{true: ErrNotEnoughStarted, false: nil} {
		checker := c.checker(t, 1)
		checker.Strict = strict
		if _, err := checker.Check(c.atLeader(added(false))); !errors.Is(err, want) {
			t.Errorf("strict %t: got %v, want %v", strict, err, want)
		}
	}
}

func TestFollowerForwardsAPromotionOnlyToALeaderThatChecksIt(t *testing.T) {
	checker := cluster("hhH").checker(t, 2)
	checker.Checks = func(id uint64) bool { return id == 1 }
	for leader, want := range map[uint64]error{1: nil, 7: ErrAskLeader} {
		change := replicate.Change{ConfChange: Policy{}.Attach(members.Promote(3)), Leader: leader}
		if wait, err := checker.Check(change); wait || !errors.Is(err, want) {
			t.Errorf("leader %d: got %t and %v, want %v", leader, wait, err, want)
		}
	}
}

func TestFollowerKeepsADeadLearnerFromALeaderThatWouldPromoteIt(t *testing.T) {
	checker := cluster("hhD").checker(t, 2)
	checker.Checks = func(uint64) bool { return false }
	change := replicate.Change{ConfChange: Policy{}.Attach(members.Promote(3)), Leader: 1}
	if _, err := checker.Check(change); !errors.Is(err, members.ErrLearnerNotReady) {
		t.Errorf("got %v", err)
	}
}

func TestFollowerKeepsALearnerThatIsLowOnSpaceFromAnyLeader(t *testing.T) {
	for _, checks := range []bool{false, true} {
		checker := cluster("hhL").checker(t, 2)
		checker.Checks = func(uint64) bool { return checks }
		change := replicate.Change{ConfChange: Policy{}.Attach(members.Promote(3)), Leader: 1}
		if _, err := checker.Check(change); !errors.Is(err, members.ErrLearnerNotReady) {
			t.Errorf("the leader checks: %t; got %v", checks, err)
		}
	}
}

func TestLeaderCountsEachForwardedPromotionOnceItHasAnOutcome(t *testing.T) {
	const c = cluster("hHD")
	checker := c.checker(t, 1)
	for _, policy := range []Policy{{}, {Count: true}} {
		dead, ready := c.atLeader(policy.Attach(members.Promote(3))), c.atLeader(policy.Attach(members.Promote(2)))
		overdue := dead
		overdue.Overdue = true
		for _, change := range []replicate.Change{dead, dead, overdue, ready} {
			_, _ = checker.Check(change)
		}
		if n := metrics.Value(checker.Promoted); n != 0 {
			t.Errorf("%v promotions are counted before they are applied", n)
		}
		checker.Count(ready.ConfChange, nil)
	}
	refused := checker.NotPromoted.WithLabelValues(members.ErrLearnerNotReady.Error())
	if ok, failed := metrics.Value(checker.Promoted), metrics.Value(refused); ok != 1 || failed != 1 {
		t.Errorf("counted %v successes and %v failures, want one each", ok, failed)
	}
}

func TestRefusalLogsTheFencedAndTheDeadVoters(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	checker := cluster("hfd").checker(t, 1)
	checker.Log = zap.New(core)
	err := checker.Early(Policy{Strict: true}.Attach(members.Remove(2)))
	if !errors.Is(err, ErrUnhealthy) || logs.Len() != 1 {
		t.Fatalf("got %v and %d log lines", err, logs.Len())
	}
	fields := logs.All()[0].ContextMap()
	if got := fmt.Sprint(fields["fenced-voters"], fields["disconnected-voters"]); got != "[2] [3]" {
		t.Errorf("logged %v", fields)
	}
}

func TestPolicyAndRefusalsSurviveTheWire(t *testing.T) {
	for _, want := range []Policy{{}, {Strict: true}, {Guard: true}, {Strict: true, Guard: true}} {
		var decoded raftpb.ConfChange
		data, err := proto.Marshal(want.Attach(members.Remove(7)))
		if err = errors.Join(err, proto.Unmarshal(data, &decoded)); err != nil {
			t.Fatal(err)
		}
		if got, ok := policyOf(&decoded); !ok || got != want || decoded.GetNodeId() != 7 {
			t.Errorf("got %+v, %t from %v, want %+v", got, ok, &decoded, want)
		}
	}
	if err := Recognize(errors.New(ErrUnhealthy.Error())); !errors.Is(err, ErrUnhealthy) {
		t.Errorf("%v was not recognized", err)
	}
}
