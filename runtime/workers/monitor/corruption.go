package monitor

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
	"sluice/tracing"
)

// ErrInconsistent means that this member's keys differ from its peers'.
var ErrInconsistent = errors.New("found data inconsistency with peers")

// Two findings of the initial check that a fence can contain. Both wrap ErrInconsistent.
var (
	// ErrOutvoted means that a majority of the members agrees on another hash.
	ErrOutvoted = fmt.Errorf("%w", ErrInconsistent)
	// ErrUndecided means that a peer differs, and only the members that could not be compared can decide who is right.
	ErrUndecided = fmt.Errorf("%w: too few members could be compared to tell which copy is intact", ErrInconsistent)
)

// CorruptionConfig connects a Corruption monitor to its member.
type CorruptionConfig struct {
	Raft  Leader
	Store interface {
		system.Store
		View() *apply.View
	}
	Peers interface {
		HashKV(ctx context.Context, urls []string, rev int64) (ask.Hash, error)
	}
	Barrier      func(context.Context, *tracing.Trip) error // linearizable read barrier
	RaiseAlarm   func(ctx context.Context, member uint64) error
	RequestScrub func()

	Interval           time.Duration // between full hash checks; 0 disables them
	CompactionInterval time.Duration // between checks of compaction hashes; 0 disables them
}

// Corruption compares this member's key-value hash with its peers'.
type Corruption struct {
	env worker.Env
	cfg CorruptionConfig
}

// NewCorruption returns a Corruption monitor for the member env.
func NewCorruption(env worker.Env, cfg CorruptionConfig) *Corruption {
	return &Corruption{env: env, cfg: cfg}
}

// peerHash is the result of a HashKV request to one peer.
type peerHash struct {
	id   uint64
	hash ask.Hash
	err  error
}

// peerScanFactor is how many times longer than this member a peer may take to hash the same data.
const peerScanFactor = 3

// peerHashes requests the hash at rev from all members in list. scan is the time that this member took to compute it,
// or 0 if the peers get only the request timeout.
func (m *Corruption) peerHashes(ctx context.Context, list []members.Member, rev int64, scan time.Duration) []peerHash {
	timeout := m.env.RequestTimeout + peerScanFactor*scan
	return peercall.FanOut(ctx, list, timeout, func(ctx context.Context, p members.Member) peerHash {
		hash, err := m.cfg.Peers.HashKV(ctx, p.PeerURLs, rev)
		return peerHash{id: p.ID, hash: hash, err: err}
	})
}

func (m *Corruption) others() []members.Member {
	return peercall.Others(m.cfg.Store.Tables().Members.List(), m.env.ID)
}

// ownHash returns this member's hash at its current revision.
func (m *Corruption) ownHash(ctx context.Context) (ask.Hash, error) {
	view := m.cfg.Store.View()
	defer view.Release()
	return hashOf(ctx, view)
}

func hashOf(ctx context.Context, view *apply.View) (ask.Hash, error) {
	hash, compact, at, err := view.KV.HashKVContext(ctx, 0)
	return ask.Hash{
		Revision: view.KV.Revision(), HashRevision: at, CompactRevision: compact, Hash: hash,
	}, err
}

// allHashes returns this member's hash at its current revision, and those of all peers at that revision.
func (m *Corruption) allHashes(ctx context.Context) (ask.Hash, []peerHash, error) {
	began := time.Now()
	own, err := m.ownHash(ctx)
	if err != nil {
		return own, nil, err
	}
	return own, m.peerHashes(ctx, m.others(), own.HashRevision, time.Since(began)), nil
}

// initialHashes is allHashes for a start, which waits no longer than etcd's: the request timeout after its own scan. On
// a large store the peers need more, so they are asked before that scan. One that fails meanwhile is asked again after
// it, because it may be starting too.
func (m *Corruption) initialHashes(ctx context.Context) (ask.Hash, []peerHash, error) {
	view := m.cfg.Store.View()
	rev := view.KV.Revision()
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	scanning, scanned := context.WithCancel(asking)
	results := make(chan []peerHash, 1)
	request := func(ctx context.Context, p members.Member) peerHash {
		hash, err := m.cfg.Peers.HashKV(ctx, p.PeerURLs, rev)
		if err != nil && scanning.Err() == nil {
			<-scanning.Done()
			hash, err = m.cfg.Peers.HashKV(ctx, p.PeerURLs, rev)
		}
		return peerHash{id: p.ID, hash: hash, err: err}
	}
	go func() { results <- peercall.FanOut(asking, m.others(), math.MaxInt64, request) }()
	own, err := hashOf(context.WithoutCancel(ctx), view) // a stop is no failure of the check
	view.Release()
	scanned()
	if err != nil {
		return own, nil, err
	}
	defer time.AfterFunc(m.env.RequestTimeout, cancel).Stop()
	return own, <-results, nil
}

// CheckInitial compares hashes at this member's revision before it starts serving. A peer that is unreachable or
// cannot hash that revision does not prevent the start. Neither does a peer that differs while more members agree
// with this member than with that peer, unless all were compared and no hash has a majority.
//
// Rule: contract/disk-and-peer.md section 13.
func (m *Corruption) CheckInitial(ctx context.Context) error {
	m.env.Log.Info("starting initial corruption check", zap.String("local-member-id", text.Hex(m.env.ID)),
		zap.Duration("timeout", m.env.RequestTimeout))
	own, peers, err := m.initialHashes(ctx)
	if err != nil {
		return fmt.Errorf("%s failed to fetch hash: %w", text.Hex(m.env.ID), err)
	}
	for _, p := range peers {
		fields := []zap.Field{
			zap.String("local-member-id", text.Hex(m.env.ID)), zap.Int64("local-member-revision", own.HashRevision),
			zap.Int64("local-member-compact-revision", own.CompactRevision), zap.Uint32("local-member-hash", own.Hash),
			zap.String("remote-peer-id", text.Hex(p.id)),
		}
		if p.err != nil {
			m.env.Log.Warn("failed to get hash from remote peer", append(fields, zap.Error(p.err))...)
			continue
		}
		fields = append(fields, zap.Int64("remote-peer-revision", p.hash.Revision),
			zap.Int64("remote-peer-compact-revision", p.hash.CompactRevision),
			zap.Uint32("remote-peer-hash", p.hash.Hash))
		switch {
		case p.hash.Hash == own.Hash:
		case p.hash.CompactRevision == own.CompactRevision:
			m.env.Log.Warn("found different hash values from remote peer", fields...)
		default:
			m.env.Log.Warn("found different compact revision values from remote peer", fields...)
		}
	}
	return m.judgeInitial(own, peers)
}

func (m *Corruption) judgeInitial(own ask.Hash, peers []peerHash) error {
	local := text.Hex(m.env.ID)
	switch corrupt, complete := compareHashes(m.env.ID, own, peers); {
	case len(peers) == 0:
		m.env.Log.Info("initial corruption check has no peer to compare with", zap.String("local-member-id", local))
	case countCompared(own, peers) == 0:
		m.env.Log.Warn("initial corruption check could not compare with any peer; requesting a scrub pass",
			zap.String("local-member-id", local))
		m.cfg.RequestScrub()
	case len(corrupt) == 0:
		m.env.Log.Info("initial corruption checking passed; no corruption", zap.String("local-member-id", local))
	case slices.Contains(corrupt, m.env.ID):
		return fmt.Errorf("%s %w", local, ErrOutvoted)
	case !slices.Contains(corrupt, unknownMember):
		for _, id := range corrupt {
			m.env.Log.Error("a peer's hash differs from the majority",
				zap.String("corrupted-member-id", text.Hex(id)))
		}
	case complete:
		return fmt.Errorf("%s %w: no hash has a majority, so this member's data may be the intact copy",
			local, ErrInconsistent)
	case !mostCommon(own, peers):
		return fmt.Errorf("%s %w", local, ErrUndecided)
	default:
		m.env.Log.Error("a peer's hash differs, but more members agree with this one",
			zap.String("local-member-id", local))
	}
	return nil
}

// countCompared returns the number of peers whose hash is comparable with own.
func countCompared(own ask.Hash, peers []peerHash) (n int) {
	for _, p := range peers {
		if p.err == nil && p.hash.CompactRevision == own.CompactRevision {
			n++
		}
	}
	return n
}

// mostCommon reports whether more members have this member's hash than any other.
func mostCommon(own ask.Hash, peers []peerHash) bool {
	votes := map[uint32]int{own.Hash: 1}
	for _, p := range peers {
		if p.err == nil && p.hash.CompactRevision == own.CompactRevision {
			votes[p.hash.Hash]++
		}
	}
	for hash, n := range votes {
		if hash != own.Hash && n >= votes[own.Hash] {
			return false
		}
	}
	return true
}

// AllAgree reports whether every other member could be compared and has this member's hash.
func (m *Corruption) AllAgree(ctx context.Context) bool {
	own, peers, err := m.allHashes(ctx)
	if err != nil {
		return false
	}
	corrupt, complete := compareHashes(m.env.ID, own, peers)
	return complete && len(corrupt) == 0
}

// Run performs the periodic checks while this member leads.
func (m *Corruption) Run(ctx context.Context) error {
	every := func(d time.Duration, what string) (<-chan time.Time, func()) {
		if d <= 0 {
			return nil, func() {}
		}
		m.env.Log.Info("enabled corruption checking", zap.String("local-member-id", text.Hex(m.env.ID)),
			zap.String("check", what), zap.Duration("interval", d))
		t := time.NewTicker(d)
		return t.C, t.Stop
	}
	periodic, stop := every(m.cfg.Interval, "periodic")
	defer stop()
	compactions, stopCompactions := every(m.cfg.CompactionInterval, "compaction")
	defer stopCompactions()
	running, cancel := worker.UntilStop(ctx, m.env)
	defer cancel()
	checked := int64(0) // the newest compaction that all members agreed on
	for {
		var err error
		select {
		case <-periodic:
			err = m.Check(running)
		case <-compactions:
			checked, err = m.checkCompactions(running, checked)
		case <-ctx.Done():
			return ctx.Err()
		case <-m.env.Stopping:
			return nil
		}
		if err != nil && running.Err() == nil {
			m.env.Log.Warn("failed to check hash KV", zap.Error(err))
		}
	}
}

// Check performs one full hash check if this member leads, and raises the alarm for corrupt members.
func (m *Corruption) Check(ctx context.Context) error {
	if m.cfg.Raft.LeaderTerm() == 0 {
		return nil
	}
	before, peers, err := m.allHashes(ctx)
	if err != nil {
		return err
	}
	barrier, cancel := context.WithTimeout(ctx, m.env.RequestTimeout)
	err = m.cfg.Barrier(barrier, nil)
	cancel()
	if err != nil {
		return err
	}
	after, err := m.ownHash(ctx)
	if err != nil {
		return err
	}
	for _, p := range peers {
		if p.err != nil {
			m.env.Log.Warn("failed to get hash from remote peer", zap.String("remote-peer-id", text.Hex(p.id)),
				zap.Error(p.err))
		}
	}
	id, reason := differing(m.env.ID, before, after, peers)
	if id == 0 {
		m.env.Log.Info("finished peer corruption check", zap.Int("number-of-peers-checked", countCompared(before, peers)))
		return nil
	}
	for _, corrupt := range corruptMembers(m.env.ID, before, after, peers) {
		m.env.Log.Warn(reason, zap.String("corrupted-member-id", text.Hex(corrupt)),
			zap.String("compared-member-id", text.Hex(id)),
			zap.Int64("revision", before.HashRevision))
		if err := m.cfg.RaiseAlarm(ctx, corrupt); err != nil {
			return err
		}
	}
	return nil
}

// checkCompactions compares the hashes of compactions after revision checked, newest first. It returns the newest
// revision that all members agree on.
func (m *Corruption) checkCompactions(ctx context.Context, checked int64) (int64, error) {
	if m.cfg.Raft.LeaderTerm() == 0 {
		return checked, nil
	}
	view := m.cfg.Store.View()
	hashes := view.KV.CompactionHashes()
	view.Release()
	others := m.others()
	if len(others) == 0 {
		return checked, nil
	}
	for _, own := range hashes {
		if own.Revision <= checked {
			break
		}
		peers := m.peerHashes(ctx, others, own.Revision, 0) // they have kept these hashes
		corrupt, complete := minorities(m.env.ID, own, peers)
		for _, id := range corrupt {
			m.env.Log.Error("Detected compaction hash mismatch", zap.String("corrupted-member-id", text.Hex(id)),
				zap.Int64("revision", own.Revision), zap.Int64("compact-revision", own.Previous))
			if err := m.cfg.RaiseAlarm(ctx, id); err != nil {
				return checked, err
			}
		}
		if complete {
			if len(corrupt) == 0 {
				checked = own.Revision
			}
			break
		}
	}
	m.env.Log.Info("finished compaction hash check", zap.Int("number-of-hashes-checked", len(hashes)))
	return checked, nil
}
