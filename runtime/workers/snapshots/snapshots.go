// Package snapshots creates the snapshots that a leader sends to lagging followers, and pins their databases while
// they are being sent.
package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/replicate/peer"
)

const (
	sweepInterval = time.Second
	// fencedWarningInterval limits how often a refused request is logged. Raft repeats it at every heartbeat.
	fencedWarningInterval = 30 * time.Second
)

// Config connects a Source to its member.
type Config struct {
	Raft interface {
		Offer(ctx context.Context, snapshot *raftpb.Snapshot) error
		Withdraw(ctx context.Context, index uint64) error
	}
	Store interface {
		SnapshotForPeer(ctx context.Context) (*backend.SnapshotStream, error)
	}
	Draining    func() bool // reports whether the database is waiting for its readers to finish
	LearnersMax int
	Fence       *fence.Fence // a fenced member neither creates nor sends snapshots
}

// Source provides snapshots to raft and their databases to the transport. It is safe for concurrent use.
type Source struct {
	env       worker.Env
	cfg       Config
	requested worker.Signal
	images    images
	warned    time.Time // owned by Run: when it last logged a refusal
}

// New returns a Source for the member env.
func New(env worker.Env, cfg Config) *Source {
	return &Source{env: env, cfg: cfg, requested: worker.NewSignal(), images: images{held: map[uint64]*image{}}}
}

// Request asks Run for a snapshot. It never blocks.
func (s *Source) Request() { s.requested.Notify() }

// Requested returns the signal that Run waits for. A simulation receives from it instead of calling Run.
func (s *Source) Requested() <-chan struct{} { return s.requested }

// Image implements peer.Images.
func (s *Source) Image(index uint64) (peer.Image, bool) {
	if s.cfg.Fence.Fenced() {
		return nil, false
	}
	image, ok := s.images.use(index)
	if !ok {
		return nil, false
	}
	return fencedImage{image, s.cfg.Fence}, true
}

// fencedImage aborts a transfer when the member is fenced.
type fencedImage struct {
	*imageUse
	fence *fence.Fence
}

func (i fencedImage) WriteTo(w io.Writer) (int64, error) { return i.fence.Copy(w, i.imageUse) }

// Withdraw releases the snapshot at index once no transfer uses it.
func (s *Source) Withdraw(index uint64) { s.images.withdraw(index) }

// Close withdraws all current and future snapshots.
func (s *Source) Close() { s.images.release() }

// Run offers raft a snapshot after each Request.
func (s *Source) Run(ctx context.Context) error { return worker.Each(ctx, s.env, s.requested, s.offer) }

func (s *Source) offer(ctx context.Context) error {
	checks, cancel := worker.UntilStop(ctx, s.env) // those of a large database outlast the time for a stop
	defer cancel()
	snapshot, err := s.Create(checks)
	if err == nil {
		select {
		case <-s.requested: // raft repeated its request while the snapshot was being created
		default:
		}
		return s.cfg.Raft.Offer(ctx, snapshot)
	}
	if ctx.Err() != nil || errors.Is(err, mailbox.ErrClosed) {
		return err
	}
	if checks.Err() != nil {
		return mailbox.ErrClosed
	}
	if errors.Is(err, fence.ErrFenced) {
		if time.Since(s.warned) >= fencedWarningInterval {
			s.warned = time.Now()
			s.env.Log.Warn("a follower needs a snapshot and must wait for an unfenced leader", zap.Error(err))
		}
		return nil
	}
	s.env.Log.Warn("failed to make a snapshot for a follower", zap.Error(err)) // raft asks again
	return nil
}

// Create pins the database at an entry boundary. It reads the metadata from the pinned state, so that index, members
// and conf state are consistent. It returns fence.ErrFenced on a fenced member.
func (s *Source) Create(ctx context.Context) (*raftpb.Snapshot, error) {
	if err := s.cfg.Fence.Err(); err != nil {
		return nil, err
	}
	stream, err := s.cfg.Store.SnapshotForPeer(ctx)
	if err != nil {
		return nil, err
	}
	set, err := members.Load(stream.Reader(), nil, s.env.ID, s.cfg.LearnersMax)
	if err != nil {
		_ = stream.Close()
		return nil, fmt.Errorf("read members for the snapshot at index %d: %w", stream.Index, err)
	}
	table, index, term := set.Table(), stream.Index, stream.Term
	stream.AllowEviction()
	s.images.add(index, stream)
	return &raftpb.Snapshot{
		Data:     Data(table),
		Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: table.ConfState()},
	}, nil
}

// RunSweeper withdraws an offer that has become too expensive to keep, and closes s when it returns. Transfers in
// progress continue. The next follower gets a new snapshot.
func (s *Source) RunSweeper(ctx context.Context) error {
	defer s.Close()
	return worker.Every(ctx, s.env, sweepInterval, s.sweep)
}

func (s *Source) sweep(ctx context.Context) error {
	index, outdated := s.images.offered()
	if index == 0 || !outdated && !s.cfg.Draining() && !s.cfg.Fence.Fenced() {
		return nil
	}
	s.images.withdraw(index)
	return s.cfg.Raft.Withdraw(ctx, index)
}

// Data returns the payload of a raft snapshot: the membership in v2 store format, which only etcd 3.6 reads.
func Data(t *members.Table) []byte {
	var list []snap.Member
	for _, x := range t.List() {
		list = append(list, snap.Member{
			ID: x.ID, PeerURLs: x.PeerURLs, Learner: x.IsLearner, Name: x.Name, ClientURLs: x.ClientURLs,
		})
	}
	data, err := snap.V2Image(list, t.RemovedIDs(), t.ClusterVersion())
	if err != nil {
		panic("runtime: image of the members: " + err.Error()) // plain structs of strings
	}
	return data
}
