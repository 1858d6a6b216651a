package integrity

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.uber.org/zap"

	"sluice/internal/changed"
	"sluice/runtime/internal/fence"
	"sluice/runtime/internal/worker"
)

// member is a voter with a fence in memory.
type member struct {
	*Guard
	marker      fence.Marker
	up, damaged bool
	seen        Peer // what the others have last heard
}

func (m *member) Marker() (fence.Marker, bool) { return m.marker, m.fenced() }
func (m *member) fenced() bool                 { return m.marker.Reason != "" }

func (m *member) Raise(reason fence.Reason, detail string) {
	m.marker = fence.Marker{Reason: reason, Detail: detail}
}

func (m *member) Lift(string) error {
	m.marker = fence.Marker{}
	return nil
}

var value = changed.Value{Key: []byte("k"), Revision: 7, Written: 1, Found: 2}

func (m *member) tick() {
	if m.seen = Down; !m.up {
		return
	}
	m.review(func(v changed.Value) error {
		if m.damaged {
			return v
		}
		return nil
	})
	if m.seen = Sound; m.fenced() || len(m.Known()) > 0 {
		m.seen = Damaged
	}
}

func newCluster(t *testing.T, size int) []*member {
	cluster := make([]*member, size)
	for i := range cluster {
		m := &member{up: true, seen: Sound}
		m.Guard = Open(worker.Env{Log: zap.NewNop()}, Config{
			SnapDir: t.TempDir(), Fence: m, Announce: func(int) {},
			Voters: func() (others []Peer, ok bool) {
				for _, other := range slices.Delete(slices.Clone(cluster), i, i+1) {
					others = append(others, other.seen)
				}
				return others, true
			},
		})
		cluster[i] = m
	}
	return cluster
}

// Members find damage at any time, also all at once, and they stop, restart and hear of each other late.
func TestDamagedMembersAreFencedUnlessNobodyElseServes(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		cluster := newCluster(t, 1+random.IntN(5))
		for range random.IntN(20) {
			switch m := cluster[random.IntN(len(cluster))]; random.IntN(4) {
			case 0, 1:
				m.up, m.damaged = true, true
				m.Found(value)
			case 2:
				m.up, m.Guard = !m.up, Open(m.env, m.cfg)
			default:
				m.damaged = m.damaged && random.IntN(3) > 0 // the key is overwritten and compacted
				m.tick()
			}
		}
		for range 4 {
			for _, m := range cluster {
				m.tick()
			}
		}
		running := slices.DeleteFunc(slices.Clone(cluster), func(m *member) bool { return !m.up })
		if len(running) <= len(cluster)/2 {
			continue
		}
		replaceable := slices.ContainsFunc(running, func(m *member) bool { return !m.damaged })
		for i, m := range running {
			if m.fenced() != (m.damaged && replaceable) || (len(m.Known()) == 1) != m.damaged {
				t.Errorf("seed %d: member %d has the fence %q and the values %v; damaged: %t; a sound voter runs: %t",
					seed, i, m.marker, m.Known(), m.damaged, replaceable)
			}
		}
	}
}

func TestFenceStaysIfAChangedValueHasDecidedAWrite(t *testing.T) {
	cluster := newCluster(t, 2)
	for _, m := range cluster {
		m.damaged = true
		m.Found(value)
	}
	cluster[0].Decided(value)
	for _, m := range slices.Repeat(cluster, 2) {
		m.tick()
	}
	if !cluster[0].fenced() || cluster[1].fenced() {
		t.Errorf("the fences are %q and %q, want only the first", cluster[0].marker, cluster[1].marker)
	}
}

func TestListIsSavedOnceTheDiskAllowsIt(t *testing.T) {
	m := newCluster(t, 1)[0]
	obstacle := filepath.Join(m.cfg.SnapDir, fileName+".new")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	m.damaged = true
	m.Found(value)
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	m.tick()
	if known := Open(m.env, m.cfg).Known(); len(known) != 1 {
		t.Errorf("a restart knows %v", known)
	}
}
