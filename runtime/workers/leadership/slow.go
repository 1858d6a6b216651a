package leadership

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	finding "sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/periodic"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

const (
	// hintGapMax bounds the sleep between two hints. It is random, so that it cannot keep step with a CPU limit's period.
	hintGapMax = time.Second
	// noticeFor is how long the status mentions a handover.
	noticeFor = time.Hour
)

// RunHandover transfers leadership when this member is much slower as the leader than another voter would be, or
// reaches fewer voters.
func (c *Controller) RunHandover(ctx context.Context) error {
	work, cancel := worker.UntilStop(ctx, c.env)
	defer cancel()
	for {
		changed := c.cfg.Raft.Changed()
		if term := c.cfg.Raft.LeaderTerm(); term != 0 && c.cfg.Usage != nil && c.cfg.Handover {
			c.lead(work, term)
		}
		if err := worker.Await(ctx, c.env, changed); err != nil {
			return err
		}
	}
}

// lead returns when the term or ctx has ended.
func (c *Controller) lead(ctx context.Context, term uint64) {
	var core slowCore
	began := time.Now()
	stillLeads := func() bool {
		if c.chosenIn.CompareAndSwap(term, 0) {
			core.choose(time.Since(began))
		}
		return ctx.Err() == nil && c.cfg.Raft.LeaderTerm() == term
	}
	for stillLeads() {
		if !c.hasRivals() { // a hint would be of no use, and its random timer would wake an idle process
			core.previous, core.cutOff = nil, false
			sleep.For(ctx, periodic.OnGrid(hintGapMax))
			continue
		}
		var hint time.Duration
		if core.previous == nil {
			hint = c.awaitHint(ctx)
		}
		linkDown := core.suspectsLink(time.Since(began), len(c.cutOffVoters()) > 0)
		if !stillLeads() || !c.hasRivals() || !core.wantsSurvey(time.Since(began), hint) && !linkDown {
			core.previous = nil
			continue
		}
		s := c.survey(ctx)
		if !stillLeads() {
			return
		}
		if m, ok := core.step(time.Since(began), s); ok {
			c.stepAside(ctx, term, m)
		}
	}
}

// awaitHint sleeps, and returns a sample of this member's delay that costs no message: how late it woke up, how
// soon a quorum responded to the latest poll of the statuses, or its backlog.
func (c *Controller) awaitHint(ctx context.Context) time.Duration {
	due := time.Now().Add(rand.N(hintGapMax))
	sleep.For(ctx, time.Until(due))
	late := time.Since(due)
	var polls []time.Duration
	for _, v := range c.otherVoters() {
		status, ok := c.cfg.Board.Peer(v.ID)
		// The first poll starts within an election timeout of connecting, and may take another.
		if !ok && time.Since(c.cfg.Network.ActiveSince(v.ID)) > 2*c.env.Election { // it is down, or too slow
			status.RoundTrip = c.env.Election
		}
		polls = append(polls, status.RoundTrip)
	}
	if len(polls) == 0 {
		return late
	}
	return max(late, slowestOfQuorum(polls), c.currentBacklog())
}

func (c *Controller) otherVoters() []members.Member {
	return peercall.Others(c.cfg.Network.Members().Voters(), c.env.ID)
}

// hasRivals reports whether the other voters that run Sluice are a quorum, or may reach one that this member does not.
// Otherwise none can be shown to be better.
func (c *Controller) hasRivals() bool {
	others, rivals := c.otherVoters(), 0
	for _, v := range others {
		if c.cfg.Network.RunsSluice(v.ID) {
			rivals++
		}
	}
	return rivals > (len(others)+1)/2 || len(c.cutOffVoters()) > 0
}

// survey has the other voters measure their delays, and measures this member's load meanwhile.
func (c *Controller) survey(ctx context.Context) survey {
	others, before, began := c.otherVoters(), c.cfg.Usage(), time.Now()
	reports, cutOff := c.collectReports(ctx, others)
	s := survey{
		leader: c.env.ID, voters: []uint64{c.env.ID}, reports: map[uint64]report{}, cutOff: cutOff,
		load: c.cfg.Usage().loadSince(before, time.Since(began)), handover: c.latestHandover(),
	}
	s.backlog = c.lastingBacklog(ctx)
	s.fit = c.fitSuccessors(s.backlog > 0)
	for i, v := range others {
		s.voters = append(s.voters, v.ID)
		if reports[i] != nil {
			s.reports[v.ID] = *reports[i]
		}
		if c.cfg.Network.ActiveSince(v.ID).IsZero() {
			s.down = append(s.down, v.ID)
		}
	}
	return s
}

// collectReports returns nil for a voter that does not report. Under a backlog, writes are about to time out. It
// then asks for a brief measurement, and waits only for a quorum, or until a sound link would have brought every report:
// an overloaded link can hold up a call for seconds. It is as brief while a voter seems cut off, and returns those that
// do not answer a ping either.
func (c *Controller) collectReports(ctx context.Context, others []members.Member) (_ []*report, cutOff []uint64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var request []byte
	suspects := c.cutOffVoters()
	if c.currentBacklog() > 0 || len(suspects) > 0 {
		request = []byte(measureBriefly)
	}
	overdue := time.AfterFunc(measureLength(request)+3*pingTimeout/2, func() {
		if c.currentBacklog() > 0 {
			cancel()
		}
	})
	defer overdue.Stop()
	var arrived atomic.Int64
	unanswered := make(chan uint64, len(suspects))
	reports := peercall.FanOut(ctx, others, measureFor+3*pingTimeout, func(ctx context.Context, v members.Member) *report {
		if slices.Contains(suspects, v.ID) && !c.answersPing(ctx, v.ID) {
			unanswered <- v.ID
			return nil
		}
		var r report
		body, err := c.cfg.Network.Call(ctx, v.ID, callMeasure, request)
		if err != nil || json.Unmarshal(body, &r) != nil {
			return nil // etcd and older releases do not measure
		}
		if int(arrived.Add(1)) > (len(others)+1)/2 && c.currentBacklog() > 0 {
			cancel()
		}
		return &r
	})
	for len(unanswered) > 0 {
		cutOff = append(cutOff, <-unanswered)
	}
	return reports, cutOff
}

// fitSuccessors returns the voters that have caught up and are healthy. There is none while a member catches up from
// the WAL or a snapshot, because a new leader might have to start that again. Under a backlog, every
// follower lags, so only a snapshot counts.
func (c *Controller) fitSuccessors(backlog bool) (ids []uint64) {
	inMemory, _ := c.cfg.Raft.Log()
	for id, p := range c.cfg.Raft.Status().Progress {
		catchingUp := p.Match+1 < inMemory && (!backlog || p.State == tracker.StateSnapshot)
		if id != c.env.ID && catchingUp && !c.cfg.Network.ActiveSince(id).IsZero() {
			return nil
		}
	}
	for _, next := range c.successors() {
		if (next.lag == 0 || backlog) && next.condition == healthy {
			ids = append(ids, next.id)
		}
	}
	return ids
}

func (c *Controller) stepAside(ctx context.Context, term uint64, m move) {
	message, clause, label := "transferring leadership because this member is slow", "it is slow", "slow"
	runbook := "a-slow-leader-has-handed-over"
	log := c.env.Log.With(zap.String("local-member-id", text.Hex(c.env.ID)), zap.Duration("quorum-delay", m.ours))
	if m.unreached != 0 {
		runbook = "two-members-are-not-connected"
		message, clause, label = "transferring leadership because this member cannot reach a voter",
			"it cannot reach a voter", "link"
		log = log.With(zap.String("remote-peer-id", text.Hex(m.unreached)))
	}
	why := event.Field(event.Handover, "{member} hands over its leadership because %s.", clause)
	var err error
	if m.backlog > 0 {
		log.Warn(message, zap.Duration("commit-delay", m.backlog), why)
		m.to, err = c.resign(ctx, term, m.pause)
	} else {
		log = log.With(zap.String("transferee-member-id", text.Hex(m.to)))
		log.Warn(message, zap.Duration("transferee-quorum-delay", m.theirs), why)
		err = c.transfer(ctx, term, m.to) // a slow member may learn late that its transfer has succeeded
	}
	now := time.Now()
	c.handedOver.Store(&pastHandover{at: now, pause: m.pause}) // a failed attempt has also held up writes
	if err != nil {
		if ctx.Err() == nil {
			log.Warn("leadership transfer failed", zap.Error(err))
		}
		return
	}
	c.countStepDown(label)
	successor, _ := c.cfg.Network.Members().Get(m.to)
	unreached, _ := c.cfg.Network.Members().Get(m.unreached)
	notice := finding.Notice.At(finding.Info, "At %s, {member} handed leadership to %s, because %s.",
		now.UTC().Format(time.RFC3339), successor.Name, m.explain(successor.Name, unreached.Name))
	notice.Runbook = finding.Runbooks + runbook
	c.env.Conditions.Probe("handover", func() []finding.Condition {
		return finding.If(time.Since(now) < noticeFor, notice)
	})
}

func (m move) explain(successor, unreached string) string {
	needed := fmt.Sprintf("it needed %v to hear from a quorum", m.ours.Round(time.Millisecond))
	switch {
	case m.unreached != 0:
		return "its link to " + unreached + " was broken"
	case m.backlog > 0:
		return fmt.Sprintf("%s, and %v to commit a write", needed, m.backlog.Round(100*time.Millisecond))
	}
	return fmt.Sprintf("%s, and %s only %v", needed, successor, m.theirs.Round(100*time.Microsecond))
}

// pastHandover is this member's latest handover, or a later resignation of its leader.
type pastHandover struct {
	at    time.Time
	pause time.Duration
}

func (c *Controller) latestHandover() handover {
	if past := c.handedOver.Load(); past != nil {
		return handover{Age: time.Since(past.at), Pause: past.pause}
	}
	return handover{}
}

// announceChoice tells the leader that an operator has chosen it. etcd and older releases never hand over, so they
// need not know.
func (c *Controller) announceChoice(ctx context.Context) {
	standing := c.cfg.Raft.Standing()
	if standing.Leading {
		c.chosenIn.Store(standing.Term)
	} else if c.cfg.Network.RunsSluice(standing.Leader) {
		ctx, cancel := context.WithTimeout(ctx, measureFor)
		defer cancel()
		_, _ = c.cfg.Network.Call(ctx, standing.Leader, callChosen, strconv.AppendUint(nil, standing.Term, 10))
	}
}

func (c *Controller) serveChosen(request []byte) ([]byte, error) {
	term, err := strconv.ParseUint(string(request), 10, 64)
	if err == nil {
		c.chosenIn.Store(term)
	}
	return nil, err
}
