package peer

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/stages/replicate/peer/dial"
)

// peer is one other member: the goroutines, queues and limits that are its own.
type peer struct {
	// Fixed at newPeer.
	t       *Transport
	id      uint64
	remote  bool // only sent to, by requests
	lanes   [kinds]*lane
	drained [kinds]chan struct{} // closed when the lane is closed and empty
	snaps   *mailbox.Mailbox[*raftpb.Message]
	quit    chan struct{} // closed by stop
	meter   meter
	log     *zap.Logger

	requests *dial.Client // for everything but streams and snapshots

	// turn has one token: whoever holds it hands something to the inbox, so that what comes from one member,
	// and about it, has one order.
	turn chan struct{}

	started atomic.Bool
	dropped atomic.Bool // Send found no room for MsgApp since raft was last told; cleared by the log lane
	lost    atomic.Bool // raft was told that the member is unreachable, and nothing was sent since
	sluice  atomic.Bool
	posting atomic.Int32              // requests of the member that are being handled
	since   atomic.Pointer[time.Time] // of status.since
	urls    atomic.Pointer[[]string]
	urlAt   atomic.Uint32 // the URL to use, modulo their number
	probed  atomic.Pointer[Status]
	version atomic.Pointer[string]        // from its newest stream; nil before the first
	streams [kinds]atomic.Pointer[stream] // that the member has dialled

	lockKeys atomic.Int32 // see noteLockKeys

	mu       sync.Mutex // guards link, for the readers
	link     link
	quitOnce sync.Once
}

func newPeer(t *Transport, m Member, remote bool) *peer {
	name := hex(m.ID)
	p := &peer{
		t: t, id: m.ID, remote: remote,
		snaps: mailbox.New[*raftpb.Message](mailbox.Config{Name: "peer-" + name + "-snapshot", Capacity: 1}),
		quit:  make(chan struct{}),
		turn:  make(chan struct{}, 1),
		meter: newMeter(t.cfg.Metrics, t.cfg.Local, m.ID),
		log:   t.log.With(zap.String("local-member-id", hex(t.cfg.Local)), zap.String("remote-peer-id", name)),
	}
	p.requests = dial.New(t.requests)
	p.turn <- struct{}{}
	p.lanes[messages] = newLane("peer-"+name+"-control", int(t.controlRoom.Load()), t.cfg.ControlBytesMax)
	p.lanes[app] = newLane("peer-"+name+"-log", int(t.logRoom.Load()), t.cfg.LogBytesMax)
	for i := range p.drained {
		p.drained[i] = make(chan struct{})
	}
	p.setURLs(m.URLs)
	p.since.Store(&time.Time{})
	p.probed.Store(&Status{})
	return p
}

// run serves the peer until ctx ends or stop.
func (p *peer) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	start := func(what string, fn func(context.Context)) {
		running.Go(func() { p.t.guard(what+" of peer "+hex(p.id), func() { fn(ctx) }) })
	}
	start("control lane", func(ctx context.Context) { p.serveLane(ctx, messages) })
	start("log lane", func(ctx context.Context) { p.serveLane(ctx, app) })
	if !p.remote {
		start("message stream", func(ctx context.Context) { p.read(ctx, messages) })
		start("msgapp stream", func(ctx context.Context) { p.read(ctx, app) })
		start("snapshot sender", p.sendSnapshots)
		start("prober", p.probe)
	}
	select {
	case <-p.quit:
	case <-ctx.Done():
	}
	cancel()
	p.detachAll()
	running.Wait()
	p.requests.Close()
	// The goroutines count their own end, which brings back some series of a removed member.
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	if p.t.known.Load().find(p.id) == nil {
		deleteSeries(p.meter.m, p.id)
	}
}

// stop ends the peer for good: it has left, or is a remote no longer.
func (p *peer) stop() {
	p.quitOnce.Do(func() { close(p.quit) })
	p.closeLanes()
	p.detachAll()
}

func (p *peer) closeLanes() {
	for _, l := range p.lanes {
		l.box.Close()
	}
	p.snaps.Close()
}

func (p *peer) setURLs(urls []string) { p.urls.Store(&urls) }

// url is where to reach the member now; missed moves on to its next URL after a failure at this one.
func (p *peer) url() (url string, at uint32, ok bool) {
	urls := *p.urls.Load()
	if len(urls) == 0 {
		return "", 0, false
	}
	at = p.urlAt.Load()
	return urls[int(at)%len(urls)], at, true
}

func (p *peer) missed(at uint32) { p.urlAt.CompareAndSwap(at, at+1) }

// deliver hands in to the inbox, behind all that came from this peer before.
func (p *peer) deliver(ctx context.Context, in Input) error {
	select {
	case <-p.turn:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { p.turn <- struct{}{} }()
	return p.t.cfg.Inbox.Receive(ctx, in)
}

// attach makes s the stream that this member writes to, in place of the last one of its kind.
func (p *peer) attach(s *stream) {
	p.linkDialled()
	if old := p.streams[s.kind].Swap(s); old != nil {
		p.log.Warn("closed TCP streaming connection with remote peer",
			zap.String("stream-writer-type", s.kind.logName()))
		old.close()
	}
	p.log.Info("established TCP streaming connection with remote peer",
		zap.String("stream-writer-type", s.kind.logName()))
	select {
	case <-p.quit: // stop may have come before the stream
		p.detach(s, mailbox.ErrClosed)
	case <-p.t.stopped:
		p.detach(s, mailbox.ErrClosed)
	default:
	}
}

// detach closes s, and forgets it unless another has taken its place.
func (p *peer) detach(s *stream, err error) {
	if p.streams[s.kind].CompareAndSwap(s, nil) && !errors.Is(err, mailbox.ErrClosed) {
		p.log.Warn("lost TCP streaming connection with remote peer",
			zap.String("stream-writer-type", s.kind.logName()), zap.Error(err))
	}
	s.close()
}

func (p *peer) detachAll() {
	for k := range p.streams {
		if s := p.streams[k].Load(); s != nil {
			p.detach(s, mailbox.ErrClosed)
		}
	}
}

// link is the state of the connection to a peer: the streams that this member has dialled, and the peer's own dial.
type link struct {
	up       [kinds]bool
	since    time.Time // when the connection began; zero while no stream is up
	dialled  time.Time // the peer's first dial after the last failure of these streams; zero if there was none
	armed    bool      // one was up since Gone was last reported
	lastGone time.Time
	warned   bool  // a failure was logged since one was last up
	failed   error // why a stream last ended or could not be dialled
}

func (l *link) count() int {
	n := 0
	for _, up := range l.up {
		if up {
			n++
		}
	}
	return n
}

func (p *peer) activeSince() time.Time { return *p.since.Load() }

// linkDialled records that the peer has connected a stream to this member. As in etcd, the connection counts from then,
// unless a dial or stream of this member fails afterwards. The peer can be ready before this member dials it again.
func (p *peer) linkDialled() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link.dialled.IsZero() {
		p.link.dialled = time.Now()
	}
}

// linkUp notes that the stream of kind k from the member is up.
func (p *peer) linkUp(k kind) {
	p.mu.Lock()
	l := &p.link
	first := l.count() == 0
	l.up[k], l.armed, l.warned = true, true, false
	if first {
		l.since = cmp.Or(l.dialled, time.Now())
		p.since.Store(new(l.since))
	}
	p.mu.Unlock()
	if first {
		p.meter.active().Set(1)
		p.log.Info("peer became active", zap.String("peer-id", hex(p.id)))
	}
	p.log.Info("established TCP streaming connection with remote peer",
		zap.String("stream-reader-type", k.logName()))
}

// linkDown notes that it ended.
func (p *peer) linkDown(k kind, err error) {
	p.mu.Lock()
	l := &p.link
	l.up[k], l.failed, l.dialled = false, err, time.Time{}
	last := l.count() == 0
	if last {
		l.since = time.Time{}
		p.since.Store(&time.Time{})
	}
	p.mu.Unlock()
	if last {
		p.meter.active().Set(0)
		p.meter.disconnected().Add(1)
	}
	if errors.Is(err, mailbox.ErrClosed) {
		return // this member stops
	}
	p.log.Warn("lost TCP streaming connection with remote peer",
		zap.String("stream-reader-type", k.logName()), zap.Error(err))
	if last {
		p.log.Warn("peer became inactive (message send to peer failed)",
			zap.String("peer-id", hex(p.id)), zap.Error(err))
	}
}

// linkFailed notes that a stream could not be dialled, and logs the first such failure of a row.
func (p *peer) linkFailed(k kind, err error) {
	p.mu.Lock()
	p.link.failed, p.link.dialled = err, time.Time{}
	warn := p.link.count() == 0 && !p.link.warned
	if warn {
		p.link.warned = true
	}
	p.mu.Unlock()
	if warn {
		p.log.Warn("failed to dial stream with remote peer",
			zap.String("stream-reader-type", k.logName()), zap.Error(err))
	}
}

// gone reports that the member's process has died, if what the readers saw says so: all its addresses have just
// refused a connection. It is called by a reader whose stream is down, so that all that came on the stream has
// been handed over; the other's must be down too, and no request of the member may be at work.
func (p *peer) gone(ctx context.Context) error {
	now := time.Now()
	p.mu.Lock()
	l := &p.link
	ok := l.armed && l.count() == 0 && p.posting.Load() == 0 && now.Sub(l.lastGone) >= p.t.cfg.ElectionTimeout
	if ok {
		l.armed, l.lastGone = false, now
	}
	p.mu.Unlock()
	if !ok {
		return nil
	}
	p.log.Warn("peer is gone: its streams ended and its address refuses connections", zap.String("peer-id", hex(p.id)))
	return p.deliver(ctx, Input{Gone: p.id})
}

// reached notes that something was sent; unreachable tells raft that it was not, once until something is.
func (p *peer) reached() { p.lost.Store(false) }

func (p *peer) unreachable(ctx context.Context) error {
	if p.lost.Swap(true) {
		return nil
	}
	return p.deliver(ctx, Input{Unreachable: p.id})
}

func (p *peer) status() Status {
	st := *p.probed.Load()
	st.ID, st.Active, st.Sluice = p.id, p.activeSince(), p.sluice.Load()
	p.mu.Lock()
	st.Reading = p.link.count()
	failed := p.link.failed
	p.mu.Unlock()
	if st.Reading == 0 {
		st.Failure = describeFailure(failed)
	}
	if version := p.version.Load(); version != nil {
		st.Version = *version
	}
	for k := range p.streams {
		if p.streams[k].Load() != nil {
			st.Writing++
		}
	}
	return st
}
