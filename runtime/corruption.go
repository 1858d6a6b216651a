package runtime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
)

// ErrInconsistent refuses the start of a member whose keys differ from the others'.
var ErrInconsistent = errors.New("found data inconsistency with peers")

// peerHash is what another member answered to the question for its hash.
type peerHash struct {
	id   uint64
	hash NeighbourHash
	err  error
}

// askHashes asks all other members at once for their hash at rev. The answers are in the order of list.
func askHashes(ctx context.Context, n Neighbours, list []members.Member, rev int64, wait time.Duration) []peerHash {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	out := make([]peerHash, len(list))
	var asking sync.WaitGroup
	for i, m := range list {
		asking.Go(func() {
			out[i].id = m.ID
			out[i].hash, out[i].err = n.HashKV(ctx, m.PeerURLs, rev)
		})
	}
	asking.Wait()
	return out
}

// others are the other members.
func (m *Member) others() []members.Member {
	list := slices.Clone(m.apply.Tables().Members.List())
	return slices.DeleteFunc(list, func(x members.Member) bool { return x.ID == m.boot.local })
}

// ownHash is this member's hash of the keys as they are now.
func (m *Member) ownHash() (NeighbourHash, error) {
	view := m.apply.View()
	defer view.Release()
	hash, compact, at, err := view.KV.HashKV(0)
	return NeighbourHash{Revision: view.KV.Revision(), HashRevision: at, CompactRevision: compact, Hash: hash}, err
}

// checkInitialHash compares what this member holds before it serves with the others' hashes of the same
// revision. Who does not answer, or cannot tell for that revision, does not stand against the start. Neither
// does a peer that differs while a majority of the members agrees with this one.
//
// Rule: contract/disk-and-peer.md section 13.
func (m *Member) checkInitialHash(ctx context.Context) error {
	m.log.Info("starting initial corruption check", zap.String("local-member-id", hex(m.boot.local)),
		zap.Duration("timeout", m.cfg.requestTimeout()))
	own, err := m.ownHash()
	if err != nil {
		return fmt.Errorf("%s failed to fetch hash: %w", hex(m.boot.local), err)
	}
	peers := askHashes(ctx, m.cfg.Neighbours, m.others(), own.HashRevision, m.cfg.requestTimeout())
	for _, p := range peers {
		fields := []zap.Field{
			zap.String("local-member-id", hex(m.boot.local)), zap.Int64("local-member-revision", own.HashRevision),
			zap.Int64("local-member-compact-revision", own.CompactRevision), zap.Uint32("local-member-hash", own.Hash),
			zap.String("remote-peer-id", hex(p.id)),
		}
		if p.err != nil {
			m.log.Warn("failed to get hash from remote peer", append(fields, zap.Error(p.err))...)
			continue
		}
		fields = append(fields, zap.Int64("remote-peer-revision", p.hash.Revision),
			zap.Int64("remote-peer-compact-revision", p.hash.CompactRevision), zap.Uint32("remote-peer-hash", p.hash.Hash))
		switch {
		case p.hash.Hash == own.Hash:
		case p.hash.CompactRevision == own.CompactRevision:
			m.log.Warn("found different hash values from remote peer", fields...)
		default:
			m.log.Warn("found different compact revision values from remote peer", fields...)
		}
	}
	corrupt, _ := compareHashes(m.boot.local, own, peers)
	switch {
	case slices.Contains(corrupt, m.boot.local):
		return fmt.Errorf("%s %w", hex(m.boot.local), ErrInconsistent)
	case slices.Contains(corrupt, unknownMember):
		return fmt.Errorf("%s %w: no hash has a majority, so this member's data may be the intact copy",
			hex(m.boot.local), ErrInconsistent)
	case len(corrupt) > 0:
		for _, id := range corrupt {
			m.log.Error("a peer's hash differs from the majority", zap.String("corrupted-member-id", hex(id)))
		}
		return nil
	}
	m.log.Info("initial corruption checking passed; no corruption", zap.String("local-member-id", hex(m.boot.local)))
	return nil
}

// watchCorruption compares the members' keys while this member leads, as often as the settings say.
func (m *Member) watchCorruption(ctx context.Context) error {
	every := func(d time.Duration, what string) (<-chan time.Time, func()) {
		if d <= 0 {
			return nil, func() {}
		}
		m.log.Info("enabled corruption checking", zap.String("local-member-id", hex(m.boot.local)),
			zap.String("check", what), zap.Duration("interval", d))
		t := time.NewTicker(d)
		return t.C, t.Stop
	}
	periodic, stop := every(m.cfg.CorruptCheck, "periodic")
	defer stop()
	compactions, stopCompactions := every(m.cfg.CompactHashCheck, "compaction")
	defer stopCompactions()
	checked := int64(0) // the newest compaction that all members agreed about
	for {
		var err error
		select {
		case <-periodic:
			err = m.checkHash(ctx)
		case <-compactions:
			checked, err = m.checkCompactions(ctx, checked)
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		if err != nil && ctx.Err() == nil {
			m.log.Warn("failed to check hash KV", zap.Error(err))
		}
	}
}

// checkHash is one periodic check.
func (m *Member) checkHash(ctx context.Context) error {
	if m.leaderTerm() == 0 {
		return nil
	}
	before, err := m.ownHash()
	if err != nil {
		return err
	}
	peers := askHashes(ctx, m.cfg.Neighbours, m.others(), before.HashRevision, m.cfg.requestTimeout())
	barrier, cancel := context.WithTimeout(ctx, m.cfg.requestTimeout())
	err = m.propose.Barrier(barrier, nil)
	cancel()
	if err != nil {
		return err
	}
	after, err := m.ownHash()
	if err != nil {
		return err
	}
	id, why := differing(m.boot.local, before, after, peers)
	if id == 0 {
		m.log.Info("finished peer corruption check", zap.Int("number-of-peers-checked", len(peers)))
		return nil
	}
	for _, corrupt := range corruptMembers(m.boot.local, before, after, peers) {
		m.log.Warn(why, zap.String("corrupted-member-id", hex(corrupt)), zap.String("compared-member-id", hex(id)),
			zap.Int64("revision", before.HashRevision))
		if err := m.raiseCorrupt(ctx, corrupt); err != nil {
			return err
		}
	}
	return nil
}

// differing returns the first member whose response conflicts with the leader's, 0 for none, and the broken rule.
// Either side may be the corrupt one. before and after are the leader's own hashes; the peers were asked in between
// for the revision of before.
func differing(leader uint64, before, after NeighbourHash, peers []peerHash) (id uint64, why string) {
	if hashChanged(before, after) {
		return leader, "found hash mismatch"
	}
	for _, p := range peers {
		switch {
		case p.err != nil:
		case p.hash.Revision > after.Revision:
			return p.id, "revision from follower must be less than or equal to leader's"
		case p.hash.CompactRevision > after.CompactRevision:
			return p.id, "compact revision from follower must be less than or equal to leader's"
		case p.hash.CompactRevision == before.CompactRevision && p.hash.Hash != before.Hash:
			return p.id, "same compact revision then hashes must match"
		}
	}
	return 0, ""
}

// checkCompactions compares the hashes of compactions behind checked, newest first, and returns the newest that
// all members agree about.
func (m *Member) checkCompactions(ctx context.Context, checked int64) (int64, error) {
	if m.leaderTerm() == 0 {
		return checked, nil
	}
	view := m.apply.View()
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
		peers := askHashes(ctx, m.cfg.Neighbours, others, own.Revision, m.cfg.requestTimeout())
		corrupt, answered := minorities(m.boot.local, own, peers)
		for _, id := range corrupt {
			m.log.Error("Detected compaction hash mismatch", zap.String("corrupted-member-id", hex(id)),
				zap.Int64("revision", own.Revision), zap.Int64("compact-revision", own.Previous))
			if err := m.raiseCorrupt(ctx, id); err != nil {
				return checked, err
			}
		}
		if answered {
			if len(corrupt) == 0 {
				checked = own.Revision
			}
			break
		}
	}
	m.log.Info("finished compaction hash check", zap.Int("number-of-hashes-checked", len(hashes)))
	return checked, nil
}

// minorities returns who differs from the hash that a majority has of the same compaction, ascending: 0 stands
// for the cluster when no hash has one. answered says that all peers could be compared.
func minorities(leader uint64, own mvcc.CompactionHash, peers []peerHash) (corrupt []uint64, answered bool) {
	return compareHashes(leader, NeighbourHash{Hash: own.Hash, CompactRevision: own.Previous}, peers)
}

// raiseCorrupt proposes the CORRUPT alarm for a member, 0 for one that is not known, unless it is raised.
func (m *Member) raiseCorrupt(ctx context.Context, id uint64) error {
	raised := slices.ContainsFunc(m.apply.Tables().Alarms, func(a *pb.AlarmMember) bool {
		return a.MemberID == id && a.Alarm == pb.AlarmType_CORRUPT
	})
	if raised {
		return nil
	}
	req := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_CORRUPT,
	}}
	_, err := m.propose.Propose(ctx, m.asRoot(req), propose.System)
	return err
}
