package rows

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/bench/compare"
	"sluice/bench/load/lean"
	"sluice/bench/stats"
	"sluice/stages/wire"
)

// watch describes watchers of the trial's first target, on lean connections.
type watch struct {
	conns, streams, perStream int
	// prefix has the stamped puts that all watchers receive. Without it, each watches a key that nobody writes.
	prefix  string
	sampled bool // to stay cheap, each connection decodes only the events of its last stream
	deaf    bool // the client never reads
}

// crowd is all watchers of a run.
type crowd struct {
	watch
	t       *compare.Trial
	readers []*watching
	created atomic.Int64 // watchers, by all connections; read by the owner
	events  atomic.Int64 // likewise
	closing atomic.Bool  // by the owner, before connections are closed
}

// watching is one lean connection with watch streams. Its goroutine reads until the connection is closed.
type watching struct {
	*crowd
	conn       *lean.Conn
	first, end int // its streams
	messages   int
	latency    stats.Histogram
	wait       func() // for its goroutine
}

// join opens a crowd and returns once all watchers exist. They last until leave, or until the trial ends.
func (w watch) join(t *compare.Trial) *crowd {
	c := &crowd{watch: w, t: t}
	conns, first := dial(t, t.Targets[:1], min(w.conns, w.streams)), 0
	for n, conn := range conns {
		l := &watching{crowd: c, conn: conn, first: first, end: first + share(w.streams, len(conns), n)}
		conn.Handle(l)
		l.wait = t.Go(func() {
			if err := l.run(); !c.closing.Load() {
				t.Check(err)
			}
		})
		c.readers, first = append(c.readers, l), l.end
	}
	if !w.deaf {
		c.await(&c.created, w.streams*w.perStream)
	}
	return c
}

// run opens the streams, and reads.
func (l *watching) run() (err error) {
	var msg []byte
	for stream := l.first; stream < l.end; stream++ {
		s := l.conn.Open(methodWatch)
		s.Tag = stream
		for i := range l.perStream {
			if l.prefix == "" {
				msg = appendWatch(msg[:0], fmt.Sprintf("/idle/%08d", stream*l.perStream+i), "")
			} else {
				msg = appendWatch(msg[:0], l.prefix, clientv3.GetPrefixRangeEnd(l.prefix))
			}
			for !l.conn.CanOpen(len(msg)) {
				l.t.Check(l.conn.Poll(time.Time{}))
			}
			l.t.Check(l.conn.Send(s, msg, false))
		}
		l.t.Check(l.conn.Flush())
	}
	for !l.deaf && (err == nil || errors.Is(err, lean.ErrStalled)) {
		err = l.conn.Poll(time.Time{})
	}
	return err
}

// Message counts the events of a watch's message.
func (l *watching) Message(s *lean.Stream, msg []byte) error {
	l.messages++
	if l.sampled && s.Tag != l.end-1 && l.messages > l.end-l.first { // the first ones confirm the watchers
		return nil
	}
	events, now := int64(0), time.Now()
	err := fields(msg, func(field protowire.Number, v uint64, b []byte) error {
		switch field {
		case 3: // created
			l.created.Add(int64(v))
		case 4: // cancelled
			return errors.New("the server cancelled a watcher")
		case 11:
			events++
			return l.record(now, b)
		}
		return nil
	})
	l.events.Add(events)
	return err
}

// record takes the time of sending from the value of an event.
func (l *watching) record(now time.Time, event []byte) error {
	return fields(event, func(field protowire.Number, _ uint64, b []byte) (err error) {
		var kv wire.KeyValue
		if field == 2 {
			if err = kv.Decode(b); err == nil {
				l.latency.Record(now.Sub(stampOf(kv.Value)).Nanoseconds())
			}
		}
		return err
	})
}

// Ended says that a stream is over, which no watch stream should be.
func (l *watching) Ended(_ *lean.Stream, err error) error {
	return fmt.Errorf("a watch stream ended: %w", err)
}

// await returns once a counter has reached n.
func (c *crowd) await(counter *atomic.Int64, n int) {
	for last := counter.Load(); last < int64(n); last = counter.Load() {
		moved := c.t.Await(time.Minute, time.Millisecond, func() bool { return counter.Load() > last })
		c.t.Require(moved, "the watchers received nothing for a minute, after %d of %d", last, n)
	}
}

// leave closes all connections and returns the latencies of all events.
func (c *crowd) leave() *stats.Histogram {
	c.closing.Store(true)
	all := &stats.Histogram{}
	for _, l := range c.readers {
		_ = l.conn.Close() // it only ends the reader
		l.wait()
		all.Add(&l.latency)
	}
	return all
}

// sendWatched sends puts of the connections' own keys, beside watchers on ten connections that each get every put. It
// returns once they have, with the delays from the puts to their events.
func (l traffic) sendWatched(t *compare.Trial, watchers int) (*sent, *stats.Histogram) {
	c := watch{conns: 10, streams: watchers, perStream: 1, prefix: ownPrefix, sampled: true}.join(t)
	writes := l.send(t)
	c.await(&c.events, writes.Succeeded*len(c.readers))
	return writes, c.leave()
}
