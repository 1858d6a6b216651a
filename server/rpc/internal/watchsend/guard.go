package watchsend

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/internal/iolock"
	"sluice/internal/periodic"
	"sluice/stages/apply/auth"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// RecheckHeader is the response header with which a stream announces Config.Recheck.
const RecheckHeader = "sluice-recheck-watches"

// recheckInterval is how soon a watcher without events learns that it has lost its permission.
const recheckInterval = 250 * time.Millisecond

// errReopen ends a stream whose client may have other credentials or permissions by the time it opens the next. Clients
// respond to this code by logging in and resuming their watches, whereas a cancelled watcher is final.
var errReopen = status.Error(codes.Unavailable, "etcdserver: authentication has changed; open the watch again")

// grant is the permission on which a watcher depends.
type grant struct {
	user     auth.Principal
	caller   string // the user who created the watcher, or empty; it never changes
	key, end []byte
	ended    bool // the client was or will be told that the watcher is cancelled
}

// permissions is the part of an auth.Table that decides about watches.
type permissions interface {
	Enabled() bool
	RecheckRange(user auth.Principal, key, end []byte) error
}

// unchecked are the permissions without Config.Recheck.
type unchecked struct{}

func (unchecked) Enabled() bool { return false }

func (unchecked) RecheckRange(auth.Principal, []byte, []byte) error { return nil }

// FirstKey returns the start of a watch's range for a permission check. An empty key means the smallest key.
func FirstKey(key []byte) []byte {
	if len(key) == 0 {
		return []byte{0}
	}
	return key
}

// guard follows the watchers of one stream, and cancels those that lose their permission.
//
// It filters responses on their way to the client, using an auth table that is read after the responses were taken.
// Apply publishes a table before any later event, so no event written after a revocation passes. As after a
// compaction, a cancelled watcher keeps its ID until the client cancels it too.
type guard struct {
	announce sync.Once // sets RecheckHeader

	sweeping atomic.Bool // a sweep is waiting for sending
	// shared marks a proxy's stream, which stays open without watchers. Only the proxy knows which of its clients
	// have none left, and it ends their streams itself.
	shared bool

	pendingMu sync.Mutex // guards pending: the receiver appends, the sender takes
	pending   []*grant   // of creates without a response yet, in order

	listMu sync.Mutex // also held for a change of watchers, so that EachWatcher can read them during a send

	sending  iolock.Mutex // serializes sends on the stream, and guards the rest
	table    permissions
	watchers map[int64]*grant
	ended    int     // how many of watchers have ended
	reopen   bool    // the stream must end with errReopen
	revoked  []int64 // watchers whose cancellation is still to be sent
	partial  *grant  // the watcher whose fragments are being sent; nothing may come between them
}

// expect records a create request. It must be called before the request goes to the watch stage.
func (g *guard) expect(p *grant) {
	g.pendingMu.Lock()
	defer g.pendingMu.Unlock()
	g.pending = append(g.pending, p)
}

func (g *guard) nextPending() *grant {
	g.pendingMu.Lock()
	defer g.pendingMu.Unlock()
	p := g.pending[0]
	g.pending = slices.Delete(g.pending, 0, 1)
	return p
}

// filter appends to out the messages to send instead of in: those of permitted watchers, and cancellations. After an
// error, nothing may be sent.
func (g *guard) filter(table permissions, in, out []watch.Message) ([]watch.Message, error) {
	if table != g.table {
		g.table = table
		for id, p := range g.watchers {
			g.recheck(id, p)
		}
	}
	out = g.appendCancellations(out)
	for _, m := range in {
		m = g.permittedPart(m)
		if len(m.Heads) > 0 {
			out = append(out, m)
		}
		out = g.appendCancellations(out)
	}
	if g.reopen {
		return out, errReopen
	}
	return out, nil
}

func (g *guard) recheck(id int64, p *grant) {
	if p.ended {
		return
	}
	err := g.table.RecheckRange(p.user, FirstKey(p.key), p.end)
	switch {
	case err == nil:
		p.user.Unchecked = p.user.Unchecked && !g.table.Enabled()
	case p.user.Unchecked || errors.Is(err, auth.ErrInvalidToken):
		g.reopen = true
	default:
		p.ended = true
		g.ended++
		g.revoked = append(g.revoked, id)
	}
}

// permittedPart removes the responses of cancelled watchers from m, without modifying its shared slices.
func (g *guard) permittedPart(m watch.Message) watch.Message {
	if g.ended == 0 && m.Count > 0 { // the usual case, whose cost does not grow with the number of watchers
		g.pass(parseHead(m.Heads[len(m.Heads)-1]))
		return m
	}
	all, eventBytes := m.Heads, 0
	for _, events := range m.Events {
		eventBytes += len(events)
	}
	m.Heads = make([][]byte, 0, len(all))
	for _, head := range all {
		if g.pass(parseHead(head)) {
			m.Heads = append(m.Heads, head)
		} else {
			m.Bytes -= len(head) + eventBytes
		}
	}
	m.Count = m.Count / len(all) * len(m.Heads)
	return m
}

// pass tracks the watcher of one response and reports whether the client gets the response.
func (g *guard) pass(h responseHead) bool {
	switch {
	case h.created:
		if p := g.nextPending(); !h.canceled {
			g.listMu.Lock()
			g.watchers[h.id] = p
			g.listMu.Unlock()
			g.recheck(h.id, p)
		}
		return true
	case h.canceled && !h.compacted: // the client asked for it
		if p := g.watchers[h.id]; p != nil && p.ended {
			g.ended--
		}
		g.listMu.Lock()
		delete(g.watchers, h.id)
		g.listMu.Unlock()
		return true
	}
	p := g.watchers[h.id]
	if p == nil {
		return true // progress of the whole stream
	}
	if p.ended {
		return false
	}
	p.ended, g.partial = h.canceled, nil
	if p.ended {
		g.ended++
	}
	if h.fragment {
		g.partial = p
	}
	return true
}

// appendCancellations cancels the revoked watchers. If no other is left, it ends the stream instead: some clients
// ignore a cancellation and would wait forever, and others hide its reason.
func (g *guard) appendCancellations(out []watch.Message) []watch.Message {
	if len(g.revoked) > 0 && g.ended == len(g.watchers) && !g.shared {
		g.reopen = true
		return out
	}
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

// guardedStreams is the set of open watch streams.
type guardedStreams struct {
	start sync.Once // starts sweepWatches

	mu      sync.Mutex // guards streams: handlers write, sweepWatches reads
	streams map[*Stream]struct{}
}

// addGuarded includes w in the sweeps.
func (s *Senders) addGuarded(w *Stream) {
	all := &s.guarded
	all.start.Do(func() {
		all.streams = make(map[*Stream]struct{})
		if s.cfg.Recheck {
			go s.sweepWatches(w.Stage(), s.cfg.Auth())
		}
	})
	all.mu.Lock()
	defer all.mu.Unlock()
	all.streams[w] = struct{}{}
}

func (s *Senders) removeGuarded(w *Stream) {
	s.guarded.mu.Lock()
	defer s.guarded.mu.Unlock()
	delete(s.guarded.streams, w)
}

// sweepWatches rechecks all streams after each change of the auth table, because an idle stream sends nothing that its
// guard would see.
func (s *Senders) sweepWatches(ctx context.Context, swept *auth.Table) {
	ticker := periodic.NewTicker(recheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		table := s.cfg.Auth()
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
func (w *Stream) sweep() {
	w.guard.sending.Lock()
	defer w.guard.sending.Unlock()
	w.guard.sweeping.Store(false)
	if err := w.sendPermitted(new(batch)); err != nil {
		w.cancel(err)
	}
	w.Flush()
}

// sendPermitted sends what the guard lets pass. The caller holds guard.sending.
func (w *Stream) sendPermitted(b *batch) error {
	var table permissions = unchecked{}
	if w.s.cfg.Recheck {
		// Not at the stream's start: as in etcd, an error before the first response must arrive without headers.
		w.guard.announce.Do(func() { _ = w.ss.SetHeader(metadata.Pairs(RecheckHeader, "true")) })
		table = w.s.cfg.Auth()
	}
	taken := b.msgs
	permitted, err := w.guard.filter(table, taken, b.permitted[:0])
	if err == nil && len(permitted) > 0 {
		b.msgs = permitted
		err = w.send(b)
	}
	clear(permitted)
	b.msgs, b.permitted = taken, permitted
	return err
}
