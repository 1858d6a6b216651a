package fence

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"sluice/internal/changed"
	"sluice/tests/testkit/longtest"
)

// member is a voter with a fence and its guard.
type member struct {
	*Guard
	up, leads  bool
	behind     bool // it needs a snapshot
	damaged    bool // a value has changed
	changedKey bool
	seen       Voter // what the others have last heard: VoterDown, VoterDamaged or VoterSound
	announced  int
	cleanSince time.Time
}

func (m *member) fenced() bool { return m.fence.Fenced() }

func (m *member) marker() Marker {
	marker, _ := m.fence.Marker()
	return marker
}

var value = changed.Value{Key: []byte("k"), Revision: 7, Written: 1, Found: 2}

func (m *member) tick() {
	m.seen = VoterDown
	if !m.up {
		return
	}
	m.review(func(v changed.Value) error {
		if m.damaged {
			return v
		}
		return nil
	})
	m.seen = VoterSound
	if m.fenced() || m.announced > 0 {
		m.seen = VoterDamaged
	}
}

var errChangedKey = errors.New("record is not in the index")

func newCluster(t *testing.T, size int) []*member {
	cluster := make([]*member, size)
	for i := range cluster {
		m := &member{up: true, seen: VoterSound, leads: i == 0}
		f, _ := open(t, t.TempDir(), true)
		m.Guard = f.OpenGuard(GuardConfig{
			Announce:   func(count int) { m.announced = count },
			CleanSince: func() time.Time { return m.cleanSince },
			Voters:     func() ([]Voter, bool) { return peersOf(cluster, i), true },
		})
		cluster[i] = m
	}
	return cluster
}

// peersOf returns what one member knows of the others. A member's ID is its index plus one.
func peersOf(cluster []*member, self int) (others []Voter) {
	status := raft.Status{Progress: map[uint64]tracker.Progress{}}
	status.ID = uint64(self + 1)
	status.Lead = uint64(slices.IndexFunc(cluster, func(m *member) bool { return m.leads }) + 1)
	for i, m := range cluster {
		id, state := uint64(i+1), m.seen
		if cluster[self].leads && m.up && !m.behind {
			status.Progress[id] = tracker.Progress{State: tracker.StateReplicate}
		}
		if state == VoterSound {
			state = Progress(status, id, func(id uint64) bool { return cluster[id-1].fenced() })
		}
		if i != self {
			others = append(others, state)
		}
	}
	return others
}

// elect replaces a leader that is down, and one that is fenced if an unfenced voter has caught up.
func elect(cluster []*member) {
	for _, fits := range []func(*member) bool{
		func(m *member) bool { return m.leads && !m.fenced() },
		func(m *member) bool { return !m.fenced() },
		func(*member) bool { return true },
	} {
		leader := slices.IndexFunc(cluster, func(m *member) bool { return m.up && !m.behind && fits(m) })
		for i, m := range cluster {
			m.leads = i == leader
		}
		if leader >= 0 {
			return
		}
	}
}

// disturb makes one random event happen to m.
func (m *member) disturb(random *rand.Rand) {
	switch random.IntN(6) {
	case 0:
		m.up, m.damaged = true, true
		m.Found(value)
	case 1:
		m.up, m.changedKey = true, true
		m.Differs(errChangedKey)
	case 2:
		if m.differsAt.IsZero() { // TestFenceForAChangedKeyOutlastsARestart covers the other case
			m.up, m.Guard = !m.up, m.fence.OpenGuard(m.cfg)
		}
	case 3:
		m.behind = !m.behind && !m.leads
	case 4: // a snapshot replaces the database
		m.damaged, m.changedKey = false, false
		m.Matches()
	default:
		m.damaged = m.damaged && random.IntN(3) > 0 // the key is overwritten and compacted
		m.tick()
	}
}

// Members find damage at any time, also all at once. They stop, restart, fall behind and hear of each other late.
func TestDamagedMembersAreFencedUnlessNobodyElseServes(t *testing.T) {
	for seed := range uint64(longtest.Pick(60, 1000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		cluster := newCluster(t, 1+random.IntN(5))
		for range random.IntN(25) {
			cluster[random.IntN(len(cluster))].disturb(random)
			elect(cluster)
		}
		for _, m := range slices.Repeat(cluster, 10) {
			m.tick()
			elect(cluster)
		}
		running := slices.DeleteFunc(slices.Clone(cluster), func(m *member) bool { return !m.up })
		if len(running) <= len(cluster)/2 || !slices.ContainsFunc(running, func(m *member) bool { return m.leads }) {
			continue
		}
		sound := func(m *member) bool { return !m.damaged && !m.changedKey }
		replaceable := slices.ContainsFunc(running, func(m *member) bool { return sound(m) && !m.behind })
		// Only the leader knows that a sound voter is behind. While it serves, a damaged follower may stay fenced.
		undecided := !replaceable && slices.ContainsFunc(running, sound)
		for _, m := range running {
			damaged := m.damaged || m.changedKey
			want := damaged && (replaceable || undecided && m.fenced())
			if m.fenced() != want || m.fenced() && m.leads ||
				(m.announced > 0) != damaged || (len(m.Known()) == 1) != m.damaged {
				t.Errorf("seed %d: a sound voter serves: %t; the member is %+v", seed, replaceable, *m)
			}
		}
	}
}

func TestFenceForAChangedKeyOutlastsARestart(t *testing.T) {
	m := newCluster(t, 3)[0]
	m.Differs(errChangedKey)
	m.Guard = m.fence.OpenGuard(m.cfg)
	m.tick()
	if !m.fenced() {
		t.Error("the member serves the changed key")
	}
}

func TestFenceOutlastsAVoterThatIsBrieflyBehind(t *testing.T) {
	cluster := newCluster(t, 2)
	m := cluster[0]
	m.Differs(errChangedKey)
	for i, behind := range []bool{true, true, false, true, true, true} {
		cluster[1].behind = behind
		m.tick()
		if m.fenced() != (i < 5) {
			t.Errorf("review %d leaves the fence %q", i, m.marker())
		}
	}
}

func TestOnlyALaterCleanPassClearsADifference(t *testing.T) {
	m := newCluster(t, 3)[0]
	m.Differs(errChangedKey)
	for _, offset := range []time.Duration{-time.Hour, time.Hour} {
		m.cleanSince = time.Now().Add(offset)
		m.tick()
		if m.fenced() != (offset < 0) {
			t.Errorf("a pass at %v leaves the fence %q", offset, m.marker())
		}
	}
}

func TestFenceStaysIfAChangedValueHasDecidedAWrite(t *testing.T) {
	cluster := newCluster(t, 2)
	cluster[1].behind = true
	for _, m := range cluster {
		m.damaged = true
		m.Found(value)
	}
	cluster[0].Decided(value)
	for _, m := range slices.Repeat(cluster, 2) {
		m.tick()
	}
	if !cluster[0].fenced() || cluster[1].fenced() {
		t.Errorf("the fences are %q and %q, want only the first", cluster[0].marker(), cluster[1].marker())
	}
}

func TestListIsSavedOnceTheDiskAllowsIt(t *testing.T) {
	m := newCluster(t, 1)[0]
	obstacle := filepath.Join(m.fence.cfg.SnapDir, fileName+".new")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	m.damaged = true
	m.Found(value)
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	m.tick()
	if known := m.fence.OpenGuard(m.cfg).Known(); len(known) != 1 {
		t.Errorf("a restart knows %v", known)
	}
}
