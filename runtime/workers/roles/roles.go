package roles

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/periodic"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/mailbox"
	"sluice/runtime/address"
	"sluice/runtime/peercall"
	"sluice/runtime/reconfig"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
)

// Raft is the member's replicate stage.
type Raft interface {
	LeaderTerm() uint64
	Committed() uint64
	Status() raft.Status
	ProposeGuarded(ctx context.Context, change *raftpb.ConfChange, guard replicate.Guard) (<-chan bool, error)
}

// Board provides the members' announced status.
type Board interface {
	Local() announce.Status
	Peer(id uint64) (announce.Status, bool)
	Fetch(ctx context.Context, id uint64) (announce.Status, error)
}

// Config connects a Controller to its member.
type Config struct {
	Policy
	Raft       Raft
	Board      Board
	Membership func() (table *members.Table, applied uint64) // table includes every change up to applied
	Connected  func(id uint64) bool
	NextID     func() uint64 // of a request
	Changes    *prometheus.CounterVec
	Mismatch   prometheus.Gauge
	Audit      func(action string, member uint64)

	// Only for Policy.Auto.
	Applicants    Applicants
	Arrived       worker.Signal // of an applicant; makes the next review early
	AuthEnabled   func() bool
	PeersVerified bool
}

// Controller makes the automatic membership changes while its member leads, and compares learner limits always.
type Controller struct {
	env    worker.Env
	cfg    Config
	limits limits

	// Owned by Run.
	core    core
	waiting decision // the last one that was logged
}

// New returns the Controller of the member env.
func New(env worker.Env, cfg Config) *Controller {
	for _, a := range []action{promoteLearner, promoteStandby, removeDead, removeEmptied, addLearner} {
		cfg.Changes.WithLabelValues(string(a))
	}
	return &Controller{env: env, cfg: cfg, core: core{id: env.ID, election: env.Election, policy: cfg.Policy}}
}

// Run reviews the membership once per election timeout.
func (c *Controller) Run(ctx context.Context) error {
	calls, cancel := worker.UntilStop(ctx, c.env)
	defer cancel()
	ticker := periodic.NewTicker(c.env.Election)
	defer ticker.Stop()
	for start := time.Now(); calls.Err() == nil; {
		select {
		case <-ticker.C:
			c.review(calls, start)
		case <-c.cfg.Arrived:
			c.review(calls, start)
		case <-calls.Done():
		}
	}
	return cmp.Or(ctx.Err(), mailbox.ErrClosed)
}

func (c *Controller) review(ctx context.Context, start time.Time) {
	c.compareLimits()
	basis, due := c.Begin()
	if !due {
		c.explain(nil)
		return
	}
	var peers []Peer
	peers, basis.Applicants = c.poll(ctx, basis.Members)
	if proposal, ok := c.Decide(basis, time.Since(start), peers); ok {
		c.propose(ctx, proposal)
	}
}

// Basis is the term and the membership that a review is about.
type Basis struct {
	Members    []members.Member
	Applicants []Applicant // the caller adds them
	guard      replicate.Guard
	committed  uint64
}

// Begin starts a review. due is false if this member does not lead or its policy allows no change. Run calls Begin,
// polls the members and calls Decide; a simulator does the same itself.
func (c *Controller) Begin() (basis Basis, due bool) {
	term := c.cfg.Raft.LeaderTerm()
	if term == 0 || c.cfg.Policy == (Policy{}) {
		return Basis{}, false
	}
	table, applied := c.cfg.Membership()
	hasLearners := len(table.Voters()) < len(table.List())
	basis = Basis{Members: table.List(), guard: replicate.Guard{Term: term, Index: applied}}
	// Read before the poll: if that times out, the next review follows at once, and no learner could keep up.
	basis.committed = c.cfg.Raft.Committed()
	return basis, hasLearners || c.cfg.ReplaceDeadAfter > 0 || c.cfg.Auto && c.cfg.Applicants.Pending()
}

// poll requests the status of each member and applicant. The board's copies can be three election timeouts old.
func (c *Controller) poll(ctx context.Context, list []members.Member) (peers []Peer, applicants []Applicant) {
	ctx, cancel := context.WithTimeout(ctx, c.env.Election)
	defer cancel()
	var calling sync.WaitGroup
	if c.cfg.Auto {
		calling.Go(func() { applicants = c.cfg.Applicants.Poll(ctx) })
	}
	peers = peercall.FanOut(ctx, list, c.env.Election, func(ctx context.Context, m members.Member) Peer {
		peer := Peer{ID: m.ID, Learner: m.IsLearner}
		if status, err := c.cfg.Board.Fetch(ctx, m.ID); err == nil {
			peer.Status = &status
		}
		peer.Connected = c.cfg.Connected(m.ID)
		return peer
	})
	calling.Wait()
	if i := slices.IndexFunc(peers, func(p Peer) bool { return p.ID == c.env.ID }); i >= 0 {
		peers[i].Status = new(c.cfg.Board.Local()) // this member may have been fenced during the calls
	}
	return peers, applicants
}

// Proposal is an automatic change and the conditions under which it may be proposed.
type Proposal struct {
	Change   *raftpb.ConfChange
	Guard    replicate.Guard
	decision decision
}

// Decide ends a review at the monotonic time now. peers describes basis.Members, in the same order.
func (c *Controller) Decide(basis Basis, now time.Duration, peers []Peer) (Proposal, bool) {
	progress := c.cfg.Raft.Status().Progress
	o := observation{now: now, term: basis.guard.Term, committed: basis.committed}
	o.last = max(progress[c.env.ID].Match, c.cfg.Raft.Committed())
	for i, m := range basis.Members {
		o.members = append(o.members, observed{
			Peer: peers[i], started: m.Started(), match: progress[m.ID].Match, name: m.Name, urls: m.PeerURLs,
		})
	}
	o.applicants = basis.Applicants
	if len(o.applicants) > 0 {
		o.learnersFull = len(peers)-Assess(peers).Voters >= c.lowestLimit()
		o.authEnabled, o.peersVerified = c.cfg.AuthEnabled(), c.cfg.PeersVerified
	}
	p := Proposal{Guard: basis.guard, decision: c.core.step(o)}
	c.explain(o.applicants)
	switch p.decision.action {
	case addLearner:
		a := o.applicants[slices.IndexFunc(o.applicants, func(a Applicant) bool { return a.ID == p.decision.member })]
		p.Change = members.Add(members.Member{ID: a.ID, Name: a.Name, PeerURLs: a.PeerURLs, IsLearner: true})
	case removeEmptied:
		p.Change = members.Remove(p.decision.member)
	case promoteLearner, promoteStandby:
		p.Change = members.Promote(p.decision.member)
	case removeDead:
		p.Change = members.Remove(p.decision.member)
		// Polls can miss a member that was up briefly. The first and the last tick may cover no time.
		p.Guard.SilentTicks = int(c.cfg.ReplaceDeadAfter/c.env.Heartbeat) + 2
	default:
		c.wait(p.decision)
		return Proposal{}, false
	}
	// A learner leaves the quorum as it is. The strict check would refuse it while a second voter awaits its replacement.
	reconfig.Policy{Strict: p.decision.action != addLearner}.Attach(p.Change)
	return p, true
}

// explain tells the applicants and the operator about the verdicts of a review.
func (c *Controller) explain(applicants []Applicant) {
	var waiting []condition.Condition
	for i, a := range applicants {
		d := decision{reason: "too few voters are alive and unfenced"}
		if c.core.verdicts != nil {
			d = c.core.verdicts[i]
		}
		if d.action != "" {
			d = decision{}
		}
		c.cfg.Applicants.Explain(a.ID, d.reason, d.command)
		if d.reason != "" {
			found := condition.Joining.Warn("%s (%s) has no data, and waits to join: %s.",
				a.Name, strings.Join(address.URLs(a.PeerURLs), ","), d.reason)
			if d.command != "" {
				found = found.Run(d.command)
			}
			waiting = append(waiting, found)
		}
	}
	c.env.Conditions.Report("applicants", waiting...)
}

func (c *Controller) propose(ctx context.Context, p Proposal) {
	p.Change.Id = new(c.cfg.NextID())
	result, err := c.cfg.Raft.ProposeGuarded(ctx, p.Change, p.Guard)
	if err != nil {
		return // the member is stopping
	}
	select {
	case <-ctx.Done():
	case proposed := <-result:
		d := p.decision
		if !proposed {
			c.wait(decision{
				member: d.member,
				reason: "leadership or membership changed, the member sent a message, or the strict check refused the change",
			})
			return
		}
		c.waiting = decision{}
		c.cfg.Changes.WithLabelValues(string(d.action)).Inc()
		c.cfg.Audit(string(d.action), d.member)
		c.env.Log.Info("proposed an automatic membership change", zap.String("action", string(d.action)),
			zap.String("member-id", text.Hex(d.member)), zap.String("reason", d.reason))
		if d.action == removeEmptied && sleep.For(ctx, c.env.Heartbeat) { // the addition need not wait for a whole period
			c.cfg.Arrived.Notify()
		}
	}
}

// wait logs why a change has to wait, once per reason.
func (c *Controller) wait(d decision) {
	if d != c.waiting && d.member != 0 {
		c.env.Log.Warn("postponed an automatic membership change",
			zap.String("member-id", text.Hex(d.member)), zap.String("reason", d.reason))
	}
	c.waiting = d
}
