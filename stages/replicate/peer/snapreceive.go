package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/httpmethod"
	"sluice/internal/iolock"
	"sluice/internal/progress"
	"sluice/mailbox"
)

var (
	errReplaced  = errors.New("peer: snapshot transfer was resumed by another request")
	errAbandoned = errors.New("peer: snapshot transfer was abandoned")
	errChecksum  = errors.New("peer: the database is damaged")
	// Earlier releases include free pages in the checksum, and those change between two requests.
	errResumed = errors.New("peer: the resumed snapshot does not match the sender's checksum and must be sent again")
)

// transfer is one snapshot that is being received. saveDatabase reads it from a pipe, on a goroutine of its own, which
// the requests that bring its bytes fill, one after the other: when a request breaks, the next one goes on, and
// saveDatabase notices nothing.
type transfer struct {
	// Fixed.
	t     *Transport
	p     *peer // the sender
	id    string
	size  int64 // -1: unknown, and not checked
	m     *raftpb.Message
	pipe  *io.PipeWriter
	saved chan struct{} // closed when saveDatabase has returned err
	err   error

	mu       iolock.Mutex // guards what follows, for the request that feeds it and the one that takes over
	received int64
	sum      hash.Hash32
	owner    *http.Request // whose bytes count; nil: nobody's
	idle     *time.Timer   // gives the transfer up when nobody feeds it
	done     bool          // handed to the inbox
}

// serveSnapshot receives a snapshot, or the rest of one.
//
// Rule: contract/disk-and-peer.md section 11.7.
func (t *Transport) serveSnapshot(w http.ResponseWriter, r *http.Request) {
	x := t.cfg.Metrics
	unknown := func() { x.SnapshotReceiveFail.WithLabelValues("UNKNOWN_SNAPSHOT_SENDER").Inc() }
	if !httpmethod.Only(http.MethodPost, w, r) {
		unknown()
		return
	}
	w.Header().Set("X-Etcd-Cluster-Id", hex(t.cfg.Cluster))
	w.Header().Set(headerSluice, t.cfg.Sluice)
	if !t.compatible(w, r) {
		unknown()
		return
	}
	from, p := t.sender(r)
	p.posting.Add(1)
	defer p.posting.Add(-1)
	name, start := hex(from), time.Now()
	x.SnapshotReceiving.WithLabelValues(name).Inc()
	defer x.SnapshotReceiving.WithLabelValues(name).Dec()
	if status, err := t.receiveSnapshot(r, from, p); err != nil {
		x.SnapshotReceiveFail.WithLabelValues(name).Inc()
		p.log.Warn("failed to receive a database snapshot", zap.String("remote-snapshot-sender-id", name), zap.Error(err))
		http.Error(w, err.Error(), status)
		return
	}
	x.SnapshotReceived.WithLabelValues(name).Inc()
	x.SnapshotReceiveTime.WithLabelValues(name).Observe(time.Since(start).Seconds())
	w.WriteHeader(http.StatusNoContent)
}

func (t *Transport) receiveSnapshot(r *http.Request, from uint64, p *peer) (status int, err error) {
	base := context.WithoutCancel(r.Context()) // a sender that leaves once all has arrived is no failure
	_, done, ok := t.begin(base)
	if !ok {
		return http.StatusServiceUnavailable, errStopped
	}
	offset, size, err := resumption(r)
	if err != nil {
		done()
		return http.StatusBadRequest, err
	}
	var tr *transfer
	if offset > 0 {
		if tr = t.resume(r, from, offset); tr == nil {
			done()
			return http.StatusConflict, errForgotten
		}
	} else if tr, status, err = t.newTransfer(r, from, p, size); err != nil {
		done()
		return status, err
	}
	done() // the body may take long, and may never end: Run does not wait for it
	if err := tr.feed(r); err != nil {
		return http.StatusInternalServerError, fmt.Errorf("failed to save KV snapshot (%w)", err)
	}
	ctx, done, ok := t.begin(base)
	if !ok {
		return http.StatusServiceUnavailable, errStopped
	}
	defer done()
	p.log.Info("received and saved database snapshot", zap.String("remote-snapshot-sender-id", hex(from)),
		zap.Uint64("incoming-snapshot-index", tr.m.GetSnapshot().GetMetadata().GetIndex()))
	if err := p.deliver(ctx, Input{Messages: []*raftpb.Message{tr.m}}); err != nil {
		tr.abandon(err)
		return http.StatusInternalServerError, fmt.Errorf("failed to process raft message (%w)", err)
	}
	tr.mu.Lock()
	tr.done = true
	tr.mu.Unlock()
	return http.StatusNoContent, nil
}

// resumption reads the headers of a Sluice sender; size is -1 for another one.
func resumption(r *http.Request) (offset, size int64, err error) {
	if r.Header.Get(headerTransfer) == "" {
		return 0, -1, nil
	}
	if offset, err = strconv.ParseInt(r.Header.Get(headerOffset), 10, 64); err != nil || offset < 0 {
		return 0, 0, fmt.Errorf("bad %s %q", headerOffset, r.Header.Get(headerOffset))
	}
	if size, err = strconv.ParseInt(r.Header.Get(headerSize), 10, 64); err != nil || size < 0 {
		return 0, 0, fmt.Errorf("bad %s %q", headerSize, r.Header.Get(headerSize))
	}
	return offset, size, nil
}

// newTransfer reads the message and starts to save. An older transfer of the same sender is given up.
func (t *Transport) newTransfer(r *http.Request, from uint64, p *peer, size int64) (*transfer, int, error) {
	m, n, err := snapshotHead(r.Body)
	if err != nil {
		return nil, http.StatusBadRequest, fmt.Errorf("failed to decode raft message (%w)", err)
	}
	p.meter.received().Add(float64(n))
	known := t.known.Load()
	index := m.GetSnapshot().GetMetadata().GetIndex()
	switch {
	case m.GetType() != raftpb.MsgSnap:
		return nil, http.StatusBadRequest, errors.New("wrong raft message type")
	case index == 0 || m.GetTo() != t.cfg.Local || m.GetFrom() == 0 || known.barred(m.GetFrom()):
		return nil, http.StatusInternalServerError, fmt.Errorf(
			"failed to process raft message (snapshot at %d from %x to %x)", index, m.GetFrom(), m.GetTo())
	case t.cfg.Databases == nil:
		return nil, http.StatusInternalServerError, errors.New("failed to save KV snapshot (receiving is disabled)")
	}
	reader, writer := io.Pipe()
	tr := &transfer{
		t: t, p: p, id: r.Header.Get(headerTransfer), size: size, m: m, pipe: writer,
		saved: make(chan struct{}), sum: crc32.New(castagnoli), owner: r,
	}
	t.mu.Lock()
	old, closed := t.transfers[from], t.closed
	if !closed {
		t.transfers[from] = tr
		t.serving.Add(1)
	}
	t.mu.Unlock()
	if closed {
		return nil, http.StatusServiceUnavailable, errStopped
	}
	if old != nil {
		old.abandon(errReplaced)
	}
	p.log.Info("receiving database snapshot", zap.String("remote-snapshot-sender-id", hex(from)),
		zap.Uint64("incoming-snapshot-index", index), zap.Int64("size", size))
	go func() {
		defer t.serving.Done()
		defer close(tr.saved)
		step := progress.Begin(p.log, "receiving a snapshot of the database", size, progress.Bytes)
		defer step.End()
		tr.err = saveDatabase(t.cfg.Databases, m, announced{step.Reader(reader), size})
		reader.CloseWithError(tr.err) // whoever feeds it must not wait for a reader that has given up
	}()
	return tr, 0, nil
}

// snapshotReceiver is a Databases that also accepts a database that is ahead of its MsgSnap, as snap.Dir does.
type snapshotReceiver interface {
	Receive(m *raftpb.Message, r io.Reader) (*raftpb.Snapshot, error)
}

// saveDatabase saves the database that follows m, and makes m describe it.
func saveDatabase(databases Databases, m *raftpb.Message, r io.Reader) (err error) {
	if receiver, ok := databases.(snapshotReceiver); ok {
		m.Snapshot, err = receiver.Receive(m, r)
		return err
	}
	_, err = databases.SaveDB(m.GetSnapshot().GetMetadata().GetIndex(), r)
	return err
}

// announced is a database with the size that its sender announced, -1 for none.
type announced struct {
	io.Reader
	size int64
}

func (a announced) Size() int64 { return a.size }

// resume makes r the request that goes on with its transfer, nil when there is none at this offset.
func (t *Transport) resume(r *http.Request, from uint64, offset int64) *transfer {
	t.mu.Lock()
	tr := t.transfers[from]
	t.mu.Unlock()
	if tr == nil || tr.id != r.Header.Get(headerTransfer) {
		return nil
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.received != offset || tr.done || tr.idle != nil && !tr.idle.Stop() {
		return nil
	}
	tr.idle, tr.owner = nil, r
	return tr
}

// feed passes the body of r on to saveDatabase and waits until the database is durable. When the body breaks, a
// transfer with an id waits for its rest.
func (tr *transfer) feed(r *http.Request) error {
	buf := make([]byte, snapshotBuffer)
	for {
		n, err := r.Body.Read(buf)
		if n > 0 {
			tr.p.meter.received().Add(float64(n))
			if err := tr.append(r, buf[:n]); err != nil {
				return err
			}
		}
		if err == nil {
			continue
		}
		if !errors.Is(err, io.EOF) || !tr.whole() {
			return tr.broken(r, noEOF(err))
		}
		if err := tr.verify(r); err != nil {
			tr.abandon(err)
			<-tr.saved
			return err
		}
		tr.pipe.Close()
		<-tr.saved
		if tr.err != nil {
			tr.abandon(tr.err)
		}
		return tr.err
	}
}

func (tr *transfer) append(r *http.Request, b []byte) error {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.owner != r {
		return errReplaced
	}
	_, _ = tr.sum.Write(b) // never fails
	n, err := tr.pipe.Write(b)
	tr.received += int64(n)
	return err
}

// whole says whether as much has arrived as was announced.
func (tr *transfer) whole() bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.size < 0 || tr.received >= tr.size
}

// verify compares what arrived with what was announced. Whoever sends without an id announces nothing.
func (tr *transfer) verify(r *http.Request) error {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	switch {
	case tr.owner != r:
		return errReplaced
	case tr.size < 0:
		return nil
	case tr.received != tr.size:
		return fmt.Errorf("%w: %d bytes, want %d", errChecksum, tr.received, tr.size)
	case r.Trailer.Get(headerChecksum) != checksumText(tr.sum) && r.Header.Get(headerOffset) != "0":
		return errResumed
	case r.Trailer.Get(headerChecksum) != checksumText(tr.sum):
		return fmt.Errorf("%w: checksum %s, want %q", errChecksum, checksumText(tr.sum), r.Trailer.Get(headerChecksum))
	}
	return nil
}

// broken ends what r brings. The transfer waits for its rest if it can be resumed.
func (tr *transfer) broken(r *http.Request, why error) error {
	tr.mu.Lock()
	mine := tr.owner == r
	wait := mine && tr.id != "" && tr.t.cfg.SnapshotKeep > 0
	if wait {
		tr.await()
	}
	tr.mu.Unlock()
	if mine && !wait {
		tr.abandon(why)
		<-tr.saved
	}
	return why
}

// await leaves the transfer without a request, and abandons it SnapshotKeep after the last call. The caller holds mu.
func (tr *transfer) await() {
	tr.owner = nil
	if tr.idle == nil || tr.idle.Stop() {
		tr.idle = time.AfterFunc(tr.t.cfg.SnapshotKeep, func() { tr.abandon(errAbandoned) })
	}
}

// abandon gives the transfer up: saveDatabase fails with why, unless it is through.
func (tr *transfer) abandon(why error) {
	tr.t.mu.Lock()
	for from, other := range tr.t.transfers {
		if other == tr {
			delete(tr.t.transfers, from)
		}
	}
	tr.t.mu.Unlock()
	tr.pipe.CloseWithError(why)
}

// serveReceived tells a sender how much of its transfer has arrived, and stops the request that brought it: the
// sender has given that one up.
func (t *Transport) serveReceived(w http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodPost, w, r) {
		return
	}
	id, err := readAll(r.Body, 1024)
	from, fromErr := strconv.ParseUint(r.Header.Get("X-Server-From"), 16, 64)
	if err != nil || fromErr != nil {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	t.mu.Lock()
	tr := t.transfers[from]
	t.mu.Unlock()
	var st arrival
	if tr != nil && tr.id == string(id) {
		st = tr.takeOver()
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(st) // a sender that has left asks again
}

// takeOver stops the request that feeds the transfer.
func (tr *transfer) takeOver() arrival {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if !tr.done {
		tr.await()
	}
	return arrival{tr.received, tr.done}
}

// begin makes a context that ends with the Transport, and keeps Run from ending until done is called. False: it
// has ended.
func (t *Transport) begin(ctx context.Context) (_ context.Context, done func(), ok bool) {
	ctx, cancel := context.WithCancelCause(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		cancel(mailbox.ErrClosed)
		return ctx, func() {}, false
	}
	key := new(context.CancelCauseFunc)
	*key = cancel
	t.waiting[key] = struct{}{}
	t.serving.Add(1)
	return ctx, func() {
		t.mu.Lock()
		delete(t.waiting, key)
		t.mu.Unlock()
		cancel(nil)
		t.serving.Done()
	}, true
}
