package peer

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/mailbox"
	"sluice/stages/wire"
)

// A snapshot is a POST to /raft/snapshot: the MsgSnap with its length, then the database. To a Sluice member it
// carries an id, the size of the database and, as a trailer, its checksum, and it can be continued: when its
// connection breaks, the sender keeps the database pinned, asks /sluice/snapshot how much of the transfer has
// arrived, and posts the rest from there on, without raft noticing. etcd sees a plain POST: it would ignore these
// headers, but is not sent them.
const (
	headerTransfer = "X-Sluice-Transfer" // id of the transfer
	headerOffset   = "X-Sluice-Offset"   // bytes of the database before the body; over 0 the MsgSnap is left out
	headerSize     = "X-Sluice-Size"     // bytes of the database
	headerChecksum = "X-Sluice-Checksum" // trailer: crc32c of the whole database, in hex
	callSnapshot   = "snapshot"

	snapshotStall   = 30 * time.Second // a write that takes longer breaks the transfer
	snapshotRetry   = 200 * time.Millisecond
	snapshotBuffer  = 64 << 10
	snapshotHeadMax = 64 << 20 // bytes of a MsgSnap
)

var (
	errNoImage    = errors.New("peer: the snapshot's database is no longer available")
	errSuperseded = errors.New("peer: superseded by a newer snapshot")
	errOutdated   = errors.New("peer: the snapshot is outdated and its transfer makes no progress")
	errForgotten  = errors.New("peer: snapshot transfer is unknown to the receiver")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksumText(h hash.Hash32) string { return strconv.FormatUint(uint64(h.Sum32()), 16) }

// offer queues a MsgSnap; false when one is waiting already.
func (p *peer) offer(m *raftpb.Message) bool {
	return !p.remote && p.snaps.Sender(mailbox.Refuse).Send(context.Background(), m) == nil // Refuse never waits
}

// sendSnapshots sends one snapshot after the other.
func (p *peer) sendSnapshots(ctx context.Context) {
	for {
		waiting, err := p.snaps.Receiver().Receive(ctx, nil)
		if err != nil {
			return
		}
		for _, m := range waiting {
			if p.sendSnapshot(ctx, m) != nil {
				return
			}
		}
	}
}

// sendSnapshot sends one, and reports how it ended. Its error is the inbox's.
func (p *peer) sendSnapshot(ctx context.Context, m *raftpb.Message) error {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	log := p.log.With(zap.Uint64("snapshot-index", index))
	x, start := p.meter.m, time.Now()
	x.SnapshotSending.WithLabelValues(p.meter.id).Inc()
	size, err := p.sendImage(ctx, m, log)
	x.SnapshotSending.WithLabelValues(p.meter.id).Dec()
	if err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		x.SnapshotSendFailed.WithLabelValues(p.meter.id).Inc()
		p.meter.sendFailed(1)
		log.Warn("failed to send database snapshot", zap.Int64("size", size), zap.Error(err))
		if errors.Is(err, errBarred) {
			if err := p.barred(ctx); err != nil {
				return err
			}
		}
		return p.deliver(ctx, Input{Unreachable: p.id, Snapshot: SnapshotFailed, To: p.id})
	}
	x.SnapshotSent.WithLabelValues(p.meter.id).Inc()
	x.SnapshotSendTime.WithLabelValues(p.meter.id).Observe(time.Since(start).Seconds())
	log.Info("sent database snapshot", zap.Int64("size", size), zap.Duration("took", time.Since(start)))
	return p.deliver(ctx, Input{Snapshot: SnapshotDelivered, To: p.id})
}

func (p *peer) sendImage(ctx context.Context, m *raftpb.Message, log *zap.Logger) (size int64, err error) {
	if p.t.cfg.Images == nil {
		return 0, errNoImage
	}
	image, ok := p.t.cfg.Images.Image(m.GetSnapshot().GetMetadata().GetIndex())
	if !ok {
		return 0, errNoImage
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	size = image.Size()
	log.Info("sending database snapshot", zap.Int64("size", size))
	tr := outgoing{p: p, m: m, image: image, size: size}
	if !p.sluice.Load() || p.t.cfg.SnapshotKeep < 0 {
		return size, tr.post(ctx, 0)
	}
	tr.id = rand.Text()
	return size, tr.complete(ctx, log)
}

// outgoing is one snapshot on its way.
type outgoing struct {
	p     *peer
	m     *raftpb.Message
	image Image
	size  int64
	id    string // "" for a transfer that is not resumed
}

// complete posts the snapshot, and its rest for as long as some of it arrives within SnapshotKeep. It waits for
// an unreachable receiver only until the image is outdated, because the leader keeps the database and the log for it.
func (tr *outgoing) complete(ctx context.Context, log *zap.Logger) error {
	offset, most := int64(0), int64(0)
	var deadline time.Time
	for advanced := true; ; {
		err := tr.post(ctx, offset)
		if err == nil || errors.Is(err, errRefusal) || errors.Is(err, errMismatch) || errors.Is(err, errBarred) {
			return err
		}
		log.Warn("the transfer of a database snapshot broke", zap.Int64("size", tr.size), zap.Error(err))
		if advanced { // however long this attempt took
			deadline = time.Now().Add(tr.p.t.cfg.SnapshotKeep)
		}
		for {
			if !sleep.For(ctx, snapshotRetry) {
				return context.Cause(ctx)
			}
			if tr.p.snaps.Stats().Depth > 0 {
				return errSuperseded
			}
			if !tr.available() {
				return errors.Join(errNoImage, err)
			}
			if !tr.p.sluice.Load() {
				return err
			}
			st, askErr := tr.ask(ctx)
			if st.Done {
				return nil // only the answer was lost
			}
			if st.Received <= most && time.Now().After(deadline) {
				return err
			}
			if (askErr != nil || st.Received <= offset) && tr.outdated() {
				return errors.Join(errOutdated, err)
			}
			if askErr != nil {
				continue // not reachable now
			}
			offset = st.Received
			break
		}
		advanced, most = offset > most, max(most, offset)
		if offset > 0 {
			x := tr.p.meter.m
			x.SnapshotResumed.WithLabelValues(tr.p.meter.id).Inc()
			x.SnapshotResumedBytes.WithLabelValues(tr.p.meter.id).Add(float64(offset))
			log.Info("resuming the transfer of a database snapshot", zap.Int64("offset", offset), zap.Int64("size", tr.size))
		}
	}
}

// available reports whether the member still provides the database. It stops doing so when it is fenced.
func (tr *outgoing) available() bool {
	image, ok := tr.p.t.cfg.Images.Image(tr.m.GetSnapshot().GetMetadata().GetIndex())
	return ok && image.Close() == nil
}

func (tr *outgoing) outdated() bool {
	image, ok := tr.image.(interface{ Outdated() bool })
	return ok && image.Outdated()
}

// arrival is what the receiver has of a transfer: nothing when it does not know it.
type arrival struct {
	Received int64
	Done     bool // all, and handed to raft
}

func (tr *outgoing) ask(ctx context.Context) (st arrival, err error) {
	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	answer, err := tr.p.call(ctx, callSnapshot, []byte(tr.id))
	if err != nil {
		return st, err
	}
	if err := json.Unmarshal(answer, &st); err != nil {
		return arrival{}, fmt.Errorf("read snapshot progress: %w", err)
	}
	if st.Received < 0 || st.Received > tr.size {
		return arrival{}, fmt.Errorf("invalid snapshot progress: %d of %d bytes", st.Received, tr.size)
	}
	return st, nil
}

// watchReceiver ends the wait for the response once the receiver is silent or a newer snapshot waits. There is no
// deadline, because the receiver first syncs and verifies the whole database.
func (tr *outgoing) watchReceiver(ctx context.Context, cancel context.CancelCauseFunc) {
	for sleep.For(ctx, snapshotStall) {
		if tr.p.since.Load().IsZero() || tr.p.snaps.Stats().Depth > 0 {
			cancel(errors.New("no response from the receiver"))
		}
	}
}

// post sends the snapshot from the offset on.
func (tr *outgoing) post(ctx context.Context, offset int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r, at, err := tr.p.request(ctx, http.MethodPost, "/raft/snapshot")
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/octet-stream")
	if tr.id != "" {
		r.Header.Set(headerTransfer, tr.id)
		r.Header.Set(headerSize, strconv.FormatInt(tr.size, 10))
		r.Header.Set(headerOffset, strconv.FormatInt(offset, 10))
		r.Trailer = http.Header{headerChecksum: nil}
	}
	reader, writer := io.Pipe()
	r.Body, r.ContentLength = reader, -1
	written, body := make(chan struct{}), &firstWrite{w: writer, began: make(chan struct{})}
	go func() {
		defer close(written)
		writer.CloseWithError(tr.write(body, r, offset)) // nil ends the body
		go tr.watchReceiver(ctx, cancel)
	}()
	tr.awaitBody(ctx, offset, body.began, written)
	resp, err := tr.p.t.bulk.Do(r)
	reader.CloseWithError(errStreamClosed) // an answer may come before the end of the body
	<-written
	if err != nil {
		tr.p.missed(at)
		return err
	}
	defer resp.Body.Close()
	late := time.AfterFunc(opTimeout, func() { cancel(errors.New("timed out reading the response")) })
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	late.Stop()
	if err != nil {
		return fmt.Errorf("read snapshot response: %w", err)
	}
	if resp.StatusCode == http.StatusConflict || resp.StatusCode == http.StatusNotFound && offset > 0 {
		return errForgotten
	}
	if err := tr.p.verdict(resp, strings.TrimSpace(string(text))); err != nil {
		tr.p.missed(at)
		return err
	}
	return nil
}

// awaitBody returns once the body has its first byte or has ended. A continuation first sums what has arrived. That
// can take longer than the receiver waits for a silent request, and even than it keeps a transfer that nobody asks for.
func (tr *outgoing) awaitBody(ctx context.Context, offset int64, began, ended <-chan struct{}) {
	for {
		var remind <-chan time.Time
		if offset > 0 {
			remind = time.After(min(tr.p.t.cfg.SnapshotKeep/4, snapshotStall))
		}
		select {
		case <-began:
			return
		case <-ended:
			return
		case <-remind:
			_, _ = tr.ask(ctx) // the request that follows shows whether the receiver has waited
		}
	}
}

// firstWrite closes began before its first write.
type firstWrite struct {
	w     io.Writer
	began chan struct{}
	once  sync.Once
}

func (f *firstWrite) Write(p []byte) (int, error) {
	f.once.Do(func() { close(f.began) })
	return f.w.Write(p)
}

// write writes the body: the message unless it is a continuation, then the database.
func (tr *outgoing) write(w io.Writer, r *http.Request, offset int64) error {
	out := &counted{ctx: r.Context(), w: w, skip: offset, sum: crc32.New(castagnoli)}
	if offset == 0 {
		var head gather
		head.flat = true
		head.message(tr.m)
		if _, err := w.Write(head.buf); err != nil {
			return err
		}
		tr.p.meter.sent().Add(float64(len(head.buf)))
	}
	_, err := tr.image.WriteTo(out)
	tr.p.meter.sent().Add(float64(max(0, out.n-offset)))
	if err != nil {
		return err
	}
	if out.n != tr.size {
		return fmt.Errorf("peer: the database has %d bytes, %d were announced", out.n, tr.size)
	}
	if tr.id != "" {
		r.Trailer.Set(headerChecksum, checksumText(out.sum))
	}
	return nil
}

// counted sums all that is written to it and passes on what lies behind skip.
type counted struct {
	ctx  context.Context // ends the skipping, during which no write can fail
	w    io.Writer
	skip int64
	n    int64
	sum  hash.Hash32
}

func (c *counted) Write(p []byte) (int, error) {
	_, _ = c.sum.Write(p) // never fails
	before := min(max(0, c.skip-c.n), int64(len(p)))
	if before == int64(len(p)) {
		c.n += before
		return len(p), context.Cause(c.ctx)
	}
	n, err := c.w.Write(p[before:])
	n += int(before)
	c.n += int64(n)
	return n, err
}

// snapshotHead reads the MsgSnap in front of a database.
func snapshotHead(r io.Reader) (*raftpb.Message, int, error) {
	d := [8]byte{}
	if _, err := io.ReadFull(r, d[:]); err != nil {
		return nil, 0, noEOF(err)
	}
	n := uint64(0)
	for _, b := range d {
		n = n<<8 | uint64(b)
	}
	if n > snapshotHeadMax {
		return nil, 0, fmt.Errorf("%w: message has %d bytes, limit is %d", errFrame, n, snapshotHeadMax)
	}
	b, err := readBlock(r, int(n))
	if err != nil {
		return nil, 0, err
	}
	m, err := wire.DecodeMessage(b)
	return m, 8 + int(n), err
}
