package leadership

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

// surveyOf returns a survey by member 1. Each member is that far from a common switch, and all have room to lead.
func surveyOf(distances ...time.Duration) survey {
	s := survey{leader: 1, reports: map[uint64]report{}, load: resources{Cores: 0.1, BytesPerSecond: 200_000}}
	for i, own := range distances {
		id := uint64(i + 1)
		s.voters = append(s.voters, id)
		if id == s.leader {
			continue
		}
		r := report{Delays: map[uint64]time.Duration{}, Capacity: resources{Cores: 2, BytesPerSecond: 1e8}}
		for j, other := range distances {
			if j != i {
				r.Delays[uint64(j+1)] = own + other
			}
		}
		s.fit, s.reports[id] = append(s.fit, id), r
	}
	return s
}

// with returns s after a change to the reports of some members.
func (s survey) with(change func(*report), ids ...uint64) survey {
	for _, id := range ids {
		r := s.reports[id]
		change(&r)
		s.reports[id] = r
	}
	return s
}

// withEtcd returns s as if some members did not take part in surveys.
func (s survey) withEtcd(ids ...uint64) survey {
	for _, id := range ids {
		delete(s.reports, id)
		for _, r := range s.reports {
			delete(r.Delays, id)
		}
	}
	return s
}

func (s survey) withoutReports(ids ...uint64) survey {
	for _, id := range ids {
		delete(s.reports, id)
	}
	return s
}

func (s survey) withDown(id uint64) survey {
	s = s.withEtcd(id)
	s.down, s.fit = []uint64{id}, slices.DeleteFunc(s.fit, func(fit uint64) bool { return fit == id })
	return s
}

func (s survey) withFit(ids ...uint64) survey {
	s.fit = ids
	return s
}

// play gives a core a hint twice a second and the surveys that it asks for. It returns the first move, with its time,
// and the number of surveys.
func play(c *slowCore, length time.Duration, at func(now time.Duration) survey) (_ move, now time.Duration, n int) {
	for ; now < length; now += hintGapMax / 2 {
		for c.wantsSurvey(now, at(now).quorumDelay(1)) {
			now += measureFor
			n++
			if m, ok := c.step(now, at(now)); ok {
				return m, now, n
			} else if c.previous == nil {
				break
			}
		}
	}
	return move{}, now, n
}

func TestLeaderHandsOverOnlyToAMuchFasterVoterWithRoomForItsLoad(t *testing.T) {
	distant := func() survey { return surveyOf(100*ms, ms, 2*ms) }
	for name, c := range map[string]struct {
		survey survey
		want   uint64
	}{
		"distant leader":                 {distant(), 2},
		"the nearest successor":          {surveyOf(100*ms, 3*ms, 2*ms, ms, 3*ms), 4},
		"the nearest one is unfit":       {distant().withFit(3), 3},
		"none is fit":                    {distant().withFit(), 0},
		"all are near":                   {surveyOf(ms, ms, ms), 0},
		"all are far apart":              {surveyOf(50*ms, 50*ms, 50*ms), 0},
		"a distant follower":             {surveyOf(ms, ms, 100*ms), 0},
		"the saving does not matter":     {surveyOf(8*ms, ms/10, ms/10), 0},
		"only three times as fast":       {surveyOf(50*ms, 10*ms, 10*ms), 0},
		"two of five are near the other": {surveyOf(100*ms, ms, ms, 100*ms, 100*ms), 0},
		"the only fast peer is down":     {distant().withDown(3), 0},
		"one of five is down":            {surveyOf(100*ms, ms, 2*ms, 2*ms, ms).withDown(5), 2},
		"etcd may be near the leader":    {distant().withEtcd(3), 0},
		"one of five runs etcd":          {surveyOf(100*ms, ms, 2*ms, 2*ms, ms).withEtcd(5), 2},
		"all others run etcd":            {distant().withEtcd(2, 3), 0},
		"one direction is slow":          {distant().with(func(r *report) { r.Delays[2] = 90 * ms }, 3), 0},
		"the same CPU limit":             {distant().with(func(r *report) { r.Capacity.Cores = 0.1 }, 2, 3), 0},
		"only one has CPU time to spare": {distant().with(func(r *report) { r.Capacity.Cores = 0.1 }, 2), 3},
		"equally narrow links":           {distant().with(func(r *report) { r.Capacity.BytesPerSecond = 300_000 }, 2, 3), 0},
		"its own clients would lose": {
			distant().with(func(r *report) { r.Delays[1] = 130 * ms }, 2).withFit(2), 0,
		},
	} {
		m, took, _ := play(new(slowCore), time.Hour, func(time.Duration) survey { return c.survey })
		if m.to != c.want || c.want != 0 && took != 2*measureFor {
			t.Errorf("%s: moves to %d after %v, want %d", name, m.to, took, c.want)
		}
	}
}

func TestOneSlowSurveyMovesNothing(t *testing.T) {
	m, _, surveys := play(new(slowCore), time.Hour, func(now time.Duration) survey {
		if now%time.Minute <= measureFor {
			return surveyOf(500*ms, ms, ms)
		}
		return surveyOf(ms, ms, ms)
	})
	if m.to != 0 || surveys == 0 {
		t.Errorf("moves to %d after %d surveys", m.to, surveys)
	}
}

func TestLeaderWithABacklogResigns(t *testing.T) {
	lossy := func(r *report) { r.Delays[1] *= 2 }
	narrow := func(r *report) { r.Capacity.BytesPerSecond = 300_000 }
	for name, c := range map[string]struct {
		survey  survey
		surveys int // until it resigns; 0 for never
	}{
		"congested link":                  {surveyOf(250*ms, ms, ms, ms, ms), 1},
		"the fit voter has most loss":     {surveyOf(250*ms, ms, ms).with(lossy, 2).withFit(2), 1},
		"slow disks, a little away":       {surveyOf(30*ms, ms, ms), 2},
		"most reports are held up":        {surveyOf(250*ms, ms, ms, ms, ms).withoutReports(3, 4, 5), 1},
		"reports are late on sound links": {surveyOf(ms, ms, ms, ms, ms).withoutReports(3, 4, 5), 0},
		"most followers run etcd":         {surveyOf(250*ms, ms, ms, ms, ms).withEtcd(3, 4, 5), 0},
		"slow disks":                      {surveyOf(ms, ms, ms), 0},
		"all links are congested":         {surveyOf(250*ms, 250*ms, 250*ms), 0},
		"all links are as narrow":         {surveyOf(250*ms, ms, ms).with(narrow, 2, 3), 0},
		"the others run etcd":             {surveyOf(250*ms, ms, ms).withEtcd(2, 3), 0},
	} {
		c.survey.backlog = time.Second
		m, _, surveys := play(new(slowCore), time.Hour, func(time.Duration) survey { return c.survey })
		if resigns := m.to != 0 && m.backlog > 0; resigns != (c.surveys > 0) || resigns && surveys != c.surveys {
			t.Errorf("%s: %+v after %d surveys, want a resignation after %d", name, m, surveys, c.surveys)
		}
	}
}

func TestCommitTimerFollowsTheBacklog(t *testing.T) {
	var timer commitTimer
	for i, step := range []struct {
		commit, last uint64
		want         time.Duration
	}{
		{5, 5, 0}, {5, 6, 0}, {6, 7, 100 * ms}, // healthy
		{6, 20, 100 * ms}, {6, 30, 200 * ms}, {7, 40, 300 * ms}, {30, 50, 300 * ms}, // a backlog grows
		{40, 60, 200 * ms}, {60, 61, 100 * ms}, {61, 61, 0}, // and ends
	} {
		if got := timer.observe(time.Time{}.Add(time.Duration(i)*100*ms), step.commit, step.last); got != step.want {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}

func TestSurveysAreRareUntilTheDelayGrows(t *testing.T) {
	for distance, surveysMax := range map[time.Duration]int{ms: 0, 20 * ms: 38} {
		m, at, surveys := play(new(slowCore), 2*time.Hour, func(now time.Duration) survey {
			if now < time.Hour {
				return surveyOf(distance, distance, distance)
			}
			return surveyOf(200*ms, distance, distance)
		})
		if m.to == 0 || at > time.Hour+2*measureFor+hintGapMax || surveys-2 > surveysMax {
			t.Errorf("%v apart: moves to %d at %v, after %d surveys", 2*distance, m.to, at, surveys)
		}
	}
}

// Under the same CPU limit on all members, a hint depends on where it falls in the limit's period.
func TestVaryingHintsDoNotKeepSurveysFrequent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	_, _, surveys := play(new(slowCore), time.Hour, func(time.Duration) survey {
		distance := time.Duration(random.Int64N(int64(45 * ms)))
		return surveyOf(distance, distance, distance)
	})
	if surveys > 60 {
		t.Errorf("%d surveys in an hour", surveys)
	}
}

func TestChosenLeaderStaysUntilItGetsClearlyWorseOrTheChoiceExpires(t *testing.T) {
	const changeAt = 5 * time.Second
	for _, c := range []struct {
		chosenAt, later time.Duration
		expires         bool
	}{{100 * ms, 100 * ms, true}, {100 * ms, 180 * ms, true}, {100 * ms, 250 * ms, false}, {ms, 100 * ms, false}} {
		var core slowCore
		core.choose(0)
		_, at, _ := play(&core, time.Hour, func(now time.Duration) survey {
			if now < changeAt {
				return surveyOf(c.chosenAt, ms, ms)
			}
			return surveyOf(c.later, ms, ms)
		})
		if at < changeAt || at > choiceLasts+3*measureFor || c.expires != (at > choiceLasts) {
			t.Errorf("%+v: moves at %v", c, at)
		}
	}
}

func TestAVoterThatReachesMoreVotersLeads(t *testing.T) {
	cutOff := func(s survey, id uint64) survey {
		s.cutOff, s.fit = []uint64{id}, slices.DeleteFunc(s.fit, func(fit uint64) bool { return fit == id })
		return s.withoutReports(id)
	}
	loses := func(peer uint64) func(*report) { return func(r *report) { r.Delays[peer] = pingTimeout } }
	for name, c := range map[string]struct {
		s    survey
		want uint64
	}{
		"a broken link":                  {cutOff(surveyOf(ms, ms, ms), 2), 3},
		"although it is far away":        {cutOff(surveyOf(ms, ms, 100*ms), 2), 3},
		"a dead voter":                   {cutOff(surveyOf(ms, ms, ms), 2).with(loses(2), 3), 0},
		"the one of five that hears all": {cutOff(surveyOf(ms, ms, ms, ms, ms), 2).with(loses(2), 3).with(loses(3), 4), 5},
		"beside etcd":                    {cutOff(surveyOf(ms, ms, ms, ms, ms), 2).withEtcd(4, 5), 3},
		"no return to a faster voter":    {surveyOf(100*ms, ms, ms, ms, ms).with(loses(5), 2, 3, 4).withFit(2, 3, 4), 0},
	} {
		c.s.handover = handover{Age: time.Second, Pause: time.Hour * time.Duration(len(c.s.cutOff))} // and any pause
		var core slowCore
		core.choose(0)
		core.step(choiceLasts*time.Duration(1-len(c.s.cutOff)), c.s) // a broken link ends a choice early
		m, ok := core.step(choiceLasts, c.s)
		if m.to != c.want || ok != (c.want != 0) || ok != (m.unreached == 2) {
			t.Errorf("%s: got %+v, want a move to %d", name, m, c.want)
		}
	}
}

// Whoever leads looks slow, for a reason that no survey shows.
func TestHandoversThatDoNotHelpBackOff(t *testing.T) {
	var latest handover
	var pauses []time.Duration
	for elapsed := time.Duration(0); elapsed < 24*time.Hour; {
		m, took, _ := play(new(slowCore), 24*time.Hour, func(now time.Duration) survey {
			return surveyOf(100*ms, ms, ms).with(func(r *report) { r.Handover = handover{now, latest.Pause} }, 3)
		})
		if took < latest.Pause {
			t.Fatalf("a handover follows after %v, within the pause of %v", took, latest.Pause)
		}
		elapsed, latest.Pause, pauses = elapsed+took, m.pause, append(pauses, m.pause)
	}
	if len(pauses) > 9 || pauses[0] != handoverPauseMin || latest.Pause != handoverPauseMax {
		t.Errorf("the pauses of a day: %v", pauses)
	}
}

func TestHandoverThatHelpedIsForgotten(t *testing.T) {
	s := surveyOf(100*ms, ms, ms)
	s.handover = handover{Age: time.Hour, Pause: 8 * time.Minute}
	if m, _, _ := play(new(slowCore), time.Minute, func(time.Duration) survey { return s }); m.pause != handoverPauseMin {
		t.Errorf("got %+v", m)
	}
}

// With any distances and a noise of a third, leadership settles after at most one move, which helps.
func TestLeadershipSettles(t *testing.T) {
	moved := 0
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		distances := make([]time.Duration, 3+rng.IntN(5))
		for i := range distances {
			distances[i] = time.Duration(1+rng.IntN(3)) * []time.Duration{ms / 10, ms, 30 * ms}[rng.IntN(3)]
		}
		noisy := func(time.Duration) survey {
			drawn := slices.Clone(distances)
			for i, d := range drawn {
				drawn[i] += time.Duration(rng.Int64N(int64(d / 3)))
			}
			return surveyOf(drawn...)
		}
		m, _, _ := play(new(slowCore), 5*time.Minute, noisy)
		if m.to == 0 {
			continue
		}
		moved++
		exact := surveyOf(distances...)
		if ours, theirs := exact.quorumDelay(1), exact.quorumDelay(m.to); ours < 3*theirs {
			t.Errorf("seed %d: %v: moves from %v to %v", seed, distances, ours, theirs)
		}
		distances[0], distances[m.to-1] = distances[m.to-1], distances[0]
		if again, _, _ := play(new(slowCore), 5*time.Minute, noisy); again.to != 0 {
			t.Errorf("seed %d: %v: moves again, to %d", seed, distances, again.to)
		}
	}
	if moved < 20 {
		t.Errorf("only %d seeds move", moved)
	}
}

func TestMeanPingCountsAPauseByItsLength(t *testing.T) {
	steady := pings{small: slices.Repeat([]time.Duration{200 * ms}, 6), large: []time.Duration{240 * ms, 240 * ms}}
	if mean, rate := steady.mean(), steady.bytesPerSecond(); mean != 210*ms || int(rate+0.5) != largeBytes*25 {
		t.Errorf("a steady link has a mean of %v and %.0f bytes a second", mean, rate)
	}
	// A request at a random time meets a freeze of 300 ms in 2 s with a chance of 15 %, and then waits for half of it.
	frozen := pings{small: append(slices.Repeat([]time.Duration{0}, 34), 275*ms)}
	if mean := frozen.mean(); mean != 22500*time.Microsecond {
		t.Errorf("a peer that froze once has a mean of %v", mean)
	}
}

func TestRoomIsWhatTheLimitAndTheMachineLeave(t *testing.T) {
	for want, u := range map[float64]Usage{
		1.5:      {CPU: time.Second / 2, Idle: time.Second, Cores: 2},
		0.05:     {CPU: time.Second / 100, Idle: time.Second, Cores: 0.05},
		coresMin: {CPU: time.Second / 100, Cores: 2},
	} {
		if got := u.coresSince(Usage{}, time.Second); got != want {
			t.Errorf("%+v: got %v cores, want %v", u, got, want)
		}
	}
}

func TestQueueOnTheLeadersLinkDoesNotPassForBandwidth(t *testing.T) {
	congested := pings{small: []time.Duration{230 * ms, 260 * ms}, large: []time.Duration{220 * ms}}
	narrow := pings{small: []time.Duration{ms}, large: []time.Duration{21 * ms}}
	failing := pings{small: []time.Duration{pingTimeout}, large: []time.Duration{pingTimeout}}
	if got := bandwidth([]pings{congested, {}, narrow}); int(got+0.5) != largeBytes*50 {
		t.Errorf("got %.0f bytes a second, want %d", got, largeBytes*50)
	}
	if got := bandwidth([]pings{failing}); got != 0 {
		t.Errorf("failed pings give %.0f bytes a second", got)
	}
}

func TestThrottledLeaderNeedsItsWholeLimit(t *testing.T) {
	u := Usage{CPU: 50 * ms, Throttled: 200 * ms, Cores: 0.2}
	if got := u.loadSince(Usage{}, time.Second).Cores; got != u.Cores {
		t.Errorf("its load is %v cores, want %v", got, u.Cores)
	}
}

func TestMissedSurveyOfANewFaultIsSoonRepeated(t *testing.T) {
	m, at, _ := play(new(slowCore), 2*time.Hour, func(now time.Duration) survey {
		switch {
		case now < time.Hour:
			return surveyOf(20*ms, 20*ms, 20*ms)
		case now < time.Hour+3*time.Second:
			return surveyOf(200*ms, 20*ms, 20*ms).withFit()
		}
		return surveyOf(200*ms, 20*ms, 20*ms)
	})
	if m.to == 0 || at > time.Hour+10*time.Second {
		t.Errorf("moves to %d at %v", m.to, at)
	}
}

func TestLoadIncludesTheLogThatIsNotSentYet(t *testing.T) {
	for _, u := range []Usage{{SentBytes: 100, LogBytes: 5000}, {SentBytes: 5000, LogBytes: 100}} {
		if got := u.loadSince(Usage{}, time.Second).BytesPerSecond; got != 5000 {
			t.Errorf("%+v: got %v bytes a second, want 5000", u, got)
		}
	}
}
