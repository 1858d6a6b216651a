package roles

import (
	"slices"
	"time"

	"sluice/runtime/workers/announce"
)

// Periods in election timeouts.
const (
	stableElections = 10 // for which a learner must keep up to be stable
	// unknownElections is for how long a connected voter must announce nothing to count as a release that cannot be
	// fenced. Until then it may be a fenced member whose response was lost.
	unknownElections = 3
)

// Policy selects the automatic changes. The zero value makes none.
type Policy struct {
	LearnerFirst     bool          // promote stable learners whose role is voter
	LagMax           uint64        // in entries; promote such learners as soon as they lag no more. 0 disables it.
	ReplaceDeadAfter time.Duration // 0 disables replacement
	Auto             bool          // admit applicants, and promote the learners that also have this policy
}

// observation is one review's view of the cluster from its leader.
type observation struct {
	now       time.Duration // monotonic
	term      uint64
	committed uint64
	last      uint64 // index of the leader's last entry
	members   []observed

	applicants    []Applicant
	learnersFull  bool // some member would refuse another learner
	authEnabled   bool
	peersVerified bool // every incoming peer connection has a verified certificate
}

type observed struct {
	Peer           // Status is the response to this review's request
	started bool   // it has published its name
	match   uint64 // the last entry that it has acknowledged in this term
	name    string
	urls    []string
}

// action is a kind of automatic change. Its value is a metric label.
type action string

const (
	promoteLearner action = "promote_learner"
	promoteStandby action = "promote_standby"
	removeDead     action = "remove_dead"
	removeEmptied  action = "remove_emptied"
	addLearner     action = "add_learner"
)

// decision is the result of a review. Without an action, a reason says why a change for member has to wait.
type decision struct {
	action  action
	member  uint64
	reason  string
	command string // that would end the wait
}

func change(a action, member uint64, reason string) decision {
	return decision{action: a, member: member, reason: reason}
}

// core decides the leader's automatic membership changes.
//
// A replacement takes two steps. With 2n+1 voters the dead one is removed, and with 2n the standby is promoted. The
// quorum is n+1 throughout, and each step follows from the membership alone, so any leader can take the second one.
//
// The clock advances by at most one election timeout per review. A paused leader has observed nothing, so its pause
// counts neither as a voter's silence nor as a learner's stability.
type core struct {
	id       uint64
	election time.Duration
	policy   Policy

	// Reset in each term.
	previous      observation
	clock         time.Duration
	removedAt     time.Duration            // when a voter last left; a term may begin just after a removal
	reservedUntil time.Duration            // an admitted voter has this long to fill a vacancy before a standby
	returned      uint64                   // a standby that has lost its disk, and may have been a voter
	silentSince   map[uint64]time.Duration // of voters
	stableSince   map[uint64]time.Duration // of learners
	unknownSince  map[uint64]time.Duration // of voters that are connected and announce nothing

	verdicts []decision // of the last step, in the order of its applicants; none without a live quorum
}

func (c *core) step(o observation) decision {
	c.track(o)
	c.verdicts = nil
	if !slices.ContainsFunc(o.members, func(m observed) bool { return m.ID == c.id && m.confirmed() }) {
		return decision{}
	}
	peers := make([]Peer, len(o.members))
	for i, m := range o.members {
		peers[i] = m.Peer
		if m.Status == nil {
			peers[i].Connected = c.lasted(c.unknownSince, m.ID, unknownElections*c.election)
		}
	}
	health := Assess(peers)
	if health.FailuresTolerated < 0 {
		return decision{}
	}
	// A learner that is meant to vote goes first, so that it fills a vacancy and the standby stays in reserve.
	promotion := c.promotion(o, health)
	admission, admitted := c.admission(o, health)
	if promotion.action != "" {
		return promotion
	}
	if admission.action != "" {
		if admitted.Role == "" {
			c.reservedUntil = c.clock + c.policy.ReplaceDeadAfter
		} else if admitted.Role == announce.Standby && admitted.Replaces {
			c.returned, c.reservedUntil = admitted.ID, 0
		}
		return admission
	}
	if replacement := c.replacement(o, health); replacement.member != 0 {
		return replacement
	}
	return promotion
}

// track advances the timers.
func (c *core) track(o observation) {
	if o.term != c.previous.term {
		*c = core{id: c.id, election: c.election, policy: c.policy, previous: o}
	}
	c.clock += min(o.now-c.previous.now, c.election)
	for _, before := range c.previous.members {
		if !before.Learner && !slices.ContainsFunc(o.members, func(m observed) bool { return m.ID == before.ID }) {
			c.removedAt = c.clock
		}
	}
	silent, stable, unknown := map[uint64]time.Duration{}, map[uint64]time.Duration{}, map[uint64]time.Duration{}
	for _, m := range o.members {
		switch {
		case m.Learner && c.keepsUp(m):
			stable[m.ID] = c.since(c.stableSince, m.ID)
		case !m.Learner && !heard(o, m):
			silent[m.ID] = c.since(c.silentSince, m.ID)
		case !m.Learner && m.Connected && m.Status == nil:
			unknown[m.ID] = c.since(c.unknownSince, m.ID)
		}
	}
	c.silentSince, c.stableSince, c.unknownSince, c.previous = silent, stable, unknown, o
}

// since returns the start of a running timer, or the present.
func (c *core) since(timers map[uint64]time.Duration, id uint64) time.Duration {
	if start, running := timers[id]; running {
		return start
	}
	return c.clock
}

func (c *core) lasted(timers map[uint64]time.Duration, id uint64, period time.Duration) bool {
	return c.clock-c.since(timers, id) >= period
}

// keepsUp reports whether a learner has acknowledged and applied all that was committed at the previous review.
func (c *core) keepsUp(m observed) bool {
	return m.started && m.confirmed() && !m.Status.CutOff && min(m.match, m.Status.Applied) >= c.previous.committed
}

// heard reports whether the leader or any other voter is in contact with m.
func heard(o observation, m observed) bool {
	return m.Connected || m.Status != nil || slices.ContainsFunc(o.members, func(witness observed) bool {
		if witness.Status == nil || witness.Status.Repairing { // a member under repair polls nobody
			return false
		}
		_, silent := witness.Status.Silence[m.ID]
		return !witness.Learner && !silent
	})
}

func (c *core) stable(m observed, role announce.Role) bool {
	return c.lasted(c.stableSince, m.ID, stableElections*c.election) && m.Status.Role == role
}

// promotion chooses a learner whose role is voter.
func (c *core) promotion(o observation, health Health) (waiting decision) {
	for _, m := range o.members {
		if !m.Learner || !m.started || !m.confirmed() || m.Status.Role != announce.Voter {
			continue
		}
		_, keepsUp := c.stableSince[m.ID]
		switch auto := c.policy.Auto && m.Status.Auto; {
		case m.lowOnSpace(): // beside a sole voter, it would cause NOSPACE at once
			if c.policy.LagMax > 0 || c.policy.LearnerFirst || auto {
				waiting = decision{member: m.ID, reason: "the learner is low on disk space"}
			}
		case m.Status.CutOff: // it could not renew its clients' leases
		case c.policy.LagMax > 0 && m.match > 0 && o.last-min(m.match, o.last) <= c.policy.LagMax:
			return change(promoteLearner, m.ID, "the learner is within --learner-promote-lag")
		case auto && keepsUp && health.Voters%2 == 0:
			return change(promoteLearner, m.ID, "the learner has caught up, and the quorum stays the same")
		case !c.policy.LearnerFirst && !auto || !c.stable(m, announce.Voter):
		case health.Voters%2 == 1 && health.Live < health.Voters:
			waiting = decision{member: m.ID, reason: "promotion would raise the quorum, and a voter is down or fenced"}
		default:
			return change(promoteLearner, m.ID, "the learner is stable and its role is voter")
		}
	}
	return waiting
}

// replacement chooses the next step of a replacement.
func (c *core) replacement(o observation, health Health) decision {
	limit := c.policy.ReplaceDeadAfter
	if limit == 0 {
		return decision{}
	}
	standby := slices.IndexFunc(o.members, func(m observed) bool { return c.stable(m, announce.Standby) })
	vacant := health.Voters%2 == 0 && c.clock >= c.reservedUntil
	if _, keepsUp := c.stableSince[c.returned]; keepsUp && vacant {
		standby = slices.IndexFunc(o.members, func(m observed) bool { return m.ID == c.returned })
	}
	if standby >= 0 && vacant && health.Live-health.Unknown >= quorum(health.Voters) {
		return change(promoteStandby, o.members[standby].ID, "the number of voters is even and the standby is stable")
	}
	var waiting decision
	for _, m := range o.members {
		switch {
		case !c.lasted(c.silentSince, m.ID, limit):
		case standby < 0:
			waiting = decision{member: m.ID, reason: "the voter is silent, but there is no stable standby"}
		case witnesses(o, m.ID, limit) < quorum(health.Voters):
			waiting = decision{member: m.ID, reason: "no majority of unfenced voters has confirmed the voter's silence"}
		case c.clock-c.removedAt < limit:
			waiting = decision{member: m.ID, reason: "another voter was removed within --replace-dead-after"}
		case health.Voters%2 == 1:
			return change(removeDead, m.ID, "the voter was silent for --replace-dead-after and a standby is stable")
		}
	}
	return waiting
}

// witnesses counts the live voters that announce that id has been silent for limit.
func witnesses(o observation, id uint64, limit time.Duration) (n int) {
	for _, m := range o.members {
		if !m.Learner && m.confirmed() && m.Status.Silence[id] >= limit {
			n++
		}
	}
	return n
}
