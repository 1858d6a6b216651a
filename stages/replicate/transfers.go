package replicate

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// transfer is a snapshot on its way to one follower. It lasts until the follower has caught up with what would be
// kept anyway: if the entries behind the snapshot were given up as soon as it has arrived, the follower would be sent
// another one for them, again and again.
type transfer struct {
	index     uint64
	delivered bool
	ticks     int // since it was delivered, or raft went on without it
	cost      int // ticks that creating and sending it took
}

// Limits, in election timeouts.
const (
	// transferElections is how long a transfer lasts after its delivery. A follower that takes longer to acknowledge
	// the snapshot gets another one. After that time, a transfer keeps only the log, and no longer the offer.
	transferElections = 60
	// installElections replaces it for a follower that has acknowledged the snapshot. It takes few entries until it has
	// installed that, and another snapshot would take it just as long.
	installElections = 600
	// installCostFactor extends that by a multiple of the transfer's cost, which grows with the database. The follower
	// reads it twice, perhaps from a slower disk, and then applies what was written meanwhile.
	installCostFactor = 4
	// silenceElections is how long the log is kept for a follower that has stopped responding during its transfer.
	silenceElections = 30
	// offerElections is the least time for which a snapshot stays on offer if no follower takes it; see offerTicks.
	offerElections = 5
)

// retryDoublings limits the delay between failed transfers to 8 times its first value.
const retryDoublings = 3

// retries delays the next snapshot for followers whose transfers fail. Each attempt pins and verifies the whole
// database, and raft by itself would make one at every heartbeat.
type retries struct {
	followers map[uint64]retry
	creating  int // ticks that the requested snapshot has taken so far
	created   int // ticks that the last snapshot took to create
	unused    int // ticks for which the offer has had no transfer
}

type retry struct {
	failures int // in a row
	delay    int // ticks until raft is told of the last one; 0 if it has been told
}

// sent notes that a snapshot leaves for a follower.
func (c *core) sent(m *raftpb.Message) {
	to := m.GetTo()
	c.sending[to] = &transfer{index: m.GetSnapshot().GetMetadata().GetIndex(), cost: c.retries.created}
	if r, ok := c.retries.followers[to]; ok {
		c.retries.followers[to] = retry{failures: r.failures}
	}
}

// snapshotStatus takes the end of a transfer. The transport has given up resuming a failed one, so neither the
// database nor the log is kept for it.
func (c *core) snapshotStatus(to uint64, status SnapshotStatus) {
	if status == SnapshotDelivered {
		if t := c.sending[to]; t != nil {
			t.delivered = true
		}
		delete(c.retries.followers, to)
		c.node.ReportSnapshot(to, raft.SnapshotFinish)
		return
	}
	delete(c.sending, to)
	if !c.offerInUse() {
		c.spend()
	}
	r := c.retries.followers[to]
	if r.failures == 0 {
		c.node.ReportSnapshot(to, raft.SnapshotFailure)
	} else { // raft sends the follower only heartbeats until it is told
		r.delay = max(c.set.ElectionTicks, c.retries.created) << min(r.failures-1, retryDoublings)
	}
	r.failures++
	if c.retries.followers == nil {
		c.retries.followers = map[uint64]retry{}
	}
	c.retries.followers[to] = r
}

// watchRetries reports the failures whose delay has passed, and forgets followers that have recovered or left.
func (c *core) watchRetries() {
	if c.wantedFor > 0 {
		c.retries.creating++
	} else {
		c.retries.creating = 0
	}
	if len(c.retries.followers) == 0 {
		return
	}
	var due []uint64
	waiting := map[uint64]retry{}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		r, ok := c.retries.followers[id]
		if !ok || !c.standing.Leading || pr.State == tracker.StateReplicate {
			return
		}
		if r.delay == 1 {
			due = append(due, id)
		}
		waiting[id] = retry{failures: r.failures, delay: max(r.delay-1, 0)}
	})
	c.retries.followers = waiting
	for _, id := range due {
		c.node.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// watchTransfers ends the transfers of followers that have caught up, that take too long or that have left, and
// with the last one the offer. Called once per tick.
func (c *core) watchTransfers() {
	c.watchRetries()
	if !c.offerInUse() {
		c.retries.unused++
		if c.retries.unused > c.offerTicks() {
			c.spend()
		}
	}
	if len(c.sending) == 0 {
		return
	}
	known := 0
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		t := c.sending[id]
		if t == nil {
			return
		}
		if c.transferEnded(id, t, pr) {
			delete(c.sending, id)
		} else {
			known++
		}
	})
	if !c.standing.Leading || known == 0 {
		clear(c.sending)
		c.spend()
	}
}

// offerTicks is how long the offer waits for a follower. One that took long to create outlasts a short silence.
func (c *core) offerTicks() int {
	return max(offerElections*c.set.ElectionTicks, min(c.retries.created, silenceElections*c.set.ElectionTicks))
}

// offerInUse reports whether a transfer may still need the offered snapshot.
func (c *core) offerInUse() bool {
	for _, t := range c.sending {
		if t.ticks <= transferElections*c.set.ElectionTicks {
			return true
		}
	}
	return false
}

// transferEnded advances t by one tick and reports whether the log is no longer kept for it.
func (c *core) transferEnded(id uint64, t *transfer, pr tracker.Progress) bool {
	silent := c.ticks-c.heardAt[id] > silenceElections*c.set.ElectionTicks
	if !t.delivered && pr.State == tracker.StateSnapshot {
		t.cost++
		return silent
	}
	// Also without news of the transfer, whose end may be lost with a connection: raft has heard of the follower.
	t.ticks++
	caughtUp := pr.Match >= t.index && pr.Match+c.set.CatchUpEntries/2 >= c.log.last()
	installing := pr.Match >= t.index && !silent && t.ticks <= installElections*c.set.ElectionTicks+installCostFactor*t.cost
	return caughtUp || !installing && t.ticks > transferElections*c.set.ElectionTicks
}

// spend ends the offer.
func (c *core) spend() {
	if index := c.log.offered(); index != 0 {
		c.out.spent = index
	}
}

// offered takes a snapshot that apply made for followers. One that was made before the newest member was added is
// of no use any more.
func (c *core) offered(s *raftpb.Snapshot) {
	c.log.offer, c.log.wanted, c.wantedFor = s, false, 0
	c.retries.created, c.retries.creating, c.retries.unused = c.retries.creating, 0, 0
	c.checkOffer()
	if c.log.offer != nil {
		c.sendOffer()
	}
}

// sendOffer has raft send the snapshot to who needs it. By itself raft would with the follower's next answer to a
// heartbeat: that answer is given in its place, as far as it would tell nothing new.
func (c *core) sendOffer() {
	var waiting []uint64
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id != c.set.ID && pr.RecentActive && pr.State == tracker.StateProbe && pr.Next <= c.log.past.index {
			waiting = append(waiting, id)
		}
	})
	for _, id := range waiting {
		_ = c.node.Step(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(id), To: new(c.set.ID)})
	}
}

// checkOffer ends an offer that does not know every member: raft, in one that is not in it, ignores a snapshot, and
// would be sent the same again and again. raft asks for another when it needs one.
func (c *core) checkOffer() {
	if c.log.offer == nil {
		return
	}
	known := c.log.offer.GetMetadata().GetConfState()
	for _, ids := range [][]uint64{c.conf.GetVoters(), c.conf.GetVotersOutgoing(), c.conf.GetLearners()} {
		for _, id := range ids {
			if !slices.Contains(known.GetVoters(), id) && !slices.Contains(known.GetLearners(), id) {
				c.spend()
				return
			}
		}
	}
}

// withdrawn takes an offer back whose database is not held any more.
func (c *core) withdrawn(index uint64) {
	if s := c.log.offer; s != nil && s.GetMetadata().GetIndex() == index {
		c.log.offer = nil
	}
}
