package propose

import (
	"cmp"
	"context"
	"runtime"
	"sync"

	"sluice/mailbox"
	"sluice/tracing"
)

// Run is the stage. It ends with mailbox.ErrClosed, the orderly end, after Close. If proposals are still in flight
// then, a goroutine keeps delivering their results until none is left, Abandon is called or ctx ends.
func (s *Stage) Run(ctx context.Context) error {
	if s.claimed.Swap(true) { // by Abandon
		return cmp.Or(context.Cause(ctx), mailbox.ErrClosed)
	}
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	running, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	forwarding.Go(func() { cancel(s.forwarder.run(running)) })

	orderly := false
	defer func() { // also after a panic, so that no caller waits forever
		if orderly && s.expectsResults() {
			go s.deliverRemaining(ctx)
		} else {
			s.failAll()
		}
	}()
	if err := s.loop(running); err != nil {
		return cmp.Or(context.Cause(running), err)
	}
	s.failUnproposed()
	orderly = true
	return mailbox.ErrClosed
}

// loop returns nil after Close, once replicate has every request that can still be proposed.
func (s *Stage) loop(ctx context.Context) error {
	for {
		select {
		case <-s.lanes[System].Receiver().Ready():
		case <-s.lanes[Client].Receiver().Ready():
		case <-s.callers.Receiver().Ready():
		case <-s.results.Receiver().Ready():
		case <-s.events.Receiver().Ready():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if done, err := s.turn(ctx); done || err != nil {
			return err
		}
	}
}

// turn checks every input, whichever caused the wake-up: a lane that was paused when its request arrived must be read
// once a leader, the backlog or the forwarder allows it. done reports that the orderly stop has nothing left to send.
func (s *Stage) turn(ctx context.Context) (done bool, err error) {
	for {
		if err := s.receive(); err != nil || !s.forwarder.ready() {
			s.meterGates()
			return false, err
		}
		s.core.ending = s.levels.closing.Load() // before the lanes are read: if it is set, they are closed
		more, err := s.gather()
		if err != nil {
			return false, err
		}
		s.inTurn.set(&s.core)
		s.meterGates()
		if !s.next.empty() {
			s.forwarder.send(ctx, s.next)
			s.next = output{}
			more = more || s.core.ending
		}
		if !more {
			return s.core.ending, nil
		}
	}
}

// gather is fill, after yielding to the callers that are about to send if that has been paying off.
func (s *Stage) gather() (more bool, err error) {
	if !s.arrivals || !s.gathering.due() {
		return s.fill()
	}
	began := s.cfg.Clock()
	runtime.Gosched()
	took := s.cfg.Clock() - began
	// The yield may have been long. Requests that arrived during it must not be stamped with an outdated leader.
	if err := s.receive(); err != nil {
		return false, err
	}
	more, err = s.fill()
	s.gathering.gave(s.gathered, took)
	// receive may have consumed the wake-up from Close.
	return more || s.levels.closing.Load() != s.core.ending, err
}

// fill adds to the next output a conf change and one batch per lane. more reports that another call may
// find work without any new input.
func (s *Stage) fill() (more bool, err error) {
	now := s.cfg.Clock()
	system, systemRead := s.take(System, now)
	client, clientRead := s.take(Client, now)
	s.gathered = int(system.Depth + client.Depth)
	if s.gathered > 0 {
		// A request is registered before it enters its lane, so this finds the registration of every request taken.
		if err := s.receiveMessages(); err != nil {
			return false, err
		}
	}
	s.arrivals = false
	s.cutAt = s.cfg.Clock()
	if probe := &s.core.window.probe; probe.id != 0 && !s.registry.isHanded(probe.id) {
		probe.id = 0 // it has failed, or its caller has left
	}
	if conf := s.core.nextConf(now, s.hand); conf != nil {
		s.confID.Store(s.core.confID)
		s.next.conf = proposal{entries: conf, stamp: system}
		s.next.conf.stamp.Bytes = int64(len(conf[0].GetData()))
	}
	before := s.core.waiting(System) + s.core.waiting(Client)
	s.next.system = s.cut(System, system)
	if s.resumeBelow == 0 || s.registry.inflight < s.resumeBelow || client.Depth > 0 || s.core.ending {
		s.next.client = s.cut(Client, client)
		s.resumeBelow = s.core.held
	}
	left := s.core.waiting(System) + s.core.waiting(Client)
	moved := left < before || system.Depth+client.Depth > 0
	return moved && (left > 0 || !systemRead || !clientRead || s.core.ending), nil
}

// take moves a lane's requests into the core. read is false if the lane is paused or the core has no room.
func (s *Stage) take(lane Lane, now int64) (stamp tracing.Stamp, read bool) {
	if !s.core.open(lane) || !s.core.roomy(lane, s.lanes[lane].Limits) {
		return tracing.Stamp{In: now}, false
	}
	s.taken, _ = s.lanes[lane].Receiver().TryReceive(s.taken[:0]) // levels.closing reports a closed lane
	s.core.add(lane, s.taken, now)
	clear(s.taken)
	return tracing.Stamp{In: now, Depth: int32(len(s.taken))}, true
}

// cut returns the next batch of a lane.
func (s *Stage) cut(lane Lane, stamp tracing.Stamp) proposal {
	s.core.aloft = s.registry.inflight
	p := proposal{stamp: stamp}
	p.entries, p.stamp.Bytes, p.term = s.core.next(lane, s.hand)
	return p
}

// hand records that r is given to raft. It returns false if r's caller has stopped waiting.
func (s *Stage) hand(r request) bool {
	if r.waits {
		if !s.registry.hand(r, s.core.standing, s.cutAt) {
			return false
		}
		if !r.conf() { // its latency includes the leader's check
			s.core.window.handed(r.id, int64(r.bytes()), s.registry.inflight, s.cutAt)
		}
		return true
	}
	if r.trip != nil && s.cfg.Finisher != nil {
		s.submitted.add(r, s.cutAt)
	}
	return true
}
