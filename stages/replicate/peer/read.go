package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/sleep"
	"sluice/mailbox"
	"sluice/stages/replicate/peer/dial"
)

// read dials one stream from the peer again and again and hands over what comes on it.
func (p *peer) read(ctx context.Context, k kind) {
	refused, wait := 0, time.Duration(0)
	for sleep.For(ctx, wait) {
		body, at, err := p.dialStream(ctx, k)
		switch {
		case err == nil:
			p.dropConnections()
			p.linkUp(k)
			err = p.receive(ctx, k, body)
			if ctx.Err() != nil {
				err = mailbox.ErrClosed
			}
			body.Close()
			p.linkDown(k, err)
			refused, wait = 0, 0
			continue
		case ctx.Err() != nil:
			return
		case errors.Is(err, errBarred):
			if p.barred(ctx) != nil {
				return
			}
		}
		p.missed(at)
		p.linkFailed(k, err)
		if wait = dialEvery; refused == 0 {
			wait = dialSoon
		}
		if !isRefused(err) {
			refused, wait = 0, dialEvery
			continue
		}
		if refused++; refused >= len(*p.urls.Load()) && p.gone(ctx) != nil {
			return
		}
	}
}

// refusedError is a connection that the peer's own machine refused.
type refusedError struct{ error }

func (e refusedError) Unwrap() error { return e.error }

func isRefused(err error) bool {
	var r refusedError
	return errors.As(err, &r)
}

// dialStream asks the peer for a stream and returns its bytes.
//
// Rule: contract/disk-and-peer.md section 11.4.
func (p *peer) dialStream(ctx context.Context, k kind) (body io.ReadCloser, at uint32, err error) {
	r, at, err := p.request(ctx, http.MethodGet, "/raft/stream/"+k.String()+"/"+hex(p.t.cfg.Local))
	if err != nil {
		return nil, at, err
	}
	r.Header.Set(headerProposalTerm, "1")
	p.t.announceLockKeys(r.Header)
	resp, err := p.t.streams.Do(r)
	if err != nil {
		if dial.Refused(err) && dial.Direct(r) {
			err = refusedError{err}
		}
		return nil, at, withProxy(r, err)
	}
	if err := p.accepted(resp); err != nil {
		resp.Body.Close()
		return nil, at, withProxy(r, err)
	}
	p.sluice.Store(resp.Header.Get(headerSluice) != "")
	p.noteLockKeys(resp.Header)
	p.version.Store(new(resp.Header.Get("X-Server-Version")))
	return resp.Body, at, nil
}

// accepted says whether a stream's response is one. The version counts first, whatever the status: without one
// that supports streams, no other part of the answer is looked at.
func (p *peer) accepted(resp *http.Response) error {
	text := resp.Header.Get("X-Server-Version")
	if text == "" {
		return fmt.Errorf("%w: %s", errNoMember, resp.Status)
	}
	v, err := parseVersion(text)
	if err != nil {
		return fmt.Errorf("%w: %w", errMismatch, err)
	}
	if v.less(oldest) {
		return fmt.Errorf("%w: version %s does not support streams", errMismatch, text)
	}
	if p.otherLineage(resp) { // before the status, because that cluster may have removed this member's ID
		return errLineage
	}
	switch resp.StatusCode {
	case http.StatusOK:
		if id := resp.Header.Get("X-Etcd-Cluster-Id"); id != "" && !p.t.ours(resp.Header) {
			return fmt.Errorf("%w: peer is in cluster %s, this member is in %x", errMismatch, id, p.t.cfg.Cluster)
		}
		if resp.Header.Get(headerLineage) == "" && !p.t.admitLineage(p.id, resp.Header) {
			return errLineage
		}
		return nil
	case http.StatusGone:
		if p.t.ours(resp.Header) {
			return errBarred
		}
	case http.StatusServiceUnavailable:
		if why, _ := io.ReadAll(io.LimitReader(resp.Body, 64)); strings.TrimSpace(string(why)) == errNoData.Error() {
			return fmt.Errorf("%w: %w", errRefusal, errNoData)
		}
	case http.StatusPreconditionFailed:
		why, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
		if err != nil {
			return fmt.Errorf("read stream error response: %w", err)
		}
		reason := strings.TrimSpace(string(why))
		p.logStreamMismatch(resp, reason)
		return fmt.Errorf("%w: %s", errMismatch, reason)
	}
	return fmt.Errorf("%w: %s", errRefusal, resp.Status)
}

// receive hands over what comes on a stream, as many messages together as have arrived whole.
func (p *peer) receive(ctx context.Context, k kind, body io.Reader) error {
	d := decoder{r: bufio.NewReaderSize(body, bufferBytes), kind: k, from: p.id, to: p.t.cfg.Local}
	received := p.meter.received()
	var batch []*raftpb.Message
	for {
		m, n, err := d.next()
		if err != nil {
			if len(batch) > 0 {
				return errors.Join(err, p.deliver(ctx, Input{Messages: batch}))
			}
			return err
		}
		if m == nil {
			p.meter.beats().Add(float64(n))
		} else {
			received.Add(float64(n))
			if admissible(m, p.id, p.t.cfg.Local, p.t.known.Load()) {
				batch = append(batch, m)
			} else {
				p.meter.receiveFail().Add(1)
			}
		}
		if len(batch) < batchMax && d.r.Buffered() > 0 {
			if b, err := d.r.Peek(d.r.Buffered()); err == nil && d.complete(b) {
				continue
			}
		}
		if len(batch) == 0 {
			continue
		}
		if err := p.deliver(ctx, Input{Messages: batch}); err != nil {
			return err
		}
		batch = nil // the inbox's now
	}
}

// admissible says whether a message that peer sent to this member may go on to raft. What raft forwards for
// another member carries that one's id; all else is from the peer itself. A snapshot has a path of its own:
// here it would come without its database.
func admissible(m *raftpb.Message, peer, local uint64, known *table) bool {
	if m.GetTo() != local || m.GetFrom() == 0 || known.barred(m.GetFrom()) {
		return false
	}
	switch m.GetType() {
	case raftpb.MsgProp:
		return true // even one of this member's own, by way of two leaders
	case raftpb.MsgReadIndex, raftpb.MsgTransferLeader:
		return m.GetFrom() != local
	case raftpb.MsgSnap:
		return false
	}
	return m.GetFrom() == peer && !raft.IsLocalMsg(m.GetType())
}
