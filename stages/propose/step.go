package propose

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/stages/wire"
)

// Stepper runs a Stage without goroutines, for deterministic simulation. It takes the place of Run and of the callers
// that block. No method waits, as long as neither the stage's mailboxes nor replicate's intake fill up. It is not safe
// for concurrent use.
type Stepper struct {
	stage   *Stage
	callers []func() (finished bool)
}

// NewStepper returns the Stepper of s, which must not be run.
func NewStepper(s *Stage) *Stepper { return &Stepper{stage: s} }

// Propose starts Stage.Propose in the client lane, without shares, and fills r.ID. Unless it returns an error, Deliver
// passes the outcome to done.
func (p *Stepper) Propose(ctx context.Context, r *wire.Request, from string, done func(wire.Result, error)) error {
	if err := p.stage.admit(ctx, r, Client); err != nil {
		return err
	}
	req := request{waits: true, from: from}
	c, err := p.stage.prepare(ctx, r, p.stage.cfg.Clock(), &req)
	if err != nil {
		return err
	}
	return p.submit(c, req, Client, done)
}

// ProposeConfChange starts Stage.ProposeConfChange, like Propose.
func (p *Stepper) ProposeConfChange(ctx context.Context, cc *raftpb.ConfChange, done func(wire.Result, error)) error {
	c, req, err := p.stage.prepareConfChange(ctx, cc)
	if err != nil {
		return err
	}
	return p.submit(c, req, System, done)
}

func (p *Stepper) submit(c *cell, req request, lane Lane, done func(wire.Result, error)) error {
	p.callers = append(p.callers, func() bool {
		if len(c.done) == 0 {
			return false
		}
		<-c.done
		p.stage.releaseSlot()
		done(p.stage.outcome(c, nil))
		return true
	})
	return p.stage.lanes[lane].Sender(mailbox.Refuse).TrySend(req)
}

// Cancel does what the end of its context does to the request id.
func (p *Stepper) Cancel(id uint64) error {
	return p.stage.callers.Sender(mailbox.Refuse).TrySend(callerMessage{kind: withdrawn, id: id, cause: context.Canceled})
}

// Barrier starts Stage.Barrier. Deliver passes the outcome to done.
func (p *Stepper) Barrier(done func(error)) {
	r := p.stage.reads.join(p.stage.cfg.Clock())
	p.callers = append(p.callers, func() bool {
		select {
		case <-r.done:
			done(r.err)
			return true
		default:
			return false
		}
	})
}

// Deliver wakes the callers that have an outcome, in the order of their calls. They may make new calls.
func (p *Stepper) Deliver() {
	waiting := p.callers
	p.callers = nil
	kept := waiting[:0]
	for _, wake := range waiting {
		if !wake() {
			kept = append(kept, wake)
		}
	}
	p.callers = append(kept, p.callers...)
}

// Tick is Stage.Tick.
func (p *Stepper) Tick() { p.stage.Tick() }

// loopSignals are the channels on which the loop waits.
func (p *Stepper) loopSignals() [5]<-chan struct{} {
	s := p.stage
	return [...]<-chan struct{}{
		s.lanes[System].Receiver().Ready(), s.lanes[Client].Receiver().Ready(), s.callers.Receiver().Ready(),
		s.results.Receiver().Ready(), s.events.Receiver().Ready(),
	}
}

// LoopRunnable reports whether the loop would wake up.
func (p *Stepper) LoopRunnable() bool {
	for _, signal := range p.loopSignals() {
		if len(signal) > 0 {
			return true
		}
	}
	return false
}

// StepLoop runs one turn of the loop.
func (p *Stepper) StepLoop(ctx context.Context) error {
	for _, signal := range p.loopSignals() {
		if len(signal) > 0 {
			<-signal
		}
	}
	_, err := p.stage.turn(ctx)
	return err
}

// ForwarderRunnable reports whether the forwarder would wake up.
func (p *Stepper) ForwarderRunnable() bool {
	f := p.stage.forwarder
	return len(f.in.Receiver().Ready())+len(f.reads.due.Receiver().Ready()) > 0
}

// StepForwarder passes the loop's output and the due read round to replicate.
func (p *Stepper) StepForwarder(ctx context.Context) error {
	f := p.stage.forwarder
	err := f.forward(ctx)
	if len(f.reads.due.Receiver().Ready()) > 0 {
		err = errors.Join(err, f.requestReadIndex(ctx))
	}
	return err
}
