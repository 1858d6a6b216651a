package serving

import (
	"context"
	"errors"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/internal/sleep"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/space"
)

// Member is the source of the causes. It may also have the methods of the optional interfaces below.
type Member interface {
	Leader() uint64
	Stalled() error
}

type (
	fenceable     interface{ Fenced() error }
	fenceNotifier interface{ FenceChanged() <-chan struct{} }
	spaceLimited  interface{ KeepingUp() context.Context }
	removable     interface{ Removed() bool }
	supersedable  interface{ Superseded() error }
	monitored     interface {
		CutOff() error
		Uncommitted() error
	}
	restartable interface {
		Ready() <-chan struct{}
		Isolated() <-chan struct{}
	}
)

// FullMember has every optional method. The daemon asserts that member.Member is one, because a changed signature
// would otherwise disable a cause silently. Naming that type here would compile all of its mailboxes again.
type FullMember interface {
	Member
	fenceable
	fenceNotifier
	spaceLimited
	removable
	supersedable
	monitored
	restartable
}

// ErrNotReady describes NotReady in health checks.
var ErrNotReady = errors.New("the member has not reached a quorum since its restart")

var errDefragmenting = errors.New("the member is defragmenting")

// Facts reads a member's present causes. It is safe for concurrent use.
type Facts struct {
	member    Member
	monitor   monitored // may be nil
	fenced    func() error
	keepingUp func() context.Context
	notReady  func() bool
	removed   func() bool
	defrags   atomic.Int64 // written by State.Defragment
}

// FactsOf returns the facts of m. A starting member is NotReady only once it is isolated: until then, checks wait.
func FactsOf(m Member) *Facts {
	f := &Facts{
		member: m, fenced: func() error { return nil }, keepingUp: context.Background,
		notReady: func() bool { return false }, removed: func() bool { return false },
	}
	f.monitor, _ = m.(monitored)
	if m, ok := m.(fenceable); ok {
		f.fenced = m.Fenced
	}
	if m, ok := m.(spaceLimited); ok {
		f.keepingUp = m.KeepingUp
	}
	if m, ok := m.(removable); ok {
		f.removed = m.Removed
	}
	if m, ok := m.(restartable); ok {
		f.notReady = func() bool { return closed(m.Isolated()) && !closed(m.Ready()) }
	}
	return f
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Err describes c for an operator while it is present, and otherwise returns nil.
func (f *Facts) Err(c Cause) error {
	switch {
	case c == Fenced:
		return f.fenced()
	case c == Stalled:
		return f.member.Stalled()
	case c == NoLeader && f.member.Leader() == 0:
		return rpctypes.ErrNoLeader
	case c == OutOfSpace && f.keepingUp().Err() != nil:
		return space.ErrOutOfSpace
	case c == NotReady && f.notReady():
		return ErrNotReady
	case c == Removed && f.removed():
		return leadership.ErrRemoved
	case c == CutOff && f.monitor != nil:
		return f.monitor.CutOff()
	case c == Uncommitted && f.monitor != nil:
		return f.monitor.Uncommitted()
	case c == SecondCluster:
		if m, ok := f.member.(supersedable); ok {
			return m.Superseded()
		}
	case c == Defragmenting && f.defrags.Load() > 0:
		return errDefragmenting
	}
	return nil
}

// Has reports whether c is present.
func (f *Facts) Has(c Cause) bool { return f.Err(c) != nil }

// Impaired reports whether the member refuses any calls.
func (f *Facts) Impaired() bool { return f.Impairment() != "" }

// Impairment names the first cause for which the member refuses calls, or returns "".
func (f *Facts) Impairment() string {
	for c := range causeCount {
		if table[c].refuses != 0 && f.Has(c) {
			return table[c].label
		}
	}
	return ""
}

// Failing returns the first cause that fails a health check, with its Err. The error is nil if there is none.
func (f *Facts) Failing(p Probe) (Cause, error) {
	for c := range causeCount {
		if err := f.Err(c); err != nil && table[c].fails&p != 0 {
			return c, err
		}
	}
	return causeCount, nil
}

// AwaitLeader returns once the member can dial its leader, or false if ctx ends first. The signals of readiness that
// are given only once, such as the log line, wait for that.
func (f *Facts) AwaitLeader(ctx context.Context) bool {
	for cutOff := f.Has(CutOff); cutOff; cutOff = f.Has(CutOff) || f.Has(NoLeader) {
		if !sleep.For(ctx, pollInterval) {
			return false
		}
	}
	return true
}
