package deterministic

import (
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	shipped "sluice/runtime/member"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/longtest"
)

var (
	autoSeeds = flag.Uint64("auto-seeds", longtest.PickForIntegration[uint64](10, 600), "number of seeds for founding and joining")
	violation = flag.String("violation", "", "report only the violations that match this pattern")
)

// autoEvents must all occur in a long run.
var autoEvents = []string{
	"founds", "founds again", "joins", "takes an operator's ID", "is removed as emptied", "is added again",
	"is added as new", "is promoted", "is the fifth voter", "is changed by request", "is emptied",
	"gets an old disk", "crashes in its boot", "stops as removed", "restarts for lack of data", "dials another cluster",
	"is emptied unpublished", "has wrong flags", "has an operator's learner replaced", "has lost its majority",
	"recovers unaided",
}

// autoSimulation is a run in which all members have --initial-cluster-state=auto. The embedded simulation has the
// settings, the scheduler and the links. Each founding copies it, so that each cluster has all the general checks.
type autoSimulation struct {
	*simulation
	tally map[string]int // by event

	hosts    []*host
	size     int // the first size hosts are in use
	clusters []*cluster

	sparesMajority bool // or most runs would end in a new founding, and few in a replacement
	// Probabilities of losing the disk.
	emptyAfterPlace, emptyAfterVote, emptyAfterChange float64

	current *coroutine
}

func TestMembersFindTheirPlace(t *testing.T) {
	r, tally, failures := newRunner(t), map[string]int{}, 0
	wanted := regexp.MustCompile(*violation)
	for seed := *firstSeed; seed < *firstSeed+*autoSeeds && failures < *failuresMax; seed++ {
		if _, err := r.runAuto(seed, tally); err != nil && wanted.MatchString(err.Error()) {
			failures++
			t.Errorf("seed %d: %v\nreplay: go test ./tests/deterministic -run FindTheirPlace -seed %d "+
				"-auto-seeds 1 -print-trace", seed, err, seed)
		}
	}
	t.Logf("%#v %+v", tally, r.counts)
	for _, event := range autoEvents {
		if failures == 0 && *autoSeeds >= 200 && tally[event] == 0 {
			t.Errorf("the event %q never happened", event)
		}
	}
}

func TestSeedReplaysTheSameFounding(t *testing.T) {
	r := newRunner(t)
	for seed := *firstSeed; seed < *firstSeed+max(*autoSeeds/20, 1); seed++ {
		first, _ := r.runAuto(seed, map[string]int{}) // the other test reports violations
		if second, _ := r.runAuto(seed, map[string]int{}); first != second {
			t.Errorf("seed %d: trace hashes %x and %x", seed, first, second)
		}
	}
}

func (r *runner) runAuto(seed uint64, tally map[string]int) (traceHash uint64, err error) {
	return r.runWith(seed, func(s *simulation) error {
		if err := (&autoSimulation{simulation: s, tally: tally}).run(); !errors.Is(err, errTrusted) {
			return err
		}
		return nil
	})
}

func (s *autoSimulation) run() (err error) {
	defer func() {
		for _, h := range s.hosts {
			h.volume.stop()
			h.endCoroutines()
		}
	}()
	defer s.finish(&err)
	s.drawHosts()
	for _, h := range s.used() {
		h.misconfigure(0.04)
		s.after(s.upTo(pick(s.rng, 0, 2*election)), h.start)
	}
	if s.sparesMajority || s.chance(0.5) {
		s.healAt += 6 * election
		s.runFor(6 * election) // a founding takes about as long
	}
	all := s.faults()
	mix := []hostFault{all[0]}
	for range 2 + s.rng.IntN(6) {
		mix = append(mix, pick(s.rng, all...))
	}
	s.repeatOnHosts(pick(s.rng, 3*election, 6*election, 12*election), func(h *host) {
		f := pick(s.rng, mix...)
		s.trace(h.name, "fault: "+f.name)
		f.inject(h)
	})
	s.repeatOnHosts(3*election, ifRunning((*process).serveClient))
	for range pick(s.rng, 0, 0, 1, 2) {
		s.after(s.upTo(s.healAt-s.now), s.grow)
	}
	s.runFor(s.healAt - s.now)
	s.awaitVoters()
	return nil
}

func (s *autoSimulation) drawHosts() {
	s.draw()
	s.healAt, s.size = pick(s.rng, 6*election, 12*election, 24*election), pick(s.rng, 1, 1, 2, 3, 3, 3, 3, 4, 5)
	s.hazards.loss, s.hazards.delay = s.hazards.loss/4, s.hazards.delay/4 // or few rounds are unanimous
	s.base.LearnersMax, s.base.AdvertiseClientURLs = pick(s.rng, 1, 1, 3), []string{"http://127.0.0.1:0"}
	s.base.StrictReconfig, s.origins, s.sparesMajority = true, []origin{strictSluice}, s.chance(0.5)
	for _, p := range []*float64{&s.emptyAfterPlace, &s.emptyAfterVote, &s.emptyAfterChange} {
		*p = pick(s.rng, 0, 0, 0, 0.1, 0.3)
	}
	s.members, s.founders = nil, nil
	for i := range membersMax {
		h := &host{world: s, name: fmt.Sprint("m", i+1), flags: flags{last: s.size}}
		h.volume = h.newVolume()
		s.hosts, s.members = append(s.hosts, h), append(s.members, h.volume.member) // cut needs their names
	}
}

func (s *autoSimulation) used() []*host { return s.hosts[:s.size] }

func (s *autoSimulation) hostAt(url string) *host { return s.hosts[url[len(url)-1]-'1'] }

func (s *autoSimulation) count(name, event string, values ...uint64) {
	s.trace(name, event, values...)
	s.tally[event]++
}

func (s *autoSimulation) repeatOnHosts(intervalMax time.Duration, act func(*host)) {
	s.beforeHealing(intervalMax, func() {
		act(pick(s.rng, s.used()...))
		s.repeatOnHosts(intervalMax, act)
	})
}

// beforeHealing calls act after a random delay, unless the faults have ended by then.
func (s *autoSimulation) beforeHealing(delayMax time.Duration, act func()) {
	if delay := s.upTo(delayMax); s.now+delay < s.healAt {
		s.after(delay, act)
	}
}

// hostFault is like a disruption, but also strikes a machine that is down or has no data.
type hostFault struct {
	name   string
	inject func(*host)
}

func ifRunning(act func(*process)) func(*host) {
	return func(h *host) {
		if p := h.volume.proc; p != nil {
			act(p)
		}
	}
}

func (s *autoSimulation) faults() []hostFault {
	several := func(count func() int, act func(*host)) func(*host) {
		return func(*host) {
			spread := pick(s.rng, 0, election)
			for _, i := range s.rng.Perm(s.size)[:count()] {
				s.beforeHealing(spread, func() { act(s.hosts[i]) })
			}
		}
	}
	all := func() int { return s.size }
	minority, majority := func() int { return (s.size - 1) / 2 }, func() int { return s.size/2 + 1 }
	return []hostFault{
		{"one disk is emptied", (*host).loseDisk},
		{"a minority is emptied", several(minority, (*host).loseDisk)},
		{"a majority is emptied", several(majority, (*host).loseDisk)},
		{"all are emptied", several(all, (*host).loseDisk)},
		{"all are emptied, and one returns at the end", func(h *host) {
			several(all, (*host).loseDisk)(h)
			s.after(s.healAt-s.now, h.remount)
		}},
		{"one disk returns", (*host).remount},
		{"all disks return", several(all, (*host).remount)},
		{"crashes", (*host).crash},
		{"all crash", several(all, (*host).crash)},
		{"crashes in a write", func(h *host) { h.volume.disk.fuse = 1 + s.rng.IntN(16) }},
		{"is switched off", func(h *host) { h.switchOff(s.outageEnd()) }},
		{"is off while the others are emptied", func(h *host) {
			h.switchOff(s.healAt)
			for _, other := range s.used() {
				if other != h {
					other.loseDisk()
				}
			}
		}},
		{"is isolated", func(h *host) { s.cut(func(from, to *member) bool { return from.host == h || to.host == h }) }},
		{"network splits", func(*host) { newProcess(s.members[0]).split() }},
		{"links fail one way", func(*host) { newProcess(s.members[0]).cutRandomLinks() }},
		{"log disk stalls", ifRunning(func(p *process) { p.stall(shipped.TaskPersist, shipped.TaskReread) })},
		{"apply stalls", ifRunning(func(p *process) { p.stall(shipped.TaskApply, shipped.TaskSeal) })},
		{"process pauses", ifRunning((*process).pause)},
		{"transfers leadership", ifRunning((*process).transfer)},
		{"gets a membership change", ifRunning(s.requestChange)},
		{"all get membership changes", several(all, ifRunning(s.requestChange))},
	}
}

// grow starts more machines with a longer list. The others get that list at once, at their next start, or not at all.
func (s *autoSimulation) grow() { s.growTo(min(s.size+1+s.size%2, membersMax)) }

func (s *autoSimulation) growTo(size int) {
	before, updates, restarts := s.size, s.chance(0.7), s.chance(0.3)
	s.size = size
	s.trace("--", "grows to", uint64(size))
	for i, h := range s.used() {
		switch {
		case i >= before:
			h.flags.last = size
			h.misconfigure(0.1)
			s.after(s.upTo(2*election), h.start)
		case updates:
			h.flags.last = size
			if restarts {
				s.beforeHealing(4*election, h.crash)
			}
		}
	}
}

// requestChange plays an operator who has no regard for the automatic changes.
func (s *autoSimulation) requestChange(p *process) {
	c, current := s.clusterOf(p.member), p.sim.history.membership()
	free := slices.IndexFunc(s.hosts, func(h *host) bool { return !c.lists(current.all(), h) })
	switch {
	case len(current.learners) > 0 && s.chance(0.5):
		p.proposeChange(members.Promote(pick(s.rng, current.learners...)))
	case free >= 0 && s.chance(0.6):
		h := s.hosts[free]
		added := members.Member{ID: s.rng.Uint64(), PeerURLs: peerURLs(h.name), IsLearner: s.chance(0.7)}
		c.expect(added.ID, h)
		c.requested[added.ID] = added
		p.proposeChange(members.Add(added))
		if free >= s.size {
			s.growTo(free + 1)
		}
	default:
		p.removeMember()
	}
}
