package peer

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/stages/replicate/peer/dial"
)

// Transport is this member's side of all connections to the others. New makes it, Run runs it.
type Transport struct {
	// Fixed at New.
	cfg      Config
	log      *zap.Logger
	local    version
	minimum  version
	streams  *dial.Client // for streams: every read and write is limited
	requests dial.Config  // for each peer's own client
	bulk     *dial.Client // for snapshots
	handler  http.Handler
	changed  chan struct{} // capacity 1: the members have changed
	closing  chan struct{} // closed by Close
	stopped  chan struct{} // closed when Run has ended: requests that wait give up
	failed   chan error    // capacity 1: a goroutine's panic
	stranger *peer         // the ordered path of senders that are not known

	// Published: batches that may wait for each member, at least 1. Written under mu; read by whoever makes a peer.
	controlRoom, logRoom atomic.Int64
	discard              atomic.Pointer[discard] // written by ClearLink; read by the lanes

	known       atomic.Pointer[table] // written under mu; read by Send and by requests
	mu          sync.Mutex            // guards the writing of known, and what follows
	closed      bool
	serving     sync.WaitGroup                        // requests that Run must outlive
	calls       map[string]http.Handler               // by name below /sluice/
	transfers   map[uint64]*transfer                  // snapshots that are being received, by sender
	waiting     map[*context.CancelCauseFunc]struct{} // of the requests in serving
	toldRemoved bool                                  // that this member was removed
}

// table is who is known. It is immutable.
type table struct {
	peers   map[uint64]*peer // the other members
	remotes map[uint64]*peer // those who may only be sent to
	removed map[uint64]struct{}
}

// find returns whom to send to: nil for this member itself, unknown and removed ones.
func (t *table) find(id uint64) *peer {
	if p := t.peers[id]; p != nil {
		return p
	}
	return t.remotes[id]
}

func (t *table) barred(id uint64) bool {
	_, ok := t.removed[id]
	return ok
}

// New makes a Transport that knows nobody.
func New(cfg Config) (*Transport, error) {
	cfg = cfg.withDefaults()
	if cfg.Local == 0 || cfg.Cluster == 0 {
		return nil, fmt.Errorf("%w: member id %x, cluster id %x", errConfig, cfg.Local, cfg.Cluster)
	}
	if cfg.Inbox == nil {
		return nil, fmt.Errorf("%w: no inbox", errConfig)
	}
	local, err := parseVersion(cfg.Version)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errConfig, err)
	}
	minimum, err := parseVersion(cfg.MinClusterVersion)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errConfig, err)
	}
	t := &Transport{
		cfg: cfg, log: cfg.Logger, local: local, minimum: minimum,
		changed: make(chan struct{}, 1), closing: make(chan struct{}), stopped: make(chan struct{}),
		failed:    make(chan error, 1),
		calls:     make(map[string]http.Handler),
		transfers: make(map[uint64]*transfer), waiting: make(map[*context.CancelCauseFunc]struct{}),
	}
	d := dial.Config{
		TLS: cfg.TLS, TLSSource: cfg.TLSSource, Local: cfg.LocalAddr, Timeout: time.Second + cfg.ElectionTimeout,
		Sockets: cfg.Sockets, Network: cfg.Network,
	}
	d.ReadTimeout, d.WriteTimeout, d.BufferBytes = cfg.ReadTimeout, cfg.WriteTimeout, bufferBytes
	t.streams = dial.New(d)
	d.ReadTimeout, d.WriteTimeout, d.KeepIdle = 0, 0, true
	t.requests = d
	d.WriteTimeout, d.KeepIdle, d.BufferBytes = snapshotStall, false, snapshotBuffer
	t.bulk = dial.New(d)
	t.controlRoom.Store(int64(cfg.ControlBatches))
	t.logRoom.Store(int64(cfg.LogBatches))
	t.stranger = newPeer(t, Member{}, true)
	t.known.Store(&table{})
	t.handler = http.HandlerFunc(t.serve)
	cfg.Metrics.Known.WithLabelValues(hex(cfg.Local), hex(cfg.Local)).Set(1)
	return t, nil
}

func hex(id uint64) string { return strconv.FormatUint(id, 16) }

// Run serves until ctx ends or Close. It ends with mailbox.ErrClosed after Close.
func (t *Transport) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer func() {
		cancel(mailbox.ErrClosed)
		t.end()
		running.Wait()
		t.serving.Wait()
		for _, p := range t.known.Load().peers {
			p.requests.Close() // a call may have outlived the peer's goroutines
		}
		t.streams.Close()
		t.bulk.Close()
	}()
	drained := make(chan struct{})
	var drain <-chan time.Time
	closing := t.closing
	for {
		select {
		case <-t.changed:
			t.reconcile(ctx, &running)
		case err := <-t.failed:
			return err
		case <-closing:
			closing = nil
			t.reconcile(ctx, &running) // a lane may hold messages for a peer that Run has not met yet
			drain = time.After(drainMax)
			t.drain(&running, drained)
		case <-drained:
			return mailbox.ErrClosed
		case <-drain:
			return mailbox.ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// reconcile starts the goroutines of peers that have none.
func (t *Transport) reconcile(ctx context.Context, running *sync.WaitGroup) {
	known := t.known.Load()
	for _, peers := range []map[uint64]*peer{known.peers, known.remotes} {
		for _, p := range peers {
			if !p.started.Swap(true) {
				running.Go(func() { p.run(ctx) })
			}
		}
	}
}

// drain closes the lanes of all peers; drained is closed when all their messages are sent.
func (t *Transport) drain(running *sync.WaitGroup, drained chan struct{}) {
	known := t.known.Load()
	var waiting []*peer
	for _, peers := range []map[uint64]*peer{known.peers, known.remotes} {
		for _, p := range peers {
			p.closeLanes()
			waiting = append(waiting, p)
		}
	}
	running.Go(func() {
		for _, p := range waiting {
			for _, done := range p.drained {
				select {
				case <-done:
				case <-t.stopped:
					return
				}
			}
		}
		close(drained)
	})
}

// end refuses requests, closes the streams of those who listen to this member, and lets requests that wait
// give up.
func (t *Transport) end() {
	t.mu.Lock()
	t.closed = true
	known := t.known.Load()
	transfers := slices.Collect(maps.Values(t.transfers))
	waiting := slices.Collect(maps.Keys(t.waiting))
	t.mu.Unlock()
	close(t.stopped)
	for _, p := range known.peers {
		p.detachAll()
	}
	for _, cancel := range waiting {
		(*cancel)(mailbox.ErrClosed)
	}
	for _, tr := range transfers {
		tr.abandon(mailbox.ErrClosed)
	}
}

// guard runs fn, and ends Run with what it panics with: the state of a peer may be half changed then.
func (t *Transport) guard(what string, fn func()) {
	defer func() {
		if p := recover(); p != nil {
			select {
			case t.failed <- fmt.Errorf("peer: panic in %s: %v\n%s", what, p, debug.Stack()):
			default:
			}
		}
	}()
	fn()
}

// Close begins the orderly stop: what is queued is still sent, for drainMax at most.
func (t *Transport) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.closing:
	default:
		close(t.closing)
	}
}

// Send queues messages for one member and returns what found no room, and was therefore never sent. It never
// waits. Of several MsgAppResp only the last is sent. A MsgApp that finds no room is dropped: raft hears that
// the member is unreachable, and sends it again. The messages and the slice belong to the Transport.
//
// Rule: contract/disk-and-peer.md section 11.5.
func (t *Transport) Send(to uint64, msgs []*raftpb.Message) (refused []*raftpb.Message) {
	known := t.known.Load()
	p := known.find(to)
	if p == nil || known.barred(to) {
		return msgs
	}
	control, entries, snapshots := split(msgs)
	if len(control) > 0 && !p.lanes[messages].send(control) {
		p.meter.sendFailed(len(control))
		refused = append(refused, control...)
	}
	if len(entries) > 0 && !p.lanes[app].send(entries) {
		p.meter.sendFailed(len(entries))
		p.dropped.Store(true)
	}
	for _, m := range snapshots {
		if !p.offer(m) {
			refused = append(refused, m)
		}
	}
	return refused
}

// split parts the messages of one batch by the way that they take. The common batch is of one kind, and is
// returned as it is.
func split(msgs []*raftpb.Message) (control, entries, snapshots []*raftpb.Message) {
	nApp, nResp, nSnap := 0, 0, 0
	for _, m := range msgs {
		switch m.GetType() {
		case raftpb.MsgApp:
			nApp++
		case raftpb.MsgAppResp:
			nResp++
		case raftpb.MsgSnap:
			nSnap++
		}
	}
	if nResp <= 1 && nSnap == 0 {
		switch nApp {
		case 0:
			return msgs, nil, nil
		case len(msgs):
			return nil, msgs, nil
		}
	}
	for _, m := range msgs {
		switch m.GetType() {
		case raftpb.MsgApp:
			entries = append(entries, m)
		case raftpb.MsgSnap:
			snapshots = append(snapshots, m)
		case raftpb.MsgAppResp:
			if nResp--; nResp > 0 {
				continue
			}
			control = append(control, m)
		default:
			control = append(control, m)
		}
	}
	return control, entries, snapshots
}

// SetMembership replaces who is known: new members are dialled, those who left are dropped, with what was
// queued for them.
func (t *Transport) SetMembership(ms Membership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.known.Load()
	next := &table{
		peers:   make(map[uint64]*peer),
		remotes: maps.Clone(old.remotes),
		removed: make(map[uint64]struct{}, len(ms.Removed)),
	}
	for _, id := range ms.Removed {
		next.removed[id] = struct{}{}
		if r := next.remotes[id]; r != nil {
			r.stop()
			delete(next.remotes, id)
		}
	}
	for _, m := range ms.Members {
		if m.ID == t.cfg.Local || next.barred(m.ID) {
			continue
		}
		p := old.peers[m.ID]
		if p == nil {
			p = newPeer(t, m, false)
			t.cfg.Metrics.Known.WithLabelValues(hex(t.cfg.Local), hex(m.ID)).Set(1)
			t.log.Info("added remote peer", zap.String("local-member-id", hex(t.cfg.Local)),
				zap.String("remote-peer-id", hex(m.ID)), zap.Strings("remote-peer-urls", m.URLs))
		} else {
			p.setURLs(m.URLs)
		}
		next.peers[m.ID] = p
	}
	for id, p := range old.peers {
		if next.peers[id] != nil {
			continue
		}
		p.stop()
		deleteSeries(t.cfg.Metrics, id)
		t.log.Info("removed remote peer", zap.String("local-member-id", hex(t.cfg.Local)),
			zap.String("removed-remote-peer-id", hex(id)))
	}
	t.publish(next)
}

// addRemote returns without effect when there are limit remotes already; 0 is no limit.
func (t *Transport) addRemote(m Member, limit int) {
	old := t.known.Load()
	if m.ID == 0 || m.ID == t.cfg.Local || old.find(m.ID) != nil || old.barred(m.ID) || t.closed ||
		limit > 0 && len(old.remotes) >= limit {
		return
	}
	next := &table{peers: old.peers, remotes: maps.Clone(old.remotes), removed: old.removed}
	if next.remotes == nil {
		next.remotes = make(map[uint64]*peer)
	}
	next.remotes[m.ID] = newPeer(t, m, true)
	t.log.Info("added new remote peer", zap.String("local-member-id", hex(t.cfg.Local)),
		zap.String("remote-peer-id", hex(m.ID)), zap.Strings("remote-peer-urls", m.URLs))
	t.publish(next)
}

// publish makes next known. Called with mu held.
func (t *Transport) publish(next *table) {
	t.known.Store(next)
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// ActiveSince is when the connection to the member came up, zero while it is not connected.
func (t *Transport) ActiveSince(id uint64) time.Time {
	if p := t.known.Load().peers[id]; p != nil {
		return p.activeSince()
	}
	return time.Time{}
}

// Sluice says whether the member is known to be Sluice: it said so on the newest stream or request.
func (t *Transport) Sluice(id uint64) bool {
	p := t.known.Load().find(id)
	return p != nil && p.sluice.Load()
}

// Handler serves the paths of the peer protocol that are the Transport's: /raft and below, and /sluice/.
func (t *Transport) Handler() http.Handler { return t.handler }

// Room returns how many batches may wait for each member in its two lanes.
func (t *Transport) Room() (control, log int) {
	return int(t.controlRoom.Load()), int(t.logRoom.Load())
}

// SetRoom changes how many batches may wait for each member, those to come included; both at least 1.
func (t *Transport) SetRoom(control, log int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.controlRoom.Store(int64(max(control, 1)))
	t.logRoom.Store(int64(max(log, 1)))
	known := t.known.Load()
	for _, peers := range []map[uint64]*peer{known.peers, known.remotes} {
		for _, p := range peers {
			p.lanes[messages].box.SetCapacity(control)
			p.lanes[app].box.SetCapacity(log)
		}
	}
}

// Mailboxes are the queues towards the members, three for each, by id.
func (t *Transport) Mailboxes() []mailbox.Metered {
	var list []mailbox.Metered
	known := t.known.Load()
	for _, id := range slices.Sorted(maps.Keys(known.peers)) {
		for _, l := range known.peers[id].lanes {
			list = append(list, l.box)
		}
		list = append(list, known.peers[id].snaps)
	}
	return list
}

// Status is the standing of the connection to one member.
type Status struct {
	ID         uint64
	Active     time.Time     // since when, zero while it is not
	Sluice     bool          // the member is Sluice
	Reading    int           // streams from it that are up, of 2
	Writing    int           // streams to it that are up, of 2
	RoundTrip  time.Duration // of the last probe, 0 before the first
	ClockDrift time.Duration // of its clock against this member's, as the last probe saw it
	Version    string        // the etcd version that it announced; empty if it never connected
	Failure    Failure       // zero while a stream from it is up
}

// Status of all members, by id.
func (t *Transport) Status() []Status {
	known := t.known.Load()
	list := make([]Status, 0, len(known.peers))
	for _, id := range slices.Sorted(maps.Keys(known.peers)) {
		list = append(list, known.peers[id].status())
	}
	return list
}
