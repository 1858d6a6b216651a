package replicate

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// This file lets a follower commit an entry before its leader does. "One round trip" in doc.go has the argument.
//
// It uses two fields that Raft leaves empty in a MsgHeartbeat. With Index, the heartbeat is an announcement of the
// leader's synced index, and gets no response. RejectHint carries the leader's clock, and a follower that understands
// announcements returns it in its response. That also measures the round trip.

const (
	// pairVotersMax is the most voters of which any two are a quorum.
	pairVotersMax = 3
	// roundTripMin is the least saving that is worth the messages. Members on one host or rack are closer.
	roundTripMin = int64(time.Millisecond)
	// roundTripTicks is the length of a window of measurements. The shortest in two windows counts, so load has no effect.
	roundTripTicks = 100
	// announcedTicks is for how long after a heartbeat a follower commits by itself. That resets its election timer.
	announcedTicks = 2
	// localHeartbeat is the context of the heartbeat with which a follower tells its own Raft of a commit.
	localHeartbeat = "announced"
)

// listener is what a leader knows in order to decide on announcements to a follower.
type listener struct {
	until      int      // the tick up to which it gets them; each response with the leader's clock extends that
	olderUntil int      // the same for a response without it, from etcd or an older release
	window     int      // of the last measurement
	roundTrips [2]int64 // the shortest in that window, and in the one before
	announced  uint64
	stored     uint64 // the last index that it has acknowledged
}

// inferred returns the index up to which the follower commits without being told.
func (l *listener) inferred() uint64 { return min(l.announced, l.stored) }

func (l *listener) measure(ticks int, roundTrip int64) {
	switch window := ticks / roundTripTicks; {
	case ticks >= l.until:
		l.window, l.roundTrips = window, [2]int64{roundTrip, roundTrip}
	case window != l.window:
		l.window, l.roundTrips = window, [2]int64{roundTrip, l.roundTrips[0]}
	default:
		l.roundTrips[0] = min(l.roundTrips[0], roundTrip)
	}
}

// leadsSmallCluster reports whether this member leads, has committed in its term, and is a quorum with any other voter.
func (c *core) leadsSmallCluster() bool {
	voters := c.conf.GetVoters()
	return len(voters) <= pairVotersMax && len(c.conf.GetVotersOutgoing()) == 0 && slices.Contains(voters, c.set.ID) &&
		c.standing.CommittedTerm == c.standing.Term && c.standing.Leading && c.leadsIn(c.standing.Term)
}

// stampHeartbeat adds this leader's clock to a heartbeat, if it could come to announce.
func (c *core) stampHeartbeat(m *raftpb.Message) {
	if len(c.conf.GetVoters()) <= pairVotersMax {
		m.RejectHint = new(uint64(c.trails.now))
	}
}

// noteEcho takes the clock in a MsgHeartbeatResp of this leader's term. A follower without a stream gets one request per
// round trip, so announcements would hold up its heartbeats.
func (c *core) noteEcho(l *listener, m *raftpb.Message) {
	switch until := c.ticks + c.set.ElectionTicks; {
	case m.GetRejectHint() == 0:
		l.until, l.olderUntil = 0, until
	case c.honoursTerms != nil && !c.honoursTerms(m.GetFrom()):
		l.until = 0
	default:
		l.measure(c.ticks, c.trails.now-int64(m.GetRejectHint()))
		l.until, l.olderUntil = until, 0
	}
}

// noteQuorumWait takes the time from this leader's sync of some entries to their commit.
func (c *core) noteQuorumWait(wait time.Duration) {
	if c.standing.Leading {
		c.quorumWait += (int64(wait) - c.quorumWait) / 8
	}
}

// listenerOf returns the record of a follower that gets announcements now, or nil.
func (c *core) listenerOf(id uint64) *listener {
	if s := c.sentAppends[id]; s != nil && s.term == c.standing.Term && c.ticks < s.until {
		return &s.listener
	}
	return nil
}

// announcingSaves reports whether an announcement saves enough. It saves the round trip to the nearest voter, but reads
// then wait for the commit, which takes longer than that if the followers' disks are slower than the leader's.
func (c *core) announcingSaves() (saves bool) {
	for _, id := range c.conf.GetVoters() {
		if l := c.listenerOf(id); l != nil {
			roundTrip := min(l.roundTrips[0], l.roundTrips[1])
			if roundTrip < roundTripMin || c.quorumWait > roundTrip*3/2 {
				return false
			}
			saves = true
		}
	}
	return saves
}

// hasOlderMember reports whether etcd or an older release follows this leader. An older release lists a lease's keys as
// soon as the leader has responded, and could miss a put that another follower has acknowledged.
func (c *core) hasOlderMember() bool {
	for _, s := range c.sentAppends {
		if c.ticks < s.olderUntil {
			return true
		}
	}
	return false
}

// announce tells the other voters how far this leader has synced entries that it has not committed.
func (c *core) announce() {
	l, known := c.log, max(c.commit, c.announced)
	if l.synced.index <= known || !c.standing.Leading || !c.announcingSaves() || !c.leadsSmallCluster() ||
		c.hasOlderMember() || c.confAfter > l.applied {
		return
	}
	index := known
	for index < l.synced.index && announceable(l.entries[index-l.index]) {
		index++
	}
	if index == known {
		return
	}
	c.announced = index
	for _, id := range c.conf.GetVoters() {
		if to := c.listenerOf(id); to != nil {
			to.announced = index
			c.send(&raftpb.Message{
				Type: raftpb.MsgHeartbeat.Enum(), From: new(c.set.ID), To: new(id), Term: new(c.standing.Term), Index: &index,
			})
		}
	}
}

func announceable(e *raftpb.Entry) bool {
	return e.GetType() == raftpb.EntryNormal && wire.WritesKeys(e.GetData())
}

// announcement is what a follower has heard from the leader of the newest term.
type announcement struct {
	term, index uint64
	clock       uint64 // of its last heartbeat; 0 if that leader does not announce
	heardAt     int    // in ticks
}

// hearHeartbeat notes a MsgHeartbeat, and reports whether it is an announcement.
func (c *core) hearHeartbeat(m *raftpb.Message) bool {
	a := &c.announcement
	if m.GetTerm() > a.term {
		*a = announcement{term: m.GetTerm()}
	}
	if m.GetTerm() == a.term {
		a.index, a.heardAt = max(a.index, m.GetIndex()), c.ticks
		if m.GetIndex() == 0 {
			a.clock = m.GetRejectHint()
		}
	}
	return m.GetIndex() != 0
}

// echo returns the leader's clock in a MsgHeartbeatResp.
func (c *core) echo(m *raftpb.Message) {
	if a := &c.announcement; a.term == m.GetTerm() && a.clock != 0 {
		m.RejectHint = new(a.clock)
	}
}

// inferCommit commits the entries that are synced here and on the leader, and reports whether there were any. The caller
// has taken every Ready.
func (c *core) inferCommit() bool {
	a := &c.announcement
	index := min(a.index, c.log.synced.index)
	if index <= c.commit || a.term != c.standing.Term || c.standing.Leader == 0 || c.standing.Leading ||
		c.ticks-a.heardAt > announcedTicks {
		return false
	}
	if term, _ := c.log.Term(index); term != a.term { // the entry is in memory
		return false
	}
	c.trails.announcedBy = c.standing.Leader
	_ = c.node.Step(&raftpb.Message{ // a follower refuses no heartbeat
		Type: raftpb.MsgHeartbeat.Enum(), From: new(c.standing.Leader), To: new(c.set.ID), Term: new(a.term),
		Commit: &index, Context: []byte(localHeartbeat),
	})
	return true
}

// leaderMayAnnounce reports whether another member leads, or may, and is not known to make no announcements.
func (c *core) leaderMayAnnounce() bool {
	a := &c.announcement
	return !c.standing.Leading && (a.term != c.standing.Term || a.clock != 0 || a.index > c.commit)
}
