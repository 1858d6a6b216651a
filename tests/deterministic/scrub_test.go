package deterministic

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit/longtest"
)

var scrubSeeds = flag.Uint64("scrub-seeds", longtest.PickOfThree[uint64](1, 10, 30), "number of seeds for scrubbing")

// scrubSimulation runs the members' scrubbers under faults, while their data is damaged and repaired.
type scrubSimulation struct {
	*simulation
	tally *scrubCounts

	// Drawn from the seed.
	sliceBytes int64
	resizing   bool // the membership changes

	conditions map[*member]*condition
	scrubbers  map[*process]*scrubber
	accomplice *damage // the damage that a minority shares
}

type scrubCounts struct{ rounds, fences, lifts int }

// condition is the state of a machine's data.
type condition struct {
	damage       *damage // nil if sound
	damagedAt    time.Duration
	suspect      *process // the last one that ran with damage
	fenced       bool
	fencedAt     time.Duration
	otherVersion bool
}

// damage affects the slice that holds one revision.
type damage struct {
	revision int64
	flipped  uint32
	fault    bool
}

func TestScrubbingFencesOnlyDamagedMinorities(t *testing.T) {
	r, tally := newRunner(t), scrubCounts{}
	for seed := *firstSeed; seed < *firstSeed+*scrubSeeds; seed++ {
		_, err := r.runWith(seed, func(s *simulation) error { return (&scrubSimulation{simulation: s, tally: &tally}).run() })
		if err != nil {
			t.Fatalf("seed %d: %v\nreplay: go test ./tests/deterministic -run ScrubbingFences -seed %d "+
				"-scrub-seeds 1 -print-trace", seed, err, seed)
		}
	}
	t.Logf("%+v %+v", tally, r.counts)
	if *scrubSeeds >= 30 && min(tally.rounds, tally.fences, tally.lifts) == 0 {
		t.Error("some kind of event never happened")
	}
}

func scrubMutants() []mutant {
	const core, judge = "runtime/workers/scrub/core.go", "runtime/workers/scrub/judge.go"
	return []mutant{{
		name: "any two voters are a majority",
		file: judge, old: "max(majority, witnessesMin)", new: "witnessesMin",
		want: "which is sound|unfenced voters|no progress in scrubbing",
	}, {
		name: "fenced voters count",
		file: judge, old: "case s.unfenced >= max", new: "case s.agreeing >= max",
		want: "unfenced voters",
	}, {
		name: "any pass lifts a fence",
		file: core, old: "case j.confirms(own):", new: "case j.confirms(own) || own.Fenced:",
		want: "still damaged",
	}}
}

func TestSearchFindsRemovedSafeguardsOfScrubbing(t *testing.T) {
	for _, m := range scrubMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.expectFound(t, "TestScrubbingFences", fmt.Sprint("-scrub-seeds=", max(*scrubSeeds, 200)))
		})
	}
}

func (s *scrubSimulation) run() (err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(pick(s.rng, 0, 3, 5))
	s.healAt, s.base.ScrubInterval = 50*election, pick(s.rng, heartbeat, election, 3*election)
	s.sliceBytes, s.resizing = int64(pick(s.rng, 4, 8, 1000)*(100+s.valueBytesMax/2)), s.chance(0.25)
	s.hazards.loss, s.hazards.delay = s.hazards.loss/2, s.hazards.delay/2 // or few passes complete
	s.conditions, s.scrubbers = map[*member]*condition{}, map[*process]*scrubber{}
	for _, m := range s.members {
		m.start()
	}
	s.tick()
	faults := s.faults()
	s.repeat(pick(s.rng, 4*election, 12*election), func(p *process) {
		d := pick(s.rng, faults...)
		s.trace(p.name, d.name)
		d.inject(p)
	})
	s.repeat(pick(s.rng, 4*election, 10*election), s.changeCondition)
	s.repeat(3*election, (*process).serveClient)
	s.runFor(s.healAt)
	s.heal()
	s.checkProgress()
	return nil
}

func (s *scrubSimulation) faults() []disruption {
	list := slices.DeleteFunc(drawDisruptions(s.rng), func(d disruption) bool {
		return !s.resizing && strings.Contains(d.name, "member")
	})
	return append(list, disruption{"is isolated", (*process).isolate})
}

func (s *scrubSimulation) condition(m *member) *condition {
	if s.conditions[m] == nil {
		s.conditions[m] = &condition{}
	}
	return s.conditions[m]
}

// changeCondition damages, repairs or upgrades a member.
func (s *scrubSimulation) changeCondition(p *process) {
	switch c := s.condition(p.member); {
	case s.chance(0.05):
		s.trace(p.name, "changes its apply version")
		c.otherVersion = !c.otherVersion
		p.crash()
	case c.damage == nil:
		s.inflict(p)
	case s.chance(0.5):
		s.trace(p.name, "is repaired")
		c.damage = nil
		p.crash()
	case s.chance(0.5):
		s.trace(p.name, "loses its damage, as by a compaction")
		c.damage = nil
	}
}

// inflict damages a member. The same damage can strike several members, but no majority.
func (s *scrubSimulation) inflict(p *process) {
	d := &damage{
		revision: s.rng.Int64N(s.history[p.applied].revision + 1), flipped: s.rng.Uint32() | 1, fault: s.chance(0.2),
	}
	if s.accomplice == nil {
		s.accomplice = &damage{flipped: s.rng.Uint32() | 1}
	}
	if !s.resizing && slices.Index(s.founders, p.id) < (len(s.founders)-1)/2 && s.chance(0.7) {
		d = s.accomplice
	}
	s.trace(p.name, "is damaged at revision", uint64(d.revision))
	c := s.condition(p.member)
	c.damage, c.damagedAt = d, s.now
}

// checkFence checks a change of a member's fence.
func (s *scrubSimulation) checkFence(p *process, fenced bool) {
	c := s.condition(p.member)
	if c.fenced == fenced {
		return
	}
	c.fenced = fenced
	if !fenced {
		s.trace(p.name, "lifts its fence")
		s.tally.lifts++
		if c.damage != nil && c.damagedAt <= c.fencedAt {
			s.fail("%s lifted its fence, but is still damaged", p.name)
		}
		return
	}
	s.trace(p.name, "is fenced")
	s.tally.fences++
	c.fencedAt = s.now
	if c.suspect != p {
		s.fail("%s, which is sound, was fenced", p.name)
	}
	if n := len(s.founders) - len(s.fenced(s.founders)); !s.resizing && n <= len(s.founders)/2 {
		s.fail("only %d unfenced voters of %d remain", n, len(s.founders))
	}
}

func (s *scrubSimulation) fenced(ids []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return !s.condition(s.member(id)).fenced })
}

// checkProgress requires that all fences are lifted after a repair, and that a damaged minority is then fenced.
func (s *scrubSimulation) checkProgress() {
	for _, m := range s.members {
		c := s.condition(m)
		c.damage, c.otherVersion = nil, false
	}
	s.runFor(changeWaitMax + 4*election) // verdicts and membership changes in flight
	current := s.history.membership()
	if s.err != nil || len(current.voters) < 3 || len(s.fenced(current.voters)) > len(current.voters)/2 {
		return // a resized cluster can be left with too few unfenced voters
	}
	s.awaitFences(current.all(), nil)
	victims := slices.Clone(current.voters)
	s.rng.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
	victims = slices.Concat(victims[:(len(victims)-1)/2], current.learners)
	for _, id := range victims {
		if p := s.member(id).proc; p != nil && s.err == nil {
			s.inflict(p)
		}
	}
	s.awaitFences(current.all(), victims)
}

func (s *scrubSimulation) awaitFences(ids, want []uint64) {
	slices.Sort(ids)
	slices.Sort(want)
	for deadline := s.now + recoveryMax; s.err == nil && !slices.Equal(s.fenced(ids), want); s.runFor(election) {
		if s.now > deadline {
			s.fail("no progress in scrubbing: %x are fenced, want %x", s.fenced(ids), want)
		}
	}
}
