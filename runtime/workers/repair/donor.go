package repair

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"sluice/internal/text"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
)

const (
	// noopsMax bounds the entries that one request makes a donor commit. The requester's next attempt continues.
	noopsMax         = 4096
	noopsInFlightMax = 64
	// keepAliveInterval is the time between two signs of life while a donor prepares its copy.
	keepAliveInterval = time.Second
)

var (
	errBusy  = errors.New("the donor is serving another repair")
	errRemap = errors.New("the donor's database must grow")
	errRival = errors.New("the donor belongs to another cluster with the same ID")
)

// DonorConfig connects a Donor to its member.
type DonorConfig struct {
	Enabled       bool // --auto-repair
	PeersVerified bool // every peer connection has a verified certificate

	Store interface {
		Tables() apply.Tables
		Size() (total, inUse int64)
		Snapshot(ctx context.Context) (*backend.SnapshotStream, error)
	}
	Status      func() announce.Status
	Applied     func() uint64
	Term        func() uint64
	Draining    func() bool                     // reports whether the database is waiting for its readers to finish
	CommitNoop  func(ctx context.Context) error // returns once the entry is applied locally
	RequestPass func()                          // must not block
	Sent        func()                          // counts complete downloads
	Rival       func(lineage string) bool       // reports whether a requester is of another cluster with the same ID
}

// Donor serves a member's database to peers under repair, one at a time. It is safe for concurrent use.
type Donor struct {
	env  worker.Env
	cfg  DonorConfig
	busy atomic.Bool // set by the request that is being served
}

// NewDonor returns the Donor of the member env.
func NewDonor(env worker.Env, cfg DonorConfig) *Donor { return &Donor{env: env, cfg: cfg} }

// admit returns the reason to refuse r, or nil. A member forgets its scrub passes when it restarts, so a refusal for
// lack of one requests a pass.
func (d *Donor) admit(r request) error {
	if r.Lineage != "" && d.cfg.Rival(r.Lineage) {
		return errRival
	}
	tables := d.cfg.Store.Tables()
	_, member := tables.Members.Get(r.Member)
	err := donorState{
		status: d.cfg.Status(), enabled: d.cfg.Enabled,
		authEnabled: tables.Auth.Enabled(), peersVerified: d.cfg.PeersVerified,
		member: member && r.Member != d.env.ID, departed: tables.Members.Removed(r.Member),
	}.admit(r.ApplyVersion)
	if errors.Is(err, errUnscrubbed) {
		d.cfg.RequestPass()
	}
	return err
}

// ServeOffer responds to CallOffer.
func (d *Donor) ServeOffer(body []byte) ([]byte, error) {
	r, err := decodeRequest(body)
	if err == nil {
		err = d.admit(r)
	}
	var response bytes.Buffer
	if err != nil {
		err = refuse(&response, err)
	} else {
		total, _ := d.cfg.Store.Size()
		err = json.NewEncoder(&response).Encode(header{Bytes: total})
	}
	return response.Bytes(), err
}

// ServeCopy responds to StreamCopy. A refusal is part of the response; an error means that the response is incomplete.
func (d *Donor) ServeCopy(ctx context.Context, body []byte, w io.Writer) error {
	r, err := decodeRequest(body)
	if err == nil {
		err = d.admit(r)
	}
	if err != nil {
		return refuse(w, err)
	}
	if !d.busy.CompareAndSwap(false, true) {
		return refuse(w, errBusy)
	}
	defer d.busy.Store(false)
	stream, err := d.prepare(ctx, r, w)
	if err != nil {
		return refuse(w, err)
	}
	defer func() { _ = stream.Close() }() // cannot fail
	log := d.env.Log.With(zap.String("remote-peer-id", text.Hex(r.Member)), zap.Uint64("index", stream.Index))
	log.Info("sending the database to a member under repair", zap.Int64("bytes", stream.Size))
	if err := d.send(stream, w); err != nil {
		log.Warn("sending the database to a member under repair failed", zap.Error(err))
		return err
	}
	d.cfg.Sent()
	return nil
}

func refuse(w io.Writer, reason error) error {
	return json.NewEncoder(w).Encode(header{Refusal: reason.Error(), Removed: errors.Is(reason, ErrRemoved)})
}

// prepare pins a verified state of the database that supersedes the requester's log.
func (d *Donor) prepare(ctx context.Context, r request, w io.Writer) (*backend.SnapshotStream, error) {
	defer keepAlive(w)()
	if err := d.advance(ctx, r.LastIndex); err != nil {
		return nil, fmt.Errorf("the donor cannot commit an entry: %w", err)
	}
	if applied := d.cfg.Applied(); !supersedes(applied, r.LastIndex) {
		return nil, fmt.Errorf("the donor has applied entry %d, the requester's log ends at %d", applied, r.LastIndex)
	}
	stream, err := d.cfg.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.admit(r); err != nil { // the entries applied meanwhile may have enabled auth or removed the requester
		return nil, errors.Join(err, stream.Close())
	}
	return stream, nil
}

// keepAlive writes spaces to w until stop is called.
func keepAlive(w io.Writer) (stop func()) {
	done := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(keepAliveInterval):
				_, _ = io.WriteString(w, " ") // the header meets the same error
			}
		}
	})
	return func() { close(done); writer.Wait() }
}

// advance commits no-ops to take the applied index beyond last. It commits at least one, which shows that the donor is
// part of a quorum and has the current membership.
func (d *Donor) advance(ctx context.Context, last uint64) error {
	commit := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, d.env.RequestTimeout)
		defer cancel()
		return d.cfg.CommitNoop(ctx)
	}
	if err := commit(ctx); err != nil {
		return err
	}
	applied := d.cfg.Applied()
	if applied > last {
		return nil
	}
	noops, ctx := errgroup.WithContext(ctx)
	noops.SetLimit(noopsInFlightMax)
	for n := min(last-applied, noopsMax-2) + 1; n > 0 && ctx.Err() == nil; n-- {
		noops.Go(func() error { return commit(ctx) })
	}
	return noops.Wait()
}

func (d *Donor) send(stream *backend.SnapshotStream, w io.Writer) error {
	// The term is read after the state was pinned, so it is at least the term in which that state was committed.
	h := header{Index: stream.Index, Term: d.cfg.Term(), Bytes: stream.Size}
	if err := json.NewEncoder(w).Encode(h); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := stream.WriteTo(io.MultiWriter(sendGuard{d}, w, sum)); err != nil {
		return err
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

// sendGuard ends a download when the donor is fenced, or when the pinned state blocks the donor's own writes.
type sendGuard struct{ *Donor }

func (g sendGuard) Write(p []byte) (int, error) {
	switch {
	case g.cfg.Status().Fenced:
		return 0, errFenced
	case g.cfg.Draining():
		return 0, errRemap
	}
	return len(p), nil
}
