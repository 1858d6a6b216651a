package monitor

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/internal/remote"
	"sluice/runtime/internal/worker"
)

const (
	// fasterBy is how many times faster than the leader's disk its peers must be.
	fasterBy = 2
	// The longest pauses between two probes and between two transfers, in election timeouts.
	probePauseMax    = 8
	transferPauseMax = 32
)

// StalledRaft is the part of the replicate stage that a stalled leader uses.
type StalledRaft interface {
	Leader
	Status() raft.Status
	Log() (first, last uint64)
	ProposeAs(ctx context.Context, term uint64, entries []*raftpb.Entry) error
	TransferIn(ctx context.Context, term, to uint64) error
}

// handover decides whether a stalled leader transfers leadership.
//
// A transfer helps only if the other voters can elect a leader and commit without this member's disk. The evidence is
// raft's own progress, so it covers etcd peers too: a quorum has acknowledged an entry that was appended after the
// stall was detected, in a fraction of the stall's duration, and this member still has not synced that entry.
type handover struct {
	env        worker.Env
	raft       StalledRaft
	successors func() []uint64

	trial             trial
	probes, transfers backoff
}

// trial measures how long the peers take to store the entry that follows index.
type trial struct {
	term  uint64 // 0 if there is no trial
	index uint64
	began time.Time     // the entry did not exist yet
	took  time.Duration // 0 until a quorum has acknowledged it
}

func newHandover(env worker.Env, r StalledRaft, successors func() []uint64) handover {
	return handover{
		env: env, raft: r, successors: successors,
		probes:    backoff{first: 2 * env.Election, limit: probePauseMax * env.Election},
		transfers: backoff{first: 2 * env.Election, limit: transferPauseMax * env.Election},
	}
}

// check runs once per heartbeat. stall is the duration of the write in progress, or 0 if that is within the limit.
func (h *handover) check(ctx context.Context, stall time.Duration) error {
	term, status, now := h.raft.LeaderTerm(), h.raft.Status(), time.Now()
	_, last := h.raft.Log()
	if h.trial.term != term || status.Progress[h.env.ID].Match > h.trial.index || stall == 0 && last == h.trial.index {
		h.trial = trial{}
	}
	if term == 0 || status.GetTerm() != term || h.trial.term == 0 && (stall == 0 || !h.transfers.due(now)) {
		return nil
	}
	if h.trial.term == 0 || last == h.trial.index {
		h.trial = trial{term: term, index: last, began: now}
		if !h.peersStored(status, last) || !h.probes.due(now) {
			return nil
		}
		// The peers are idle, so they get an empty entry. It costs every member a sync, hence the backoff.
		h.probes.record(now)
		return h.raft.ProposeAs(ctx, term, []*raftpb.Entry{{}})
	}
	if h.trial.took == 0 && h.peersStored(status, h.trial.index+1) {
		h.trial.took = now.Sub(h.trial.began)
	}
	if h.trial.took == 0 || stall == 0 {
		return nil
	}
	return h.conclude(ctx, status, stall)
}

// conclude ends the trial, and transfers leadership if the peers were fast enough.
func (h *handover) conclude(ctx context.Context, status raft.Status, stall time.Duration) error {
	result, next := h.trial, h.successors()
	h.trial = trial{}
	i := slices.IndexFunc(next, func(id uint64) bool { return status.Progress[id].Match > result.index })
	if i < 0 || fasterBy*result.took > stall {
		return nil
	}
	h.transfers.record(time.Now().Add(2 * result.took)) // the election needs two syncs in a row
	h.env.Log.Warn("leadership is handed over because of the disk",
		zap.String("local-member-id", remote.Hex(h.env.ID)), zap.String("transferee-member-id", remote.Hex(next[i])),
		zap.Duration("took", stall), zap.Duration("peers-took", result.took))
	return h.raft.TransferIn(ctx, result.term, next[i])
}

// peersStored reports whether the other voters that have acknowledged index are a quorum by themselves.
func (h *handover) peersStored(status raft.Status, index uint64) bool {
	voters, stored := 0, 0
	for id, p := range status.Progress {
		if p.IsLearner {
			continue
		}
		voters++
		if id != h.env.ID && p.Match >= index {
			stored++
		}
	}
	return stored > voters/2
}

// backoff spaces out attempts. The pause doubles from first to limit, and starts over after limit passes unused.
type backoff struct {
	first, limit time.Duration
	pause        time.Duration
	next         time.Time
}

func (b *backoff) due(now time.Time) bool { return !now.Before(b.next) }

// record notes an attempt that ends at the given time.
func (b *backoff) record(end time.Time) {
	if end.Sub(b.next) > b.limit {
		b.pause = 0
	}
	b.pause = min(max(2*b.pause, b.first), b.limit)
	b.next = end.Add(b.pause)
}
