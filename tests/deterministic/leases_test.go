package deterministic

import (
	"encoding/binary"
	"slices"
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
	sent := l.now
	leader.do(func() error {
		return leader.expire.Renew(l.id, func(err error) {
			if err == nil {
				l.trace(leader.name, "renewed lease", uint64(l.id))
				l.counts.renewals++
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
