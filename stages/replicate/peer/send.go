package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/mailbox"
	"sluice/stages/replicate/peer/dial"
)

// outlet is what one lane's goroutine remembers.
type outlet struct {
	p         *peer
	kind      kind
	msgs      []*raftpb.Message // buffer
	batches   []*batch          // buffer
	downUntil time.Time         // a request found nobody: the next one is tried then
	mode      postMode

	requests        sync.WaitGroup
	cancelOvertaken context.CancelFunc // of the last request that a stream has overtaken; nil if there was none
}

// serveLane sends what one lane holds until it is closed and empty, and the link heartbeats of its stream.
func (p *peer) serveLane(ctx context.Context, k kind) {
	o := &outlet{p: p, kind: k}
	defer o.requests.Wait()
	defer close(p.drained[k])
	beat := periodic.NewTicker(linkBeat)
	defer beat.Stop()
	l := p.lanes[k]
	for {
		var err error
		select {
		case <-l.box.Receiver().Ready():
			o.msgs, o.batches, err = l.take(o.msgs[:0], o.batches)
			if errors.Is(err, mailbox.ErrClosed) {
				return
			}
			err = o.transmit(ctx, p.withoutDiscarded(o.msgs))
			clear(o.msgs)
		case <-beat.C:
			if s := p.streams[k].Load(); s != nil {
				n, err := s.beat()
				p.meter.sent().Add(float64(n))
				if err != nil {
					p.detach(s, err)
				}
			}
		case <-ctx.Done():
			return
		}
		if err == nil && k == app && p.dropped.Swap(false) {
			err = p.unreachable(ctx)
		}
		if err != nil {
			return // the inbox is closed, or ctx has ended: the transport stops
		}
	}
}

// transmit sends msgs on the best way there is: the stream of the lane, the message stream, or requests. Its
// error is the inbox's.
func (o *outlet) transmit(ctx context.Context, msgs []*raftpb.Message) error {
	// Check for a stream before each request. While the lane is posting, it sends no link heartbeats, so the peer
	// would close a new stream that stayed unused.
	var backlog posting
	for len(msgs) > 0 {
		s := o.stream()
		var err error
		if !s.takesBound() {
			if msgs, err = o.returnBound(ctx, msgs); err != nil || len(msgs) == 0 {
				return err
			}
		}
		if s == nil {
			if msgs, err = o.post(ctx, msgs, &backlog); err != nil {
				return err
			}
			continue
		}
		n, began, err := s.write(msgs)
		o.p.meter.sent().Add(float64(n))
		if err == nil {
			o.p.reached()
			return nil
		}
		o.p.detach(s, err)
		if began {
			o.p.meter.sendFailed(len(msgs))
			return o.p.unreachable(ctx)
		}
	}
	return nil
}

// stream returns the best stream for the lane, or nil.
func (o *outlet) stream() *stream {
	for k := o.kind; k >= messages; k-- {
		if s := o.p.streams[k].Load(); s != nil {
			return s
		}
	}
	return nil
}

// posting is the state of a backlog that is being sent as requests.
type posting struct {
	deadline  time.Time // zero before the first request
	condensed bool
}

// post sends one request from the front of msgs, and returns the rest. If it fails, or the backlog has taken longer
// than a write to a stream may, it gives up on all of them, and after a failure on those that follow shortly: Raft
// resends what matters, and proposals are returned to their callers.
func (o *outlet) post(ctx context.Context, msgs []*raftpb.Message, b *posting) (rest []*raftpb.Message, err error) {
	now := time.Now()
	if b.deadline.IsZero() {
		b.deadline = now.Add(o.p.t.cfg.WriteTimeout)
	}
	if now.Before(o.downUntil) || now.After(b.deadline) {
		return nil, o.giveUp(ctx, msgs, nil)
	}
	n := 1
	if o.mode == postBatches {
		n = batchLen(msgs)
	} else if o.mode == postSingly && !b.condensed {
		msgs, b.condensed = condense(msgs), true
	}
	result, overtaken := o.request(ctx, msgs[:n])
	if overtaken {
		return msgs[n:], nil
	}
	if o.mode = result.mode; result.err == nil {
		o.p.reached()
		return msgs[n:], nil
	}
	o.downUntil = time.Now().Add(dialEvery)
	return nil, o.requestFailed(ctx, msgs, n, result.err)
}

// requestFailed gives up on msgs, whose first n were in a request that has failed.
func (o *outlet) requestFailed(ctx context.Context, msgs []*raftpb.Message, n int, why error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(why, errBarred):
		return o.p.barred(ctx)
	case !dial.Unsent(why):
		o.p.meter.sendFailed(n)
		msgs = msgs[n:] // these may have arrived
	}
	return o.giveUp(ctx, msgs, why)
}

// giveUp reports msgs, which were not sent.
func (o *outlet) giveUp(ctx context.Context, msgs []*raftpb.Message, why error) error {
	if why != nil {
		o.p.log.Debug("failed to send by a request", zap.Error(why))
	}
	o.p.meter.sendFailed(len(msgs))
	var unsent []*raftpb.Message
	for _, m := range msgs {
		if m.GetType() == raftpb.MsgProp {
			unsent = append(unsent, m)
		}
	}
	if len(unsent) > 0 {
		if err := o.p.deliver(ctx, Input{Unsent: unsent}); err != nil {
			return err
		}
	}
	return o.p.unreachable(ctx)
}

var (
	errBarred   = errors.New("peer: the cluster has removed this member")
	errRefusal  = errors.New("peer: request refused")
	errMismatch = errors.New("peer: incompatible member")
)

// post sends msgs in one request, and returns what the peer takes in the next.
func (p *peer) post(ctx context.Context, msgs []*raftpb.Message) (postMode, error) {
	b, contentType := encodePost(msgs)
	ctx, cancel := context.WithTimeout(ctx, max(p.t.cfg.ReadTimeout, p.t.cfg.WriteTimeout)+time.Second+p.t.cfg.ElectionTimeout)
	defer cancel()
	r, at, err := p.request(ctx, http.MethodPost, "/raft")
	if err != nil {
		return postUnknown, err
	}
	r.Header.Set("Content-Type", contentType)
	body := bytes.NewReader(b)
	r.Body, r.ContentLength = io.NopCloser(body), int64(len(b))
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b)), nil }
	header, err := p.do(r, at)
	if err != nil {
		return postUnknown, err
	}
	p.meter.sent().Add(float64(len(b)))
	if header.Get(acceptPost) == batchType {
		return postBatches, nil
	}
	return postSingly, nil
}

// request makes a request to where the peer is, with the headers of the raft paths.
func (p *peer) request(ctx context.Context, method, path string) (r *http.Request, at uint32, err error) {
	base, at, ok := p.url()
	if !ok {
		return nil, 0, fmt.Errorf("%w: member %x has no URL", errRefusal, p.id)
	}
	r, err = dial.Request(ctx, method, base, path)
	if err != nil {
		p.missed(at)
		return nil, 0, err
	}
	c := &p.t.cfg
	r.Header.Set("X-Server-From", hex(c.Local))
	r.Header.Set(headerTo, hex(p.id))
	r.Header.Set("X-Server-Version", c.Version)
	r.Header.Set("X-Min-Cluster-Version", c.MinClusterVersion)
	r.Header.Set("X-Etcd-Cluster-Id", hex(c.Cluster))
	r.Header.Set("X-Peerurls", strings.Join(c.URLs, ","))
	r.Header.Set(headerSluice, c.Sluice)
	if path != "/raft/probing" {
		p.t.describeLineage(r.Header)
	}
	return r, at, nil
}

// do sends a raft request, whose answer says only whether it was processed.
func (p *peer) do(r *http.Request, at uint32) (http.Header, error) {
	resp, err := p.roundTrip(r, at)
	if err != nil {
		p.missed(at)
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err != nil {
		p.missed(at)
		return nil, fmt.Errorf("read response to %s: %w", r.URL.Path, err)
	}
	if err := p.verdict(resp, strings.TrimSpace(string(text))); err != nil {
		p.missed(at)
		return nil, err
	}
	return resp.Header, nil
}

// verdict is what the answer to a raft request means.
//
// Rule: contract/disk-and-peer.md section 11.6.
func (p *peer) verdict(resp *http.Response, text string) error {
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusForbidden:
		if p.t.ours(resp.Header) {
			return errBarred
		}
	case http.StatusPreconditionFailed:
		p.logPostMismatch(resp, text)
		return fmt.Errorf("%w: %s", errMismatch, text)
	}
	return fmt.Errorf("%w: %s: %q", errRefusal, resp.Status, text)
}

// ours says that an answer comes from this member's cluster.
func (t *Transport) ours(h http.Header) bool { return h.Get("X-Etcd-Cluster-Id") == hex(t.cfg.Cluster) }

// barred reports, once, that the cluster has removed this member.
func (p *peer) barred(ctx context.Context) error {
	p.t.mu.Lock()
	told := p.t.toldRemoved
	p.t.toldRemoved = true
	p.t.mu.Unlock()
	if told {
		return nil
	}
	return p.deliver(ctx, Input{Removed: true, To: p.id})
}
