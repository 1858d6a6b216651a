package deterministic

import (
	"bytes"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/watch"
	"sluice/stages/wire"
)

// requestsMax keeps a client from waiting for its stream, which holds the responses to 16 requests.
const requestsMax = 12

// watchClient has one stream with a few watchers. It reads at its own pace, and moves to any member after a fault.
type watchClient struct {
	*readers
	pause    time.Duration // the longest between two reads
	byHeader bool          // it resumes after the last header, as proxies do, instead of after the last event
	watchers []*watcher    // by ID, from 1

	on       *process
	stream   *watch.Stream
	requests int // on that stream
}

type watcher struct {
	request   watch.CreateRequest // its Start is where the client would resume
	complete  int64               // it has every event up to this revision
	fragments []*mvccpb.Event     // of an unfinished response
}

func (r *readers) startWatchClient() {
	c := &watchClient{readers: r, pause: pick(r.rng, heartbeat/2, election, 3*election), byHeader: r.chance(0.5)}
	for id := range int64(1 + r.rng.IntN(3)) {
		w := &watcher{request: watch.CreateRequest{
			ID: id + 1, Key: []byte{pick[byte](r.rng, 0, 0, 2)}, End: pick(r.rng, nil, []byte{keys}, []byte{keys}),
			PrevKV: r.chance(0.7), Fragment: r.chance(0.5), ProgressNotify: r.chance(0.5),
		}}
		c.restart(w)
		c.watchers = append(c.watchers, w)
	}
	r.streams = append(r.streams, c)
	r.after(0, c.run)
}

// restart makes w begin anew, in the past or the future.
func (c *watchClient) restart(w *watcher) {
	w.request.Start = max(c.latest().revision+pick[int64](c.rng, -1000, -8, -2, 0, 1, 4), 1)
	w.complete = w.request.Start - 1
}

func (c *watchClient) run() {
	faulty := c.now < c.healAt
	if c.on == nil || !c.on.alive() || faulty && c.chance(0.05) {
		if faulty && c.chance(0.3) {
			c.restart(pick(c.rng, c.watchers...))
		}
		c.connect()
	} else {
		c.on.do(c.read)
	}
	if !faulty {
		c.pause = heartbeat / 2
		if c.behind() { // it reads one message at a time, and the history can have thousands
			c.pause = heartbeat / 20
		}
	}
	c.after(c.upTo(c.pause), c.run)
}

func (c *watchClient) disconnect() {
	if c.on != nil {
		c.stream.Close()
	}
	c.on = nil
}

func (c *watchClient) connect() {
	c.disconnect()
	running := c.running()
	if len(running) == 0 {
		return
	}
	c.counts.resumptions++
	c.on, c.requests = pick(c.rng, running...), len(c.watchers)
	c.stream = c.on.watch.Open(watch.StreamConfig{Outlet: watch.NewOutlet(), Pieces: true})
	for _, w := range c.watchers {
		w.fragments = nil
		c.on.do(func() error { return c.stream.Create(c.ctx, w.request) })
	}
}

func (c *watchClient) read() error {
	if c.requests < requestsMax && c.chance(0.1) {
		c.requests++
		return c.stream.Progress(c.ctx)
	}
	messages, err := c.stream.Take(c.ctx, nil, pick[int64](c.rng, 1, 1<<20))
	for _, m := range messages {
		for ; len(m.Heads) > 0 && c.on != nil; m.Heads = m.Heads[1:] {
			r, err := decodeResponse(m)
			if err != nil {
				return err
			}
			c.receive(r)
		}
	}
	return err
}

func decodeResponse(m watch.Message) (*pb.WatchResponse, error) {
	encoded, r := m.AppendTo(nil, wire.Header{}), &pb.WatchResponse{}
	if m.Pieces != nil {
		if err := m.Pieces(func(piece []byte) error { encoded = append(encoded, piece...); return nil }); err != nil {
			return nil, err
		}
	}
	return r, proto.Unmarshal(encoded, r)
}

func (c *watchClient) receive(r *pb.WatchResponse) {
	revision := r.Header.GetRevision()
	c.trace(c.on.name, "sent watcher, revision, events", uint64(r.WatchId), uint64(revision), uint64(len(r.Events)))
	switch {
	case r.Canceled:
		c.relist(r)
	case r.Created:
	case r.WatchId < 0:
		for _, w := range c.watchers {
			c.advance(w, nil, revision)
		}
	default:
		w := c.watchers[r.WatchId-1]
		w.fragments = append(w.fragments, r.Events...)
		if !r.Fragment {
			c.advance(w, w.fragments, revision)
			w.fragments = nil
		}
	}
}

// relist handles a cancellation, for which a compaction of what the watcher needs is the only reason.
func (c *watchClient) relist(r *pb.WatchResponse) {
	c.counts.compacted++
	w := c.watchers[r.WatchId-1]
	if r.CompactRevision < w.request.Start || r.CompactRevision > c.latest().compacted {
		c.fail("a watcher from revision %d was cancelled without cause: %v", w.request.Start, r)
	}
	w.complete = max(w.complete, r.CompactRevision)
	w.request.Start = w.complete + 1
	c.disconnect()
}

// missing returns the events that w lacks, up to a revision.
func (c *watchClient) missing(w *watcher, upTo int64) (list []change) {
	for _, e := range c.events {
		if w.complete < e.revision && e.revision <= upTo && inRange(e.key, w.request.Key, w.request.End) {
			list = append(list, e)
		}
	}
	return list
}

// advance checks a whole response or a notification: it has exactly the events up to the revision in its header.
func (c *watchClient) advance(w *watcher, events []*mvccpb.Event, header int64) {
	want := c.missing(w, header)
	same := func(got *mvccpb.Event, want change) bool {
		// As in etcd, the events of the compacted revision itself have no previous values.
		lacksPrev := got.PrevKv == nil && (!w.request.PrevKV || want.revision <= c.history[c.on.applied].compacted)
		return got.Kv.ModRevision == want.revision && got.Kv.Key[0] == want.key && bytes.Equal(got.Kv.Value, want.value) &&
			(got.Type == mvccpb.Event_DELETE) == (want.value == nil) &&
			(lacksPrev || w.request.PrevKV && bytes.Equal(got.PrevKv.GetValue(), want.prev))
	}
	switch {
	case len(events) < len(want) || header > c.latest().revision:
		c.fail("a header of %s runs ahead: revision %d with %d of %d events", c.on.name, header, len(events), len(want))
	case !slices.EqualFunc(events, want, same):
		c.fail("%s sent wrong events after revision %d: %.300v", c.on.name, w.complete, events)
	}
	w.complete = max(w.complete, header)
	c.counts.events += len(events)
	if len(events) == 0 {
		c.counts.notifications++
	}
	if c.byHeader {
		w.request.Start = header + 1
	} else if len(events) > 0 {
		w.request.Start = events[len(events)-1].Kv.ModRevision + 1
	}
}

func (c *watchClient) behind() bool {
	return slices.ContainsFunc(c.watchers, func(w *watcher) bool { return len(c.missing(w, c.latest().revision)) > 0 })
}
