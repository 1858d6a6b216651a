package rpc

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/apply/auth"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// RecheckWatchesHeader is the response header with which a Watch stream announces Config.RecheckWatches. It tells a
// proxy not to share the stream between users.
const RecheckWatchesHeader = "sluice-recheck-watches"

// recheckInterval is how soon a watcher without events learns that it has lost its permission.
const recheckInterval = 250 * time.Millisecond

// Field numbers of WatchResponse.
const (
	fieldWatchID         = 2
	fieldCreated         = 3
	fieldCanceled        = 4
	fieldCompactRevision = 5
	fieldCancelReason    = 6
	fieldFragment        = 7
)

// watchHead is the part of a WatchResponse that comes before its events.
type watchHead struct {
	id                                     int64
	created, canceled, compacted, fragment bool
}

func parseWatchHead(encoded []byte) (h watchHead) {
	_ = fields(encoded, func(num protowire.Number, v uint64, _ []byte) error { // the watch stage encoded it
		switch num {
		case fieldWatchID:
			h.id = int64(v)
		case fieldCreated:
			h.created = v != 0
		case fieldCanceled:
			h.canceled = v != 0
		case fieldCompactRevision:
			h.compacted = v != 0
		case fieldFragment:
			h.fragment = v != 0
		}
		return nil
	})
	return h
}

// watchGrant is the permission on which a watcher depends.
type watchGrant struct {
	user     string // empty if authentication was disabled
	key, end []byte
	ended    bool // the client was or will be told that the watcher is cancelled
}

func (g *watchGrant) check(table *auth.Table) error {
	return checkWatch(table, table.Known(g.user), g.key, g.end)
}

// watchGuard cancels the watchers of one stream that lose their permission.
//
// It filters responses on their way to the client, using an auth table that is read after the responses were taken.
// Apply publishes a table before any later event, so no event written after a revocation passes. As after a
// compaction, a cancelled watcher keeps its ID until the client cancels it too.
type watchGuard struct {
	sweeping atomic.Bool // a sweep is waiting for sending

	pendingMu sync.Mutex    // guards pending: the receiver appends, the sender takes
	pending   []*watchGrant // of creates without a response yet, in order

	sending  sync.Mutex // serializes sends on the stream, and guards the rest
	table    *auth.Table
	watchers map[int64]*watchGrant
	revoked  []int64     // watchers whose cancellation is still to be sent
	partial  *watchGrant // the watcher whose fragments are being sent; nothing may come between them
}

// expect records a create request. It must be called before the request goes to the watch stage.
func (g *watchGuard) expect(grant *watchGrant) {
	g.pendingMu.Lock()
	defer g.pendingMu.Unlock()
	g.pending = append(g.pending, grant)
}

func (g *watchGuard) nextPending() *watchGrant {
	g.pendingMu.Lock()
	defer g.pendingMu.Unlock()
	grant := g.pending[0]
	g.pending = slices.Delete(g.pending, 0, 1)
	return grant
}

// filter returns the messages to send instead of in: those of permitted watchers, and cancellations.
func (g *watchGuard) filter(table *auth.Table, in []watch.Message) []watch.Message {
	if table != g.table {
		g.table = table
		for id, grant := range g.watchers {
			g.recheck(id, grant)
		}
	}
	out := g.appendCancellations(make([]watch.Message, 0, len(in)))
	for _, m := range in {
		if m = g.permittedPart(m); len(m.Heads) > 0 {
			out = append(out, m)
		}
		out = g.appendCancellations(out)
	}
	return out
}

func (g *watchGuard) recheck(id int64, grant *watchGrant) {
	if !grant.ended && grant.check(g.table) != nil {
		grant.ended = true
		g.revoked = append(g.revoked, id)
	}
}

// permittedPart removes the responses of cancelled watchers from m, without modifying its shared slices.
func (g *watchGuard) permittedPart(m watch.Message) watch.Message {
	all, eventBytes := m.Heads, 0
	for _, events := range m.Events {
		eventBytes += len(events)
	}
	m.Heads = make([][]byte, 0, len(all))
	for _, head := range all {
		if g.pass(parseWatchHead(head)) {
			m.Heads = append(m.Heads, head)
		} else {
			m.Bytes -= len(head) + eventBytes
		}
	}
	m.Count = m.Count / len(all) * len(m.Heads)
	return m
}

// pass tracks the watcher of one response and reports whether the client gets the response.
func (g *watchGuard) pass(h watchHead) bool {
	switch {
	case h.created:
		if grant := g.nextPending(); !h.canceled {
			g.watchers[h.id] = grant
			g.recheck(h.id, grant)
		}
		return true
	case h.canceled && !h.compacted: // the client asked for it
		delete(g.watchers, h.id)
		return true
	}
	grant := g.watchers[h.id]
	if grant == nil {
		return true // progress of the whole stream
	}
	if grant.ended {
		return false
	}
	grant.ended, g.partial = h.canceled, nil
	if h.fragment {
		g.partial = grant
	}
	return true
}

func (g *watchGuard) appendCancellations(out []watch.Message) []watch.Message {
	if g.partial != nil && !g.partial.ended {
		return out
	}
	for _, id := range g.revoked {
		head := wire.AppendBoolField(wire.AppendIntField(nil, fieldWatchID, id), fieldCanceled, true)
		head = protowire.AppendTag(head, fieldCancelReason, protowire.BytesType)
		head = protowire.AppendString(head, rpctypes.ErrGRPCPermissionDenied.Error())
		out = append(out, watch.Message{Heads: [][]byte{head}, Bytes: len(head)})
	}
	g.revoked = nil
	return out
}

// guardedStreams is the set of watch streams with a guard.
type guardedStreams struct {
	start sync.Once // starts sweepWatches

	mu      sync.Mutex // guards streams: handlers write, sweepWatches reads
	streams map[*watchStream]struct{}
}

// guardWatch includes w in the sweeps until release is called.
func (s *Server) guardWatch(w *watchStream) (release func()) {
	_ = w.ss.SetHeader(metadata.Pairs(RecheckWatchesHeader, "true")) // fails only if the stream has ended
	all := &s.guarded
	all.start.Do(func() {
		all.streams = make(map[*watchStream]struct{})
		go s.sweepWatches(s.watching(w.st), s.authTable())
	})
	all.mu.Lock()
	defer all.mu.Unlock()
	all.streams[w] = struct{}{}
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		delete(all.streams, w)
	}
}

// sweepWatches rechecks all streams after each change of the auth table, because an idle stream sends nothing that its
// guard would see.
func (s *Server) sweepWatches(ctx context.Context, swept *auth.Table) {
	ticker := time.NewTicker(recheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		table := s.authTable()
		if table == swept {
			continue
		}
		swept = table
		s.guarded.mu.Lock()
		for w := range s.guarded.streams {
			if w.guard.sweeping.CompareAndSwap(false, true) {
				go w.sweep() // may wait for a slow client
			}
		}
		s.guarded.mu.Unlock()
	}
}

// sweep sends the cancellations that are due.
func (w *watchStream) sweep() {
	w.guard.sending.Lock()
	defer w.guard.sending.Unlock()
	w.guard.sweeping.Store(false)
	if err := w.sendPermitted(new(watchBatch)); err != nil {
		w.cancel(err)
	}
	w.Flush()
}

// sendPermitted is send for a guarded stream. The caller holds guard.sending.
func (w *watchStream) sendPermitted(b *watchBatch) error {
	taken := b.msgs
	defer func() { b.msgs = taken }()
	if b.msgs = w.guard.filter(w.s.authTable(), taken); len(b.msgs) == 0 {
		return nil
	}
	return w.send(b)
}
