package simulation

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sluice/tests/simulation/cluster"
	"sluice/tests/testkit/simtcp"
)

// fault is one kind of trouble. begin starts it on a member, and says what it has done.
type fault struct {
	name  string
	begin func(s *sim, d dice, n *node) (description string, end func())
}

func (f fault) String() string { return f.name }

func faults() []fault {
	return []fault{
		{"kill", kill},
		{"power loss", func(s *sim, d dice, n *node) (string, func()) { return n.Name + " loses power", s.cutPower(d, n) }},
		{"power loss of all", blackout},
		{"pause", pause},
		{"stalled stage", stallStage},
		{"slow disk", func(s *sim, d dice, n *node) (string, func()) {
			by := scale(d, 20*time.Millisecond, 2*time.Second)
			return fmt.Sprintf("the syncs of %s take %v longer", n, round(by)), join(n.Disk.Slow(by), s.slow(n))
		}},
		{"stalled disk", func(s *sim, _ dice, n *node) (string, func()) {
			return "the disk of " + n.Name + " stalls", join(n.Disk.Stall(), s.slow(n))
		}},
		{"full volume", func(s *sim, _ dice, n *node) (string, func()) {
			counted := s.during(func(by int) { s.health.fullVolumes += by })
			return "the volume of " + n.Name + " is full", join(n.Disk.Fill(), s.slow(n), counted)
		}},
		linkFault("cut", func(dice) simtcp.Fault { return simtcp.Fault{Cut: true} }),
		linkFault("hold", func(dice) simtcp.Fault { return simtcp.Fault{Hold: true} }),
		linkFault("delay", func(d dice) simtcp.Fault {
			return simtcp.Fault{Delay: round(scale(d, 20*time.Millisecond, 2*time.Second))}
		}),
		linkFault("throttle", func(d dice) simtcp.Fault { return simtcp.Fault{BytesPerSecond: scale(d, 10<<10, 1<<20)} }),
		{"reset", reset},
		{"client's link", impairClient},
	}
}

func faultsNamed(names ...string) []fault {
	return slices.DeleteFunc(faults(), func(f fault) bool { return !slices.Contains(names, f.name) })
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

// join returns a function that calls all of these.
func join(ends ...func()) func() {
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

func (s *sim) startFaults(faulty context.Context, loops *sync.WaitGroup) {
	for i := range min(s.faultLoops, 100*len(s.faults)) {
		d := s.dice("faults %d", i)
		loops.Go(func() {
			for sleep(faulty, upTo(d, s.gapMax)) {
				s.inject(faulty, d, pick(d, s.faults...), s.victim(d))
			}
		})
	}
}

func (s *sim) inject(faulty context.Context, d dice, f fault, n *node) {
	lasts := upTo(d, s.troubleMax)
	began := time.Now()
	description, end := f.begin(s, d, n)
	s.note("%s, from %s for %v", description, s.at(began), round(lasts))
	sleep(faulty, lasts)
	end()
}

// victim draws a member, and prefers the leader.
func (s *sim) victim(d dice) *node {
	n, wantsLeader := pick(d, s.all()...), d.chance(0.4)
	s.mu.Lock()
	defer s.mu.Unlock()
	if wantsLeader && s.health.leader != nil {
		return s.health.leader
	}
	return n
}

// mayCrash may kill a process at one of the first steps of its start, or of what follows it. Each step ends in a sync.
// A member without data has the most steps to take.
func (s *sim) mayCrash(faulty context.Context, n *node, p *cluster.Process, empty bool) {
	if !s.crashLoops || !empty && n.dice.chance(0.7) {
		return
	}
	d := newDice(n.dice.Uint64(), "crash")
	reached := func(step <-chan struct{}) bool {
		select {
		case <-step:
		case <-faulty.Done():
		}
		return faulty.Err() == nil
	}
	go func() {
		if (d.chance(0.4) || reached(p.Started())) && reached(p.AtSync(scale(d, 1, 6))) {
			s.inject(faulty, d, fault{begin: kill}, n)
		}
	}()
}

func kill(s *sim, _ dice, n *node) (string, func()) {
	return n.Name + " is killed", s.takeDown(n, (*cluster.Process).Kill)
}

func (s *sim) cutPower(d dice, n *node) (end func()) {
	return join(s.disturb(), s.takeDown(n, func(p *cluster.Process) { p.LosePower(d.Rand) }))
}

// blackout cuts the power of all members at once. They come back one by one.
func blackout(s *sim, d dice, _ *node) (string, func()) {
	nodes := s.all()
	ends := make([]func(), len(nodes))
	var dying sync.WaitGroup
	for i, n := range subset(d, nodes, len(nodes)) {
		own := newDice(d.Uint64(), n.Name)
		dying.Go(func() { ends[i] = s.cutPower(own, n) })
	}
	dying.Wait()
	spread := scale(d, 10*time.Millisecond, 10*time.Second)
	return "all members lose power", func() {
		for _, end := range ends {
			end()
			time.Sleep(upTo(d, spread))
		}
	}
}

// onProcess applies a fault to the node's process, if it runs.
func (s *sim) onProcess(n *node, begin func(*cluster.Process) (end func())) (end func()) {
	var p *cluster.Process
	s.locked(func() { p = n.process })
	if p == nil {
		return func() {}
	}
	return join(begin(p), s.trouble(n), s.disturb())
}

func pause(s *sim, _ dice, n *node) (string, func()) {
	return n.Name + " is paused", s.onProcess(n, (*cluster.Process).Pause)
}

func stallStage(s *sim, d dice, n *node) (string, func()) {
	stage := pick(d, cluster.Stages()...)
	return fmt.Sprintf("the %s stage of %s stalls", stage, n),
		s.onProcess(n, func(p *cluster.Process) func() { return p.Stall(stage) })
}

// impair applies a fault to one or both directions between a host and others, and describes the direction.
func (s *sim) impair(d dice, f simtcp.Fault, host netip.Addr, others []*node) (direction string, heal func()) {
	direction = pick(d, "to", "from", "to and from")
	var heals []func()
	for _, other := range others {
		if direction != "from" {
			heals = append(heals, s.cluster.Net.Impair(host, other.Addr, f))
		}
		if direction != "to" {
			heals = append(heals, s.cluster.Net.Impair(other.Addr, host, f))
		}
	}
	return direction, join(append(heals, s.disturb())...)
}

// linkFault impairs the links between a member and one or all of its peers.
func linkFault(name string, draw func(dice) simtcp.Fault) fault {
	return fault{name, func(s *sim, d dice, n *node) (string, func()) {
		others := slices.DeleteFunc(s.all(), func(x *node) bool { return x == n })
		unexempt := func() {}
		if d.chance(0.3) && len(others) > 1 {
			others = subset(d, others, 1)
			unexempt = s.exempt(others[0])
		}
		f := draw(d)
		direction, heal := s.impair(d, f, n.Addr, others)
		return fmt.Sprintf("%s has a %s %s %v", n, describe(f), direction, others), join(heal, s.slow(n), unexempt)
	}}
}

// breakLink cuts the link between the leader and one member.
func breakLink(s *sim, d dice, n *node) (string, func()) {
	s.locked(func() { n = cmp.Or(s.health.leader, n) })
	other := pick(d, slices.DeleteFunc(s.all(), func(x *node) bool { return x == n })...)
	direction, heal := s.impair(d, simtcp.Fault{Cut: true}, n.Addr, []*node{other})
	return fmt.Sprintf("%s has a cut %s %s", n, direction, other), join(heal, s.slow(n), s.exempt(other))
}

// narrowUplink limits what the leader can send to each of its peers.
func narrowUplink(s *sim, d dice, n *node) (string, func()) {
	s.locked(func() { n = cmp.Or(s.health.leader, n) })
	f, ends := simtcp.Fault{BytesPerSecond: scale(d, 10<<10, 200<<10)}, []func(){s.slow(n)}
	for _, other := range s.all() {
		if other != n {
			ends = append(ends, s.cluster.Net.Impair(n.Addr, other.Addr, f))
		}
	}
	return fmt.Sprintf("%s has a %s to its peers", n, describe(f)), join(ends...)
}

func describe(f simtcp.Fault) string {
	switch {
	case f.Cut:
		return "cut"
	case f.Hold:
		return "hold"
	case f.Delay > 0:
		return fmt.Sprint("delay of ", f.Delay)
	}
	return fmt.Sprintf("limit of %d KiB/s", f.BytesPerSecond>>10)
}

// reset breaks all connections of a member once, or those to its peers again and again on a narrow link.
func reset(s *sim, d dice, n *node) (string, func()) {
	if d.chance(0.4) {
		return resetRepeatedly(s, d, n)
	}
	join(s.trouble(n), s.disturb())()
	var hosts []*cluster.Host
	s.locked(func() { hosts = slices.Clone(s.clientHosts) })
	for _, h := range hosts {
		s.cluster.Net.Reset(n.Addr, h.Addr)
	}
	s.resetPeers(n)
	return "the connections of " + n.Name + " are reset", func() {}
}

func (s *sim) resetPeers(n *node) {
	for _, other := range s.all() {
		s.cluster.Net.Reset(n.Addr, other.Addr)
	}
}

func resetRepeatedly(s *sim, d dice, n *node) (string, func()) {
	f := simtcp.Fault{BytesPerSecond: scale(d, 100<<10, 1<<20)}
	every := round(scale(d, 300*time.Millisecond, 3*time.Second))
	others := slices.DeleteFunc(s.all(), func(x *node) bool { return x == n })
	direction, heal := s.impair(d, f, n.Addr, others)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for sleep(ctx, every) {
			s.resetPeers(n)
		}
	}()
	return fmt.Sprintf("%s has a %s %s its peers, and a reset every %v", n, describe(f), direction, every),
		join(cancel, heal, s.slow(n))
}

// impairClient impairs the links between a client or the proxy, and one or all members.
func impairClient(s *sim, d dice, n *node) (string, func()) {
	var host *cluster.Host
	s.locked(func() { host = pick(d, s.clientHosts...) })
	f := pick(d, simtcp.Fault{Cut: true}, simtcp.Fault{Hold: true}, simtcp.Fault{Delay: upTo(d, 2*time.Second)},
		simtcp.Fault{BytesPerSecond: scale(d, 1<<10, 100<<10)})
	members := pick(d, []*node{n}, s.all())
	direction, heal := s.impair(d, f, host.Addr, members)
	return fmt.Sprintf("the client at %v has a %s %s %v", host.Addr, describe(f), direction, members), heal
}
