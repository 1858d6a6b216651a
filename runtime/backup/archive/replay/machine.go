package replay

import (
	"context"
	"errors"
	"fmt"
	"math"

	"go.uber.org/zap"

	"sluice/internal/version"
	"sluice/runtime/backup/archive/format"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

const (
	// valueCacheBytes is small, because nobody reads from a replay.
	valueCacheBytes = 4 << 20
	// bufferBytes bounds the changes that wait for the disk. A replay is always faster than the disk.
	bufferBytes = 4 << 20
)

// machine is a member's apply stage and backend, without the rest of the member.
type machine struct {
	ctx   context.Context
	db    *backend.Backend
	stage *apply.Stage
	point format.Point // the last one reached without a problem
	visit visitor
}

// visitor receives the events of one entry of g. nil wants none.
type visitor func(g format.Group, user string, events []wire.Event)

// openMachine loads a database that is at the given point. The caller must call run.
func openMachine(
	ctx context.Context, file string, point format.Point, leaseTTLMin int64, visit visitor, log *zap.Logger,
) (*machine, error) {
	db, err := backend.Open(backend.Config{Path: file, BufferBytesMax: bufferBytes, Logger: log})
	if err != nil {
		return nil, err
	}
	version := members.Version{Major: version.EtcdMajor, Minor: version.EtcdMinor}
	stage, err := apply.New(apply.Config{
		Backend: db, ServerVersion: version, LearnersMax: math.MaxInt32,
		LeaseTTLMin: leaseTTLMin, Awaited: func(uint64) bool { return false },
		Store: mvcc.Config{ValueCacheBytes: valueCacheBytes, PrevWanted: func() bool { return visit != nil }},
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &machine{ctx: ctx, db: db, stage: stage, point: point, visit: visit}, nil
}

// run calls replay, makes its result durable and closes the database.
func (m *machine) run(replay func() error) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = m.db.Run(m.ctx) // Close returns its error
	}()
	err := m.db.Guard(func() error {
		if err := replay(); err != nil {
			return err
		}
		return m.stage.EndReplay(m.ctx)
	})
	m.stage.Close()
	if closed := m.db.Close(); err == nil {
		err = closed
	}
	<-ended
	<-m.db.Released()
	return err
}

// apply applies the groups of the named segment, and stops early at the goal. Each group must lead to the revision
// that it had in the cluster.
func (m *machine) apply(name string, groups []format.Group, to goal) (err error) {
	defer func() {
		if p := recover(); p != nil { // apply panics on an entry that it does not know
			err = &objectError{name, fmt.Errorf("cannot be applied: %v", p)}
		}
	}()
	for _, g := range groups {
		first, last := g.Entries[0].GetIndex(), g.Entries[len(g.Entries)-1].GetIndex()
		if at := m.point.Index; first <= at && at <= last && !format.Continues(m.point.Position, g.Entries[at-first]) {
			return &objectError{name, errors.New("does not continue the base snapshot")}
		}
		if last <= m.point.Index || to.reachedBy(m.point) {
			continue
		}
		entries := g.Entries[:min(last, to.index)-first+1]
		index, err := m.stage.ReplayEvents(m.ctx, entries, to.revision, func(user string, events []wire.Event) {
			if m.visit != nil {
				m.visit(g, user, events)
			}
		})
		if err != nil {
			return err
		}
		revision := m.stage.Revision()
		if index == last && revision != g.Revision {
			return &objectError{name, fmt.Errorf("replays to revision %d, but its uploader had %d", revision, g.Revision)}
		}
		m.point.Position, m.point.Revision, m.point.Time = format.PositionOf(g.Entries[index-first]), revision, g.Time
	}
	return m.ctx.Err()
}

// digest summarizes the keys, leases, users and roles, as a scrub does.
func (m *machine) digest() (apply.Digest, error) {
	view := m.stage.View()
	defer view.Release()
	return m.stage.CheckSlice(view, mvcc.Position{}, math.MaxInt64, m.ctx.Err)
}
