package space

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply"
	"sluice/stages/propose"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

func startMember(t *testing.T, free int64) *member {
	m := startCluster(t, 1, 0).members[0]
	m.free.Store(free)
	return m
}

func TestDefaultReserveSuitsTheVolume(t *testing.T) {
	for budget, want := range map[int64]int64{24: 8, 64: 16, 800: 100, 1 << 20: 512} {
		if got := defaultReserve(budget * mebibyte); got != want*mebibyte {
			t.Errorf("%d MiB: reserve of %d bytes, want %d MiB", budget, got, want)
		}
	}
}

func TestDefaultReserveShrinksOnlyWhenAnotherProgramFillsTheVolume(t *testing.T) {
	s := fakeVolumes(t, Config{}, nil)
	for _, step := range []struct{ free, database, reserve int64 }{
		{8000, 0, 512},
		{800, 800, 200},
		{100, 1500, 200},
		{20, 4, 16},
		{0, 4, 16},
		{1596, 4, 200},
	} {
		s.stat = func(string) (uint64, int64, error) { return 1, step.free * mebibyte, nil }
		s.load = func() Load { return Load{Database: step.database * mebibyte} }
		if got := s.read().volumes[0].reserve; got != step.reserve*mebibyte {
			t.Errorf("%+v: reserve of %d MiB", step, got/mebibyte)
		}
	}
}

func TestWriteWaitsForEarlierWritesAndIsRejectedOnlyIfItCannotFit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, testReserve+3*mebibyte)
		m.freePages.Store(testReserve) // scattered ones
		if err := m.Admit(t.Context(), nil, mebibyte); err != nil {
			t.Fatal(err)
		}
		if err := m.Admit(t.Context(), nil, 1); !errors.Is(err, propose.ErrTooManyRequests) || m.alarm.Load() {
			t.Fatalf("behind a write that never ends: %v, alarm %t", err, m.alarm.Load())
		}
		time.AfterFunc(time.Second, func() { m.Done(mebibyte) })
		var got, want tracing.Trip
		began := tracing.Clock()
		if err := m.Admit(t.Context(), &got, mebibyte); err != nil {
			t.Fatal(err)
		}
		want.Waited(string(Gate), began, tracing.Clock())
		if stats := m.Gate.Stats(); !reflect.DeepEqual(got, want) || stats.Wait < time.Second || stats.Waiting != 0 {
			t.Errorf("the wait is not recorded: gate %+v, trip %+v", stats, got)
		}
		m.Done(mebibyte)
		if err := m.Admit(t.Context(), nil, mebibyte+1); !errors.Is(err, apply.ErrNoSpace) {
			t.Fatalf("got %v, want ErrNoSpace", err)
		}
		m.expectAlarm(t, true)
		m.freePages.Add(testReserve / 2) // a compaction
		m.expectAlarm(t, false)
	})
}

func TestAlarmFollowsTheFreeSpace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, testReserve)
		m.expectAlarm(t, false)
		m.free.Add(-1)
		m.expectAlarm(t, true)
		m.alarm.Store(false) // disarmed too early
		m.expectAlarm(t, true)
		m.free.Store(testReserve + testReserve/4 - 1)
		m.expectAlarm(t, true)
		m.free.Add(1)
		m.expectAlarm(t, false)
	})
}

func TestVoterThatIsNeededForTheAlarmUsesItsFloor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		c.setFree(ampleBytes, 4*mebibyte, 4*mebibyte)
		wait.Advance(time.Second)
		if m := c.members[1]; !m.accept(mebibyte, 0, true) || m.behind() || m.accept(2*mebibyte, 0, true) {
			t.Error("a needed voter must accept exactly the entries that fit its volume")
		}
		if c.members[2].accept(mebibyte, 0, false) {
			t.Error("a leader accepted a proposal into its floor")
		}
	})
}

func TestPeersAndCopiesStopAtTheFloor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startCluster(t, 3, 0).members[1]
		m.free.Store(testReserve/3 + 5*mebibyte)
		m.unflushed.Store(mebibyte)
		if !m.accept(mebibyte, 0, true) || m.accept(mebibyte+1, 0, true) || m.accept(mebibyte, 1, true) {
			t.Error("entries must be accepted exactly as far as the floor")
		}
		if m.volumes.CheckCopy(3*mebibyte) != nil || m.volumes.CheckCopy(3*mebibyte+1) == nil {
			t.Error("a copy must be allowed exactly as far as the floor")
		}
		m.free.Store(4 * mebibyte)
		if !m.accept(smallBytes, 0, true) || m.accept(smallBytes+1, 0, true) {
			t.Error("only small entries may go below the floor")
		}
	})
}

func TestBrokenLinkOfACriticalMemberRaisesNoAlarm(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		c.members[1].cutFrom.Store(3)
		c.members[2].cutFrom.Store(2)
		c.setFree(ampleBytes, ampleBytes, criticalBytes)
		wait.Advance(time.Minute)
		if raises := c.raises.Load(); raises > 0 {
			t.Errorf("%d alarms, although the leader and a follower have room", raises)
		}
	})
}

func TestAlarmIsRaisedOnlyIfTooFewVotersHaveRoom(t *testing.T) {
	const down, etcd = -1, -2
	for name, c := range map[string]struct {
		free     []int64
		learners int
		want     bool
	}{
		"one of three is low":             {free: []int64{ampleBytes, ampleBytes, lowBytes}},
		"one of three is full":            {free: []int64{ampleBytes, ampleBytes, 0}},
		"the leader is full":              {free: []int64{0, ampleBytes, ampleBytes}},
		"learners are full":               {free: []int64{ampleBytes, 0, 0}, learners: 2},
		"two of five are full":            {free: []int64{ampleBytes, ampleBytes, ampleBytes, 0, 0}},
		"one is low and one is down":      {free: []int64{ampleBytes, lowBytes, down}},
		"one is full beside etcd":         {free: []int64{0, etcd, etcd}},
		"one is full without a quorum":    {free: []int64{0, down, down}},
		"one of two is low":               {free: []int64{ampleBytes, lowBytes}, want: true},
		"two of three are low":            {free: []int64{ampleBytes, lowBytes, lowBytes}, want: true},
		"all are low":                     {free: []int64{lowBytes, lowBytes, lowBytes}, want: true},
		"one is critical and one is down": {free: []int64{ampleBytes, criticalBytes, down}, want: true},
		"only a learner has room":         {free: []int64{lowBytes, ampleBytes}, learners: 1, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				cluster := startCluster(t, len(c.free)-c.learners, c.learners)
				for i, m := range cluster.members {
					switch c.free[i] {
					case down:
						m.kill()
					case etcd:
						m.etcd.Store(true)
						m.stop()
					default:
						m.free.Store(c.free[i])
					}
				}
				wait.Advance(time.Minute)
				if raises := cluster.raises.Load(); cluster.alarm.Load() != c.want || raises > 1 || raises > 0 != c.want {
					t.Errorf("alarm %t after %d raises, want %t", cluster.alarm.Load(), raises, c.want)
				}
			})
		})
	}
}

func TestAlarmEndsWithoutTheMembersThatRaisedIt(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		c.setFree(ampleBytes, lowBytes, 0)
		c.expectAlarm(t, true)
		c.members[2].kill()
		c.setFree(ampleBytes, ampleBytes)
		c.expectAlarm(t, false)
	})
}

func TestAlarmFollowsTheVolumesAfterAllMembersRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		restart := func(noReserve bool, free int64) {
			for _, m := range c.members {
				m.stop()
			}
			synctest.Wait()
			for _, m := range c.members {
				m.free.Store(free)
				m.build(t, noReserve)
			}
			for _, m := range c.members {
				m.run(t)
			}
		}
		restart(false, lowBytes)
		c.expectAlarm(t, true)
		restart(false, lowBytes)
		c.expectAlarm(t, true)
		if raises := c.raises.Load(); raises != 1 {
			t.Errorf("the alarm was raised %d times", raises)
		}
		restart(false, ampleBytes)
		c.expectAlarm(t, false)
		restart(false, lowBytes)
		c.expectAlarm(t, true)
		restart(true, lowBytes)
		c.expectAlarm(t, false)
	})
}

func TestLowMemberTakesWritesAsFarAsItsFloor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		m, began := c.members[1], time.Now()
		m.free.Store(testReserve/3 + 6*mebibyte)
		for range 2 {
			if err := m.Admit(t.Context(), nil, mebibyte); err != nil || time.Since(began) > 0 {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
		}
		if err := m.Admit(t.Context(), nil, mebibyte); !errors.Is(err, propose.ErrTooManyRequests) {
			t.Fatalf("behind writes that never end: %v", err)
		}
		m.Done(2 * mebibyte)
		if err := m.Admit(t.Context(), nil, 2*mebibyte+1); !errors.Is(err, ErrOutOfSpace) || c.raises.Load() > 0 {
			t.Fatalf("into the floor: %v, after %d alarms", err, c.raises.Load())
		}
	})
}

func TestWritesStopNearTheReserveWhenAllVolumesFillTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		c.setFree(2*testReserve, 2*testReserve+5*mebibyte, 2*testReserve+7*mebibyte)
		m := c.members[0]
		var err error
		for range 100 {
			if err = m.Admit(t.Context(), nil, mebibyte); err != nil {
				break
			}
			for _, m := range c.members {
				m.free.Add(-3 * mebibyte)
			}
			m.Done(mebibyte)
		}
		free := c.members[1].free.Load()
		if !errors.Is(err, apply.ErrNoSpace) || !c.alarm.Load() || free < testReserve-3*mebibyte || free >= testReserve {
			t.Fatalf("%v with alarm %t, and %d bytes free on the second voter", err, c.alarm.Load(), free)
		}
	})
}

func TestLastStatusFollowsTheVolume(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 0)
		c.setFree(criticalBytes, lowBytes, ampleBytes)
		wait.Advance(2 * time.Second)
		for i, m := range c.members {
			if got := m.LastStatus(); got.Critical != (i == 0) || got.Low != (i < 2) {
				t.Errorf("member %d: %+v", m.id, got)
			}
		}
	})
}

func TestMemberStaysBehindUntilItHasAppliedWhatItMissed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startCluster(t, 3, 0).members[2]
		m.free.Store(testReserve / 3)
		m.Filter([]*raftpb.Message{{
			Type: raftpb.MsgApp.Enum(), Commit: new(uint64(100)), Entries: []*raftpb.Entry{{Data: make([]byte, mebibyte)}},
		}})
		m.free.Store(ampleBytes)
		for _, applied := range []uint64{99, 100} {
			m.applied.Store(applied)
			wait.Advance(time.Second)
			if m.behind() != (applied < 100) {
				t.Errorf("behind at index %d: %t", applied, m.behind())
			}
		}
	})
}

func TestMemberIsBehindFromADroppedAppendUntilItAppliesAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startCluster(t, 3, 0).members[2]
		m.free.Store(testReserve / 3)
		passes := func(kind raftpb.MessageType) bool {
			large := &raftpb.Message{Type: &kind, Entries: []*raftpb.Entry{{Data: make([]byte, mebibyte)}}}
			return len(m.Filter([]*raftpb.Message{large})) == 1
		}
		serving := m.KeepingUp()
		if passes(raftpb.MsgProp) || serving.Err() != nil {
			t.Fatalf("a forwarded proposal must be dropped without ending the service: %v", serving.Err())
		}
		if passes(raftpb.MsgApp) || !errors.Is(context.Cause(serving), ErrOutOfSpace) {
			t.Fatalf("an append must be dropped and end the service: %v", context.Cause(serving))
		}
		m.free.Store(ampleBytes)
		wait.Advance(time.Second)
		if !passes(raftpb.MsgApp) || !m.behind() {
			t.Fatal("with room, the member must take entries, and stay behind until it has applied one")
		}
		m.applied.Add(1)
		wait.Advance(time.Second)
		if m.behind() || m.Shortage() != nil {
			t.Fatalf("behind: %t, shortage: %v", m.behind(), m.Shortage())
		}
		m.free.Store(testReserve / 3)
		wait.Advance(time.Second)
		if passes(raftpb.MsgApp) || m.behind() {
			t.Fatal("a repeated append must be dropped without ending the service")
		}
	})
}
