package member

import (
	"errors"
	"time"

	"sluice/internal/version"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/scrub"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// ScrubWorld is the simulated environment of a SteppedScrubber. Its methods must not call the scrubber.
type ScrubWorld interface {
	Now() time.Time
	// Announced returns whether the member id has announced itself, and whether its apply version is this member's.
	Announced(id uint64) (known, sameVersion bool)
	Send(to uint64, message []byte)
	Propose(r *wire.Request)
	// Later runs task after a delay, unless the process ends first.
	Later(task func())
	// Damage returns how the slice with the revisions [from, to) is damaged: the bits that are flipped in its hash,
	// and whether reading it faults.
	Damage(from, to int64) (flipped uint32, fault bool)
	Fenced() bool
	SetFenced(fenced bool)
}

// SteppedScrubber is the scrubber of a Stepped member. It reads the member's real store.
type SteppedScrubber struct {
	node  *scrub.Node
	world ScrubWorld
}

// Scrub adds a scrubber with slices of sliceBytes to the member. seed must differ between calls.
func (s *Stepped) Scrub(world ScrubWorld, seed uint64, sliceBytes int64) *SteppedScrubber {
	scrubber := &SteppedScrubber{world: world}
	ports := simulatedScrubPorts{Stage: s.m.apply, ScrubWorld: world, scrubber: scrubber}
	cfg := s.m.scrubConfig()
	cfg.Store, cfg.Fence, cfg.Board, cfg.Connected = ports, ports, ports, func(uint64) bool { return false }
	cfg.SliceBytes, cfg.ViewTimeout = sliceBytes, cfg.Election
	scrubber.node = scrub.NewNode(s.m.env.ID, seed, world.Now(), s.m.log, cfg, ports)
	s.scrubber = scrubber
	return scrubber
}

// Tick advances the scrubber's time.
func (s *SteppedScrubber) Tick() { s.node.Tick(s.world.Now()) }

// Receive delivers a message from another member's scrubber.
func (s *SteppedScrubber) Receive(message []byte) error {
	return s.node.Receive(s.world.Now(), message)
}

// offerView implements apply.Config.Marked.
func (s *Stepped) offerView(token uint64, acquire func() *apply.View) {
	if s.scrubber != nil {
		s.scrubber.node.Marked(token, acquire)
	}
}

// simulatedScrubPorts implements the interfaces of package scrub with a ScrubWorld.
type simulatedScrubPorts struct {
	*apply.Stage
	ScrubWorld
	scrubber *SteppedScrubber
}

func (p simulatedScrubPorts) Raise(fence.Reason, string)    { p.SetFenced(true) }
func (p simulatedScrubPorts) Lift(string) error             { p.SetFenced(false); return nil }
func (p simulatedScrubPorts) Update(func(*announce.Status)) {}

func (p simulatedScrubPorts) Peer(id uint64) (status announce.Status, known bool) {
	known, same := p.Announced(id)
	if same {
		status.ApplyVersion = version.Apply
	}
	return status, known
}

func (p simulatedScrubPorts) Propose(token uint64) {
	p.ScrubWorld.Propose(&wire.Request{Other: apply.Mark(token)})
}

func (p simulatedScrubPorts) Queue(job scrub.Job) {
	result := job.Run(func() error { return nil })
	p.Later(func() { p.scrubber.node.Checked(p.Now(), result) })
}

func (p simulatedScrubPorts) CheckSlice(
	v *apply.View, from mvcc.Position, bytesMax int64, proceed func() error,
) (apply.Digest, error) {
	d, err := p.Stage.CheckSlice(v, from, bytesMax, proceed)
	if err != nil {
		return d, err
	}
	to := d.Next.Revision
	switch {
	case d.Next != mvcc.Position{}:
	case from == mvcc.Position{}:
		to = d.Revision + 1
	default:
		to = from.Last + 1
	}
	flipped, fault := p.Damage(from.Revision, to)
	if fault {
		return d, &backend.DamageError{Err: errors.New("simulated read fault")}
	}
	d.Hash ^= flipped
	return d, nil
}
