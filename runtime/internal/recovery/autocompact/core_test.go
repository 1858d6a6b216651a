package autocompact

import (
	"math/rand/v2"
	"testing"
	"time"
)

const quota = 100_000

// store is a model with one revision per reading.
type store struct {
	core
	now       reading
	live      int
	history   []int           // by revision: the bytes that a compaction there frees
	writtenAt []time.Duration // by revision
	inUse     int
}

func newStore(retention time.Duration, live int) *store {
	return &store{core: core{retention: retention}, live: live, inUse: live, history: []int{0},
		writtenAt: []time.Duration{0}}
}

func (s *store) write(replaced, added int) {
	s.now.running += interval
	s.now.revision++
	s.history, s.writtenAt = append(s.history, replaced), append(s.writtenAt, s.now.running)
	s.live, s.inUse = s.live+added, s.inUse+replaced+added
	s.now.percent = min(100, 100*s.inUse/quota)
	s.observe(s.now)
}

func (s *store) compact(revision int64) {
	for ; s.now.compactRevision < revision; s.now.compactRevision++ {
		s.inUse -= s.history[s.now.compactRevision+1]
	}
}

// Loads change their rate, watchers stall, clients compact, and members restart.
func TestDataStaysWithinTheQuotaAndHistoryWithinItsLimits(t *testing.T) {
	compactions := 0
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		retention := []time.Duration{0, 0, 5 * time.Second, time.Hour}[random.IntN(4)]
		s := newStore(retention, random.IntN(quota*3/4))
		var rate int
		var watched int64
		for range 3000 {
			switch random.IntN(300) {
			case 0, 1, 2:
				rate = []int{0, 1, 50, quota / 200}[random.IntN(4)]
			case 3, 4:
				watched = int64(random.IntN(2)) * s.now.revision
			case 5:
				s.compact(s.now.revision - int64(random.IntN(100)))
			case 6:
				s.core = core{retention: retention}
			}
			s.write(rate, 0)
			p := s.plan(s.now, watched)
			if s.inUse >= quota && retention < time.Minute {
				t.Fatalf("seed %d: the quota is reached with %d bytes of live data", seed, s.live)
			}
			if p.revision == 0 {
				continue
			}
			compactions++
			switch age := s.now.running - s.writtenAt[p.revision]; {
			case age < retention || p.revision <= s.now.compactRevision || s.now.percent < startPercent:
				t.Fatalf("seed %d: at %+v, revision %d is compacted at the age of %v", seed, s.now, p.revision, age)
			case watched > 0 && watched <= p.revision && s.now.percent < urgentPercent:
				t.Fatalf("seed %d: at %+v, a watcher loses revision %d", seed, s.now, watched)
			}
			s.compact(p.revision)
		}
		if len(s.ages) > agesPerRetention+2 {
			t.Fatalf("seed %d: %d samples are kept", seed, len(s.ages))
		}
	}
	if compactions < 1000 {
		t.Errorf("only %d compactions were planned", compactions)
	}
}

func TestLiveDataIsNotCompactedOverAndOver(t *testing.T) {
	s, compactions := newStore(0, 0), 0
	for range 5000 {
		if s.live < quota*92/100 {
			s.write(0, 50)
		} else {
			s.write(1, 0)
		}
		if p := s.plan(s.now, 0); p.revision > 0 {
			if compactions++; s.now.revision-p.revision < 20 {
				t.Fatalf("at %+v, only the revisions from %d on are kept", s.now, p.revision)
			}
			s.compact(p.revision)
		}
	}
	if compactions == 0 || compactions > 15 {
		t.Errorf("%d compactions, want 1 to 15", compactions)
	}
}

func TestHistoryFromBeforeAStartIsCompactedIfTheQuotaIsFull(t *testing.T) {
	s := newStore(0, 0)
	for range 100 {
		s.write(quota/100, 0)
	}
	s.core = core{}
	s.observe(s.now)
	if p := s.plan(s.now, 0); p.revision != 50 {
		t.Errorf("the plan is %+v, want half of the history", p)
	}
}

func TestRetentionThatDoesNotFitIsNamed(t *testing.T) {
	s := newStore(time.Hour, 0)
	for range 80 {
		s.write(quota/100, 0)
	}
	if p := s.plan(s.now, 0); p != (plan{0, byRetention}) {
		t.Errorf("the plan is %+v", p)
	}
}
