package expire

// Stepper runs a Stage without goroutines, for deterministic simulation. It takes the place of Run, of the Confirmer
// and of the callers that block. The stage's mailbox must not fill up. It is not safe for concurrent use.
type Stepper struct {
	stage   *Stage
	barrier func(done func(error))
	callers []caller
}

type caller struct {
	reply *reply
	done  func(error)
}

// NewStepper returns the Stepper of s, which must not be run. barrier starts what Out.Barrier waits for.
func NewStepper(s *Stage, barrier func(done func(error))) *Stepper {
	return &Stepper{stage: s, barrier: barrier}
}

// Renew starts Stage.Renew. Unless it returns an error, a later Step passes the outcome to done.
func (p *Stepper) Renew(id int64, done func(error)) error {
	r := &reply{ch: make(chan answer, 1)}
	p.callers = append(p.callers, caller{r, done})
	return p.stage.cfg.Self.TrySend(renewMsg{id, r})
}

// Tick is Stage.Tick.
func (p *Stepper) Tick() { p.stage.Tick() }

// Runnable reports whether the loop would wake up.
func (p *Stepper) Runnable() bool { return len(p.stage.cfg.In.Ready())+len(p.stage.flagged) > 0 }

// Step runs one turn of the loop.
func (p *Stepper) Step() error {
	s := p.stage
	for _, signal := range []<-chan struct{}{s.cfg.In.Ready(), s.flagged} {
		if len(signal) > 0 {
			<-signal
		}
	}
	err := s.turn()
	if len(s.confirmer.jobs) > 0 {
		<-s.confirmer.jobs
		began := s.cfg.Now()
		p.barrier(func(err error) { _ = s.cfg.Self.TrySend(confirmedMsg{began, err == nil}) })
	}
	waiting := p.callers
	p.callers = nil
	for _, c := range waiting {
		if len(c.reply.ch) > 0 {
			c.done((<-c.reply.ch).err)
		} else {
			p.callers = append(p.callers, c)
		}
	}
	return err
}
