package scrub

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"sluice/internal/event"
	"sluice/internal/progress"
	"sluice/internal/text"
	"sluice/internal/version"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/tracing"
)

// Store is the member's applied state.
type Store interface {
	View() *apply.View
	Tables() apply.Tables
	Installed() int
	CheckSlice(v *apply.View, from mvcc.Position, bytesMax int64, proceed func() error) (apply.Digest, error)
}

// Fence is the member's fence.
type Fence interface {
	Fenced() bool
	Raise(reason fence.Reason, detail string)
	Lift(detail string) error
}

// Board holds the statuses that the members announce.
type Board interface {
	Peer(id uint64) (announce.Status, bool)
	Update(change func(*announce.Status))
}

// Metrics count what this member has done.
type Metrics struct{ Rounds, Abstentions, Mismatches, Passes tracing.Counter }

// Config connects a Node to its member.
type Config struct {
	Limits
	Store     Store
	Fence     Fence
	Board     Board
	Leader    func() uint64
	Connected func(id uint64) bool
	Metrics   Metrics

	// Marker says why the member is fenced. If it is nil, every fence counts as a majority's verdict.
	Marker func() (m fence.Marker, fenced bool)
	// BeforeLift is optional. The fence stays until another pass if it fails. It may wait for a proposal.
	BeforeLift func() error
}

// Host does a Node's slow work. Its methods must not block or call the Node.
type Host interface {
	// Send delivers a message to Receive on another member, or loses it.
	Send(to uint64, message []byte)
	// Propose proposes apply.Mark(token). It may report a failure with ProposalFailed.
	Propose(token uint64)
	// Queue has a job run. Its result goes to Checked.
	Queue(job Job)
}

// Node is one member's part in scrubbing, without goroutines or a clock. Only Marked is safe for concurrent use.
type Node struct {
	id       uint64
	log      *zap.Logger
	cfg      Config
	host     Host
	core     *core
	expected expectation
	loggedAt time.Time // of the last line about the progress of a pass
}

// NewNode returns the Node of the member id. seed must be random.
func NewNode(id, seed uint64, now time.Time, log *zap.Logger, cfg Config, host Host) *Node {
	n := &Node{id: id, log: log, cfg: cfg, host: host}
	n.core = newCore(id, seed, cfg.Limits, n.situation(now))
	return n
}

// Tick advances time.
func (n *Node) Tick(now time.Time) { n.step(now, n.core.tick) }

// RequestPass asks the leader for a pass, until this member has taken part in a complete one or has been refuted.
func (n *Node) RequestPass() { n.core.wanted = true }

// ProposalFailed ends the round with this token.
func (n *Node) ProposalFailed(now time.Time, token uint64) {
	n.step(now, func(s *situation) { n.core.abort(s, token) })
}

// Checked takes the result of a Job.
func (n *Node) Checked(now time.Time, result Result) {
	n.step(now, func(s *situation) { n.core.checked(s, result.report, result.installs) })
}

// Receive takes a message from another member.
func (n *Node) Receive(now time.Time, encoded []byte) error {
	m, err := decode(encoded, n.id)
	if err == nil {
		n.receive(now, m)
	}
	return err
}

func (n *Node) receive(now time.Time, m message) {
	n.step(now, func(s *situation) { n.core.receive(s, m) })
}

func decode(encoded []byte, local uint64) (m message, err error) {
	switch err := json.Unmarshal(encoded, &m); {
	case err != nil:
		return m, fmt.Errorf("decode scrub message: %w", err)
	case m.To != local:
		return m, fmt.Errorf("scrub message is for member %s", text.Hex(m.To))
	case m.Version != version.Apply:
		return m, fmt.Errorf("scrub message has apply version %d, want %d", m.Version, version.Apply)
	case m.Announce != nil && (m.Announce.Token == 0 || m.Announce.Bytes < 1 || m.Announce.Start.Revision < 0):
		return m, errors.New("scrub message announces an invalid round")
	}
	return m, nil
}

func (n *Node) situation(now time.Time) *situation {
	table := n.cfg.Store.Tables().Members
	s := &situation{
		now: now, leader: n.cfg.Leader(), fenced: n.cfg.Fence.Fenced(), installs: n.cfg.Store.Installed(),
		membership: membershipOf(table),
	}
	if s.fenced && n.cfg.Marker != nil {
		marker, _ := n.cfg.Marker()
		s.precautionary, s.repaired = marker.Precautionary(), marker.Reason == fence.Repaired
	}
	for _, m := range table.List() {
		if status, ok := n.cfg.Board.Peer(m.ID); ok && status.ApplyVersion == version.Apply {
			s.announced = append(s.announced, m.ID)
		} else if ok || n.cfg.Connected(m.ID) {
			s.mixed = true
		}
	}
	return s
}

func membershipOf(table *members.Table) membership {
	conf := table.ConfState()
	return membership{Voters: conf.GetVoters(), Learners: conf.GetLearners()}
}

// step gives the core one input and carries out the effects. A fence is raised before the next input, so every later
// report shows it.
func (n *Node) step(now time.Time, input func(*situation)) {
	before := n.core.status
	input(n.situation(now))
	out, after := n.core.out, n.core.status
	n.core.out = effects{}

	if out.expect != nil {
		n.expected.set(*out.expect)
	}
	n.record(out)
	n.logProgress(now, out.response)
	if out.raise != "" {
		n.cfg.Fence.Raise(out.raise, out.detail)
	}
	if out.lift {
		if err := n.lift(); err != nil {
			n.log.Error("cannot lift the fence; retrying after the next scrub pass", zap.Error(err))
			n.core.wanted = true
		}
	}
	if after != before {
		n.cfg.Board.Update(func(s *announce.Status) {
			s.PassAgreed, s.Mismatch, s.LastCleanPass = after.passAgreed, after.mismatch, after.cleanPassAt
			s.PassBegan, s.CleanPassBegan = after.passBegan, after.cleanPassBegan
		})
	}
	if out.propose != 0 {
		n.host.Propose(out.propose)
	}
	if out.selfCheck != nil {
		n.host.Queue(Job{store: n.cfg.Store, round: *out.selfCheck, installs: n.core.installs})
	}
	n.deliver(now, out.send)
}

func (n *Node) lift() error {
	if n.cfg.BeforeLift != nil {
		if err := n.cfg.BeforeLift(); err != nil {
			return err
		}
	}
	return n.cfg.Fence.Lift("a complete scrub pass agreed with a majority")
}

func (n *Node) deliver(now time.Time, messages []message) {
	for _, m := range messages {
		m.Version = version.Apply
		if m.To == n.id {
			defer n.receive(now, m) // last, so that its consequences do not overtake the other messages
			continue
		}
		encoded, err := json.Marshal(m)
		if err != nil {
			panic(fmt.Sprintf("scrub: encode message: %v", err))
		}
		n.host.Send(m.To, encoded)
	}
}

// logProgress says how far a long pass has come. r is nil unless this member has just checked a slice.
func (n *Node) logProgress(now time.Time, r *report) {
	began := n.core.status.passBegan
	if r == nil || r.Digest.Next.Last == 0 || began.IsZero() ||
		min(now.Sub(began), now.Sub(n.loggedAt)) < progress.Interval {
		return
	}
	n.loggedAt = now
	progress.Log(n.log, "scrubbing", r.Digest.Next.Revision, r.Digest.Next.Last, progress.Revisions, now.Sub(began))
}

// record logs and counts the effects.
func (n *Node) record(out effects) {
	if r := out.response; r != nil {
		n.cfg.Metrics.Rounds.Add(1)
		if r.Abstained != "" {
			n.cfg.Metrics.Abstentions.Add(1)
			n.log.Info("skipped a scrub slice", zap.Uint64("index", r.Index), zap.String("reason", r.Abstained))
		}
	}
	if v := out.mismatch; v != nil {
		n.cfg.Metrics.Mismatches.Add(1)
		j := v.judge()
		n.log.Error("scrub found a mismatch", zap.Uint64("index", v.Index),
			zap.Int64("first-revision", v.Round.Start.Revision), zap.Bool("can-fence", j.binding),
			zap.Strings("members", describe(v, j)))
	}
	if out.passed != "" {
		n.cfg.Metrics.Passes.Add(1)
		status := n.core.status
		n.log.Info("finished a scrub pass", zap.String("kind", out.passed),
			zap.Duration("took", status.cleanPassAt.Sub(status.cleanPassBegan)),
			event.Field(event.Job, "{member} finished a scrub pass."))
	}
}

// describe returns one line for each report.
func describe(v *verdict, j judgement) (lines []string) {
	for i := range v.Reports {
		var outcome string
		switch r := &v.Reports[i]; {
		case r.Abstained != "":
			outcome = "abstained: " + r.Abstained
		case r.Fault != "":
			outcome = "is damaged: " + r.Fault
		case j.confirms(r):
			outcome = "agrees with the majority"
		case j.majority != nil:
			outcome = "differs from the majority: " + difference(r, j.majority)
		default:
			outcome = fmt.Sprintf("reports %+v %+v", r.Digest, r.Membership)
		}
		lines = append(lines, text.Hex(v.Reports[i].Member)+" "+outcome)
	}
	return lines
}
