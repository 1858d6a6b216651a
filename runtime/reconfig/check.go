package reconfig

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
)

// settledAfter is how long a connection must have been up to count on the member that receives a request.
const settledAfter = 5 * time.Second

// Checker checks the membership changes of one member. It is safe for concurrent use. Its functions must not block.
type Checker struct {
	// Strict is the policy of a change that has none attached, such as one from etcd. Without it, such a change is left
	// to apply.
	Strict bool

	Members     func() *members.Table
	ActiveSince func(id uint64) time.Time // of the connection to a peer; zero without one
	Fenced      func(id uint64) bool
	LowOnSpace  func(id uint64) bool // optional
	Behind      func(id uint64) bool // whether its announcements show that it is not live; optional
	Checks      func(id uint64) bool // whether that member is known to run this check
	SameURL     func(a, b string) bool
	// LearnerLimit returns members.ErrTooManyLearners if some member would refuse to add a learner to the table.
	LearnerLimit func(*members.Table, members.Member) error

	Log *zap.Logger
	// Promotions with Policy.Count that this member has applied or refused as the leader.
	Promoted    prometheus.Counter
	NotPromoted *prometheus.CounterVec
}

// request is a decoded change, and the membership that it is checked against.
type request struct {
	replicate.Change
	policy  Policy
	kind    kind
	subject members.Member // as the change describes it
	table   *members.Table
}

// Check is replicate.Config.Check.
func (c *Checker) Check(change replicate.Change) (wait bool, err error) {
	policy, attached := policyOf(change.ConfChange)
	if !attached {
		policy.Strict = c.Strict
		if !c.Strict {
			return false, nil
		}
	}
	r := request{Change: change, policy: policy, table: c.Members()}
	if r.kind, r.subject, err = decode(change.ConfChange); err != nil {
		return false, err
	}
	// First whatever no response can change, so that such a refusal comes at once.
	voters := c.voters(r)
	refused := c.judge(r, voters, true)
	if refused.err == nil && r.leads() {
		for i, v := range voters {
			voters[i].alive = v.alive && r.live(v.id)
		}
		refused = c.judge(r, voters, r.live(r.subject.ID))
		if refused.err != nil && !r.Overdue {
			return true, nil
		}
	}
	c.record(r, voters, refused)
	return false, refused.err
}

// Early checks a change on its arrival, and leaves to Check what only the leader knows. A member without a leader can
// thus refuse at once, as etcd does, and a leader does not hand over for a removal that is certain to be refused.
func (c *Checker) Early(change *raftpb.ConfChange) error {
	if IsPromotion(change) {
		return nil
	}
	_, err := c.Check(replicate.Change{ConfChange: change})
	return err
}

// ReadyPromotion checks the promotion of a learner that is known to be ready, on a leader that has no replicate stage
// to run Check. It takes every voter for alive.
func (c *Checker) ReadyPromotion(change *raftpb.ConfChange) error {
	r := request{kind: promote, table: c.Members()}
	if m, _ := r.table.Get(change.GetNodeId()); !m.IsLearner {
		return nil // apply refuses it
	}
	policy, _ := policyOf(change)
	return checkQuorum(policy, promote, change.GetNodeId(), c.voters(r)).err
}

// IsPromotion reports whether change promotes a learner.
func IsPromotion(change *raftpb.ConfChange) bool {
	k, _, err := decode(change)
	return err == nil && k == promote
}

func (r request) leads() bool { return r.Followers != nil }

// live judges a member on the leader. A new learner leaves the quorum as it is, so a slow voter does not keep it out.
func (r request) live(id uint64) bool {
	e := Evidence{Responds: r.Followers[id].Responded, Stored: r.Followers[id].Match, Due: r.Committed}
	if id == r.table.Local() {
		e.Responds, e.Stored = true, r.Stored
	}
	return e.Live() || e.Responds && r.kind == addLearner
}

func decode(change *raftpb.ConfChange) (kind, members.Member, error) {
	if change.GetType() == raftpb.ConfChangeRemoveNode {
		return remove, members.Member{ID: change.GetNodeId()}, nil
	}
	var context struct {
		members.Member
		IsPromote bool `json:"isPromote"`
	}
	switch err := json.Unmarshal(change.GetContext(), &context); {
	case err != nil || context.ID != change.GetNodeId():
		return 0, members.Member{}, errMalformed
	case change.GetType() == raftpb.ConfChangeUpdateNode:
		return update, context.Member, nil
	case context.IsPromote:
		return promote, context.Member, nil
	case context.IsLearner:
		return addLearner, context.Member, nil
	}
	return addVoter, context.Member, nil
}

// voters describes the voters by this member's connections. It takes a voter for alive unless they say otherwise.
func (c *Checker) voters(r request) (voters []voter) {
	local := r.table.Local()
	removesAbsent := r.kind == remove && r.subject.ID != local && c.ActiveSince(r.subject.ID).IsZero()
	for _, m := range r.table.Voters() {
		v := voter{id: m.ID, started: m.Started(), alive: true, fenced: c.Fenced(m.ID), full: c.full(m.ID)}
		switch since := c.ActiveSince(m.ID); {
		case m.ID == local:
		case r.kind == remove && m.ID == r.subject.ID:
			v.alive = !removesAbsent && (c.Behind == nil || !c.Behind(m.ID))
		case r.Forwarded || r.kind == promote || removesAbsent:
		case r.policy.Strict:
			v.alive = !since.IsZero() && time.Since(since) >= settledAfter
		default:
			v.alive = !since.IsZero()
		}
		voters = append(voters, v)
	}
	return voters
}

func (c *Checker) full(id uint64) bool { return c.LowOnSpace != nil && c.LowOnSpace(id) }

// judge applies all rules. subjectAlive is about the learner of a promotion.
func (c *Checker) judge(r request, voters []voter, subjectAlive bool) refusal {
	id := r.subject.ID
	stored, _ := r.table.Get(id)
	switch {
	case r.kind == promote && stored.IsLearner && c.full(id): // in an idle cluster, it has not fallen behind yet
		return refusal{members.ErrLearnerNotReady, "the learner is low on space; make room"}
	case r.kind == promote && r.leads():
		if m, ok := r.table.Get(id); ok && !m.IsLearner {
			return refusal{err: members.ErrNotLearner}
		}
		if err := Ready(r.table, id, r.Followers[id].Match, r.Last, subjectAlive && !c.Fenced(id)); err != nil {
			return refusal{err: err} // counted but not logged, because installers poll
		}
	case r.kind == promote && c.Checks(r.Leader):
		return refusal{}
	case r.kind == promote:
		if stored.IsLearner && c.ActiveSince(id).IsZero() { // that leader would promote a dead one
			return refusal{members.ErrLearnerNotReady, "the learner is not connected"}
		}
		return refusal{err: ErrAskLeader}
	case r.kind == update && r.subject.IsLearner && slices.ContainsFunc(voters, func(v voter) bool { return v.id == id }):
		return refusal{ErrUnhealthy, "the learner was promoted after its update was requested"} // etcd 3.6 would demote it
	case r.kind == remove && len(voters) == 1 && voters[0].id == id: // apply would refuse it, but etcd's would crash
		return refusal{ErrNotEnoughStarted, "it is the last voter"}
	}
	if refused := checkQuorum(r.policy, r.kind, id, voters); refused.err != nil {
		return refused
	}
	if c.respellsURL(r) {
		return refusal{members.ErrPeerURLExists, "a peer URL is another spelling of one in use"}
	}
	if r.kind == addLearner {
		return refusal{err: c.LearnerLimit(r.table, r.subject)}
	}
	return refusal{}
}

// Ready returns nil if the member id is sound and has acknowledged at least 90% of the leader's log, which ends at last.
//
// Rule: contract/disk-and-peer.md section 8.3.
func Ready(table *members.Table, id, match, last uint64, sound bool) error {
	if _, known := table.Get(id); !known {
		return members.ErrIDNotFound
	}
	if id != table.Local() && (!sound || match < last/10*9+last%10*9/10) {
		return members.ErrLearnerNotReady
	}
	return nil
}

// respellsURL reports whether the change has another spelling of a peer URL that is in use. Apply cannot refuse that:
// it compares only the text, so that etcd members reach the same result.
func (c *Checker) respellsURL(r request) bool {
	if _, known := r.table.Get(r.subject.ID); r.kind == update && !known {
		return false
	}
	for _, m := range r.table.List() {
		for _, used := range m.PeerURLs {
			respells := func(u string) bool { return u != used && c.SameURL(u, used) }
			if m.ID != r.subject.ID && slices.ContainsFunc(r.subject.PeerURLs, respells) {
				return true
			}
		}
	}
	return false
}

// Count records the outcome of a change that this member has decided on as the leader.
func (c *Checker) Count(change *raftpb.ConfChange, outcome error) {
	switch policy, _ := policyOf(change); {
	case !policy.Count:
	case outcome == nil:
		c.Promoted.Inc()
	default:
		c.NotPromoted.WithLabelValues(outcome.Error()).Inc()
	}
}

// record counts and logs a refusal.
func (c *Checker) record(r request, voters []voter, refused refusal) {
	if r.leads() && refused.err != nil {
		c.Count(r.ConfChange, refused.err)
	}
	if refused.reason == "" {
		return
	}
	var fenced, absent []string
	for _, v := range voters {
		if v.fenced {
			fenced = append(fenced, text.Hex(v.id))
		}
		if !v.alive {
			absent = append(absent, text.Hex(v.id))
		}
	}
	c.Log.Warn("refused a membership change", zap.String("reason", refused.reason),
		zap.String("member-id", text.Hex(r.subject.ID)), zap.Strings("fenced-voters", fenced),
		zap.Strings("disconnected-voters", absent))
}
