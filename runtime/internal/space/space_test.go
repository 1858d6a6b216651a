package space

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/bubble"
	"sluice/runtime/internal/worker"
	"sluice/stages/apply"
	"sluice/stages/propose"
)

const testReserve = 24 * mebibyte

// member has one volume, with a reserve of testReserve.
type member struct {
	*Guard
	free, unflushed, freePages atomic.Int64
	alarm                      atomic.Bool
}

func (m *member) NoSpaceActive() bool                     { return m.alarm.Load() }
func (m *member) ActivateNoSpace(context.Context) error   { m.alarm.Store(true); return nil }
func (m *member) DeactivateNoSpace(context.Context) error { m.alarm.Store(false); return nil }

func startMember(t *testing.T, free int64) *member {
	m, dir := &member{}, t.TempDir()
	m.free.Store(free)
	volumes := New(Config{DatabaseDir: dir, LogDir: dir, ReserveBytes: testReserve, Log: zap.NewNop()})
	volumes.stat = func(string) (uint64, int64, error) { return 1, m.free.Load(), nil }
	env := worker.Env{Log: zap.NewNop(), Election: time.Second, RequestTimeout: 7 * time.Second}
	m.Guard = NewGuard(env, volumes, GuardConfig{
		Alarm: m, Reclaim: func() {},
		Load: func() Load {
			return Load{Unflushed: m.unflushed.Load(), Database: 10 * testReserve, FreePages: m.freePages.Load()}
		},
	})
	go func() { _ = m.Run(t.Context()) }()
	go func() { _ = m.RunAlarm(t.Context()) }()
	return m
}

func (m *member) expectAlarm(t *testing.T, want bool) {
	t.Helper()
	time.Sleep(2 * alarmHoldMin)
	if got := m.alarm.Load(); got != want || (m.Shortage() != nil) != want {
		t.Fatalf("alarm %t with shortage %v, want %t", got, m.Shortage(), want)
	}
}

func TestDefaultReserveSuitsTheVolume(t *testing.T) {
	for budget, want := range map[int64]int64{24: 8, 64: 16, 800: 100, 1 << 20: 512} {
		if got := defaultReserve(budget * mebibyte); got != want*mebibyte {
			t.Errorf("%d MiB: reserve of %d bytes, want %d MiB", budget, got, want)
		}
	}
}

func TestWriteWaitsForEarlierWritesAndIsRejectedOnlyIfItCannotFit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, testReserve+3*mebibyte)
		m.freePages.Store(testReserve) // scattered ones
		if err := m.Admit(t.Context(), mebibyte); err != nil {
			t.Fatal(err)
		}
		if err := m.Admit(t.Context(), 1); !errors.Is(err, propose.ErrTooManyRequests) || m.alarm.Load() {
			t.Fatalf("behind a write that never ends: %v, alarm %t", err, m.alarm.Load())
		}
		time.AfterFunc(time.Second, func() { m.Done(mebibyte) })
		if err := m.Admit(t.Context(), mebibyte); err != nil {
			t.Fatal(err)
		}
		m.Done(mebibyte)
		if err := m.Admit(t.Context(), mebibyte+1); !errors.Is(err, apply.ErrNoSpace) {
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
		m.alarm.Store(true) // by an operator or the quota
		time.Sleep(time.Minute)
		if !m.alarm.Load() {
			t.Error("an alarm with another cause was disarmed")
		}
	})
}

func TestPeersAndCopiesStopAtTheFloor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, testReserve/3+5*mebibyte)
		m.unflushed.Store(mebibyte)
		if !m.Accept(mebibyte, 0) || m.Accept(mebibyte+1, 0) || m.Accept(mebibyte, 1) {
			t.Error("entries must be accepted exactly as far as the floor")
		}
		if m.volumes.CheckCopy(3*mebibyte) != nil || m.volumes.CheckCopy(3*mebibyte+1) == nil {
			t.Error("a copy must be allowed exactly as far as the floor")
		}
		m.free.Store(4 * mebibyte)
		if !m.Accept(smallBytes, 0) || m.Accept(smallBytes+1, 0) {
			t.Error("only small entries may go below the floor")
		}
	})
}

func TestShortageDoesNotDisarmAnAlarmWithAnotherCause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, 2*testReserve)
		setFree := func(bytes int64) {
			m.free.Store(bytes)
			time.Sleep(2 * alarmHoldMin)
		}
		m.alarm.Store(true) // by an operator or the quota
		setFree(testReserve - 1)
		m.expectAlarm(t, true)
		setFree(2 * testReserve)
		if !m.alarm.Load() || m.Shortage() != nil {
			t.Errorf("an alarm from before the shortage: active %t, shortage %v", m.alarm.Load(), m.Shortage())
		}

		m.alarm.Store(false)
		setFree(testReserve - 1)
		setFree(testReserve) // within the margin
		m.alarm.Store(false)
		m.expectAlarm(t, false)
		m.alarm.Store(true)
		setFree(2 * testReserve)
		if !m.alarm.Load() {
			t.Error("an alarm that replaced the member's own was disarmed")
		}

		m.alarm.Store(true)
		setFree(testReserve - 1)
		m.alarm.Store(false) // the member raises it again, and then owns it
		m.expectAlarm(t, true)
		setFree(2 * testReserve)
		m.expectAlarm(t, false)
	})
}
