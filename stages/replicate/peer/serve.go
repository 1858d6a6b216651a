package peer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/httpmethod"
)

// headerSluice is on every request and stream response of a Sluice member: its own version. etcd ignores it.
const headerSluice = "X-Sluice-Version"

// urlsMax bounds the URLs that a request may register its sender with.
const urlsMax = 16

// serve routes one request of another member.
//
// Rule: contract/disk-and-peer.md section 11.2.
func (t *Transport) serve(w http.ResponseWriter, r *http.Request) {
	t.mu.Lock()
	closed := t.closed
	t.mu.Unlock()
	if closed {
		http.Error(w, errStopped.Error(), http.StatusServiceUnavailable)
		return
	}
	switch path := r.URL.Path; {
	case path == "/raft":
		t.servePipeline(w, r)
	case path == "/raft/snapshot":
		t.serveSnapshot(w, r)
	case path == "/raft/probing":
		t.serveProbing(w, r)
	case strings.HasPrefix(path, "/raft/stream/"):
		t.serveStream(w, r)
	case strings.HasPrefix(path, sluicePath):
		t.serveCall(w, r)
	default:
		http.NotFound(w, r)
	}
}

var errStopped = errors.New("peer: transport stopped")

// sender returns who sends r: a peer, a remote, or the stranger. One that is not known and says where it is
// becomes a remote, so that it can be answered.
func (t *Transport) sender(r *http.Request) (id uint64, p *peer) {
	id, err := strconv.ParseUint(r.Header.Get("X-Server-From"), 16, 64)
	if err != nil {
		return 0, t.stranger
	}
	t.meet(id, r)
	p = t.known.Load().find(id)
	if p == nil {
		return id, t.stranger
	}
	p.sluice.Store(r.Header.Get(headerSluice) != "")
	return id, p
}

// meet registers the sender of r as a remote if it is not known.
func (t *Transport) meet(id uint64, r *http.Request) {
	if known := t.known.Load(); known.find(id) != nil || known.barred(id) {
		return
	}
	var urls []string
	for _, u := range strings.Split(r.Header.Get("X-Peerurls"), ",") {
		if u != "" && len(urls) < urlsMax {
			urls = append(urls, u)
		}
	}
	if len(urls) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addRemote(Member{ID: id, URLs: urls}, remotesMax)
}

// servePipeline takes one message, or a batch from a Sluice member.
//
// Rule: contract/disk-and-peer.md section 11.6.
func (t *Transport) servePipeline(w http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodPost, w, r) {
		return
	}
	w.Header().Set("X-Etcd-Cluster-Id", hex(t.cfg.Cluster))
	if !t.compatible(w, r) {
		return
	}
	_, p := t.sender(r)
	p.posting.Add(1)
	defer p.posting.Add(-1)
	b, err := readAll(r.Body, frameBytesMax)
	if err != nil {
		p.meter.receiveFail().Add(1)
		http.Error(w, "error reading raft message", http.StatusBadRequest)
		return
	}
	msgs, err := decodePost(b, r.Header.Get("Content-Type"))
	if err != nil {
		p.meter.receiveFail().Add(1)
		http.Error(w, "error unmarshalling raft message", http.StatusBadRequest)
		return
	}
	p.meter.received().Add(float64(len(b)))
	ctx, done, ok := t.begin(r.Context())
	defer done()
	m, sent, known := msgs[0], len(msgs), t.known.Load()
	msgs = slices.DeleteFunc(msgs, func(m *raftpb.Message) bool {
		return !admissible(m, m.GetFrom(), t.cfg.Local, known)
	})
	for part := range slices.Chunk(msgs, batchMax) {
		ok = ok && p.deliver(ctx, Input{Messages: part}) == nil
	}
	if !ok || len(msgs) == 0 {
		p.meter.receiveFail().Add(1)
		t.logRefusedMessage(m)
		w.Header().Set("Connection", "close")
		http.Error(w, "error processing raft message", http.StatusInternalServerError)
		return
	}
	if len(msgs) < sent {
		p.meter.receiveFail().Add(float64(sent - len(msgs)))
	}
	if r.Header.Get(headerSluice) != "" {
		w.Header().Set(acceptPost, batchType)
	}
	w.WriteHeader(http.StatusNoContent)
}

// readAll reads a body of unknown length up to limit bytes.
func readAll(r io.Reader, limit int64) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && int64(len(b)) > limit {
		return nil, fmt.Errorf("%w: more than %d bytes", errFrame, limit)
	}
	return b, err
}

// serveProbing answers the question whether anybody is there, and what time it is here.
func (t *Transport) serveProbing(w http.ResponseWriter, r *http.Request) {
	if !t.addressed(w, r) {
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_ = json.NewEncoder(w).Encode(health{OK: true, Now: time.Now()}) // a prober that has left needs no answer
}

// health is the answer to a probe.
type health struct {
	OK  bool
	Now time.Time
}

// serveStream opens a stream towards the member that asks for it, and keeps it until it breaks.
//
// Rule: contract/disk-and-peer.md section 11.4.
func (t *Transport) serveStream(w http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodGet, w, r) {
		return
	}
	h := w.Header()
	h.Set("X-Server-Version", t.cfg.Version)
	h.Set("X-Etcd-Cluster-Id", hex(t.cfg.Cluster))
	h.Set(headerSluice, t.cfg.Sluice)
	cluster, err := strconv.ParseUint(r.Header.Get("X-Etcd-Cluster-Id"), 16, 64)
	if err == nil && t.cfg.Expels != nil && t.cfg.Expels(cluster) {
		http.Error(w, "this member has missed a restore", http.StatusGone)
		return
	}
	if !t.compatible(w, r) {
		return
	}
	t.describeLineage(h)
	k, from, status, why := t.streamOf(r)
	if status != http.StatusOK {
		http.Error(w, why, status)
		return
	}
	known := t.known.Load()
	p := known.peers[from]
	switch {
	case known.barred(from):
		t.logRefusedStream("rejected stream from remote peer because it was removed", from)
		http.Error(w, "removed member", http.StatusGone)
		return
	case p == nil:
		t.meet(from, r)
		t.logRefusedStream("failed to find remote peer in cluster", from)
		http.Error(w, "error sender not found", http.StatusNotFound)
		return
	case r.Header.Get(headerTo) != hex(t.cfg.Local):
		t.logRefusedStream("ignored streaming request; ID mismatch", from,
			zap.String("remote-peer-id-header", r.Header.Get(headerTo)))
		http.Error(w, textReceiverMismatch, http.StatusPreconditionFailed)
		return
	}
	p.sluice.Store(r.Header.Get(headerSluice) != "")
	p.noteLockKeys(r.Header)
	t.announceLockKeys(h)
	_, done, ok := t.begin(r.Context())
	defer done()
	if !ok {
		http.Error(w, errStopped.Error(), http.StatusServiceUnavailable)
		return
	}
	s, err := t.open(w, r, k)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	p.attach(s)
	p.detach(s, s.await())
}

// streamOf reads the kind and the sender from the path.
func (t *Transport) streamOf(r *http.Request) (k kind, from uint64, status int, why string) {
	name, id, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/raft/stream/"), "/")
	switch name {
	case messages.String():
		k = messages
	case app.String():
		k = app
	default:
		return 0, 0, http.StatusNotFound, "invalid path"
	}
	from, err := strconv.ParseUint(id, 16, 64)
	if err != nil {
		return 0, 0, http.StatusNotFound, "invalid from"
	}
	return k, from, http.StatusOK, ""
}

// open answers 200 and takes the connection over: chunks are then written by the stream itself.
func (t *Transport) open(w http.ResponseWriter, r *http.Request, k kind) (*stream, error) {
	if !r.ProtoAtLeast(1, 1) || r.ProtoMajor != 1 {
		return nil, fmt.Errorf("streams need HTTP/1.1, not %s", r.Proto)
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, fmt.Errorf("hijack connection: %w", err)
	}
	var head strings.Builder
	head.WriteString("HTTP/1.1 200 OK\r\n")
	_ = w.Header().Write(&head) // to memory
	head.WriteString("Transfer-Encoding: chunked\r\n\r\n")
	s := newStream(k, bare(conn), t.cfg.WriteTimeout)
	s.honoursTerms = r.Header.Get(headerProposalTerm) != ""
	if err := s.writeFlat([]byte(head.String())); err != nil {
		s.close() // its reader will find the same
	}
	return s, nil
}

// bare takes the limits of the listener off a connection that the stream limits by itself.
func bare(conn net.Conn) net.Conn {
	if c, ok := conn.(*limitedConn); ok {
		return c.Conn
	}
	return conn
}
