package deterministic

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
)

const leaseTTL = time.Second // the shortest that the election timeout allows

// leaseClient grants a lease, attaches keys, renews it for a while and then drops it.
type leaseClient struct {
	*readers
	id      int64
	dropAt  time.Duration
	loyal   bool          // it renews often and on one leader only, so it gets the last renewal of a deposed one
	leader  *process      // that leader
	renewed time.Duration // when it sent the grant, or the latest renewal that was acknowledged
	ended   time.Duration // when a member first applied the revocation; 0 until then
}

func (r *readers) grant(p *process) {
	l := &leaseClient{readers: r, id: int64(len(r.leases) + 1), renewed: r.now, loyal: r.chance(0.6)}
	l.dropAt = min(r.now+r.upTo(pick(r.rng, leaseTTL, 6*leaseTTL)), r.healAt)
	r.leases = append(r.leases, l)
	p.submit(&wire.Request{Other: &pb.InternalRaftRequest{
		LeaseGrant: &pb.LeaseGrantRequest{ID: l.id, TTL: int64(leaseTTL / time.Second)},
	}})
	for range r.rng.IntN(3) {
		p.submit(&wire.Request{Put: &wire.PutRequest{
			Key: []byte{byte(r.rng.IntN(keys))}, Value: binary.AppendUvarint(nil, uint64(len(r.requests))), Lease: l.id,
		}})
	}
	if l.loyal {
		l.dropAt = r.healAt
	}
	r.after(0, func() { l.run(p) })
}

// run renews through p, which passes each renewal to the leader that it knows. After a failure, the client moves to
// any member.
func (l *leaseClient) run(p *process) {
	if l.now >= l.dropAt || l.loyal && !p.alive() {
		return
	}
	sent, running, pause := l.now, l.running(), leaseTTL/2
	if l.loyal {
		pause = 4 * heartbeat
	}
	if i := slices.IndexFunc(running, func(leader *process) bool {
		return p.alive() && leader.id == p.stepped.Raft().Standing().Leader
	}); i >= 0 && (l.leader == nil || l.leader == running[i]) {
		l.renew(running[i])
		if l.loyal {
			p, l.leader = running[i], running[i]
		}
	}
	l.after(l.upTo(pause), func() {
		if running := l.running(); len(running) > 0 && !l.loyal && l.renewed != sent {
			p = pick(l.rng, running...)
		}
		l.run(p)
	})
}

func (l *leaseClient) renew(leader *process) {
	sent, deposed := l.now, leader.stepped.Raft().Standing().Term < l.newestTerm
	leader.do(func() error {
		return leader.expire.Renew(l.id, func(err error) {
			if err == nil {
				l.trace(leader.name, "renewed lease", uint64(l.id))
				l.counts.renewals++
				if deposed {
					l.counts.deposedRenewals++
				}
				l.renewed = max(l.renewed, sent)
				l.check()
			}
		})
	})
}

func (l *leaseClient) end() {
	l.trace("--", "revoked lease", uint64(l.id))
	l.counts.expiries++
	l.ended = l.now
	l.check()
}

func (l *leaseClient) check() {
	if l.ended != 0 && l.ended < l.renewed+leaseTTL {
		l.fail("lease %d ended early: at %v, although it was renewed at %v", l.id, l.ended, l.renewed)
	}
}

// deposeUnnoticed elects a successor at once, while this leader hears no peer. It goes on renewing leases until its
// quorum check fails, up to two election timeouts later.
func (p *process) deposeUnnoticed() {
	s := p.sim
	successor := pick(s.rng, slices.DeleteFunc(s.running(), func(other *process) bool { return other == p })...)
	for _, other := range s.members {
		s.link(other, p.member).cutUntil = s.now + 3*election
	}
	if s.chance(0.5) {
		p.do(func() error { return p.stepped.Raft().Transfer(s.ctx, successor.id) })
		return
	}
	for _, other := range s.members {
		s.link(p.member, other).cutUntil = s.now + 3*election
	}
	successor.campaign()
}

// deposeRenewingLeaders repeats deposeUnnoticed in an otherwise healthy cluster, and leaves each successor the time to
// expire the leases. The main scenario seldom gets as far: after a partition alone, the election takes about as long as
// the old leader needs to step down.
func (s *simulation) deposeRenewingLeaders() (err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(3)
	s.hazards, s.healAt = hazards{}, 24*election
	s.drawReaders()
	for _, m := range s.members {
		m.start()
	}
	s.runFor(4 * election)
	for s.err == nil && s.now < s.healAt-4*election {
		if leader := s.newestLeader(); leader != nil {
			leader.deposeUnnoticed()
		}
		s.runFor(4*election + s.upTo(2*election))
	}
	s.runFor(max(s.healAt-s.now, 0))
	s.heal()
	s.awaitReaders()
	return nil
}

func TestRenewalsByADeposedLeaderLastTheirTTL(t *testing.T) {
	r := newRunner(t)
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/4, 3); seed++ {
		if _, err := r.runWith(seed, (*simulation).deposeRenewingLeaders); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	t.Logf("%+v", r.counts)
	if r.counts.deposedRenewals == 0 {
		t.Error("no deposed leader renewed a lease")
	}
}
