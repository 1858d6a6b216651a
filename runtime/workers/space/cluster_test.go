package space

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// Free space on a test volume.
const (
	testReserve   = 24 * mebibyte
	ampleBytes    = 10 * testReserve
	lowBytes      = testReserve - 1
	criticalBytes = testReserve/2 - 1
)

// cluster is the state that the guards of several members share.
type cluster struct {
	members []*member // by ID, from 1
	table   *members.Table
	alarm   atomic.Bool
	raises  atomic.Int64
}

// member has one volume, with a reserve of testReserve.
type member struct {
	*Guard
	*cluster
	id                         uint64
	free, unflushed, freePages atomic.Int64
	applied                    atomic.Uint64
	down, etcd                 atomic.Bool
	cutFrom                    atomic.Uint64 // a peer that this member cannot reach
	stop                       context.CancelFunc
}

type noRecords struct{}

func (noRecords) Get(backend.Bucket, []byte) []byte                           { return nil }
func (noRecords) Scan(backend.Bucket, []byte, []byte, func(k, v []byte) bool) {}
func (noRecords) Put(backend.Bucket, []byte, []byte)                          {}
func (noRecords) Delete(backend.Bucket, []byte)                               {}

// startCluster starts voters and then learners, all with ample space.
func startCluster(t *testing.T, voters, learners int) *cluster {
	set, err := members.Load(noRecords{}, noRecords{}, 1, learners)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{}
	for i := range voters + learners {
		m := &member{cluster: c, id: uint64(i + 1)}
		m.free.Store(ampleBytes)
		c.members = append(c.members, m)
		added := members.Member{ID: m.id, PeerURLs: []string{fmt.Sprint("http://127.0.0.1:", m.id)}, IsLearner: i >= voters}
		if err := set.Apply(members.Add(added)); err != nil {
			t.Fatal(err)
		}
	}
	c.table = set.Table()
	for _, m := range c.members {
		m.build(t, false)
	}
	for _, m := range c.members {
		m.run(t)
	}
	return c
}

func (m *member) build(t *testing.T, noReserve bool) {
	dir := t.TempDir()
	volumes := New(Config{DatabaseDir: dir, LogDir: dir, ReserveBytes: testReserve, NoReserve: noReserve, Log: zap.NewNop()})
	volumes.stat = func(string) (uint64, int64, error) { return 1, m.free.Load(), nil }
	env := worker.Env{ID: m.id, Log: zap.NewNop(), Election: time.Second, RequestTimeout: 7 * time.Second}
	m.Guard = NewGuard(env, volumes, GuardConfig{
		Largest: zap.Skip,
		Alarm:   m, Board: m, Network: m, Reclaim: func() {}, Metrics: prometheus.NewRegistry(),
		Tables: func() apply.Tables { return apply.Tables{Members: m.table} }, Applied: m.applied.Load,
		Load: func() Load {
			return Load{Unflushed: m.unflushed.Load(), Database: 10 * testReserve, FreePages: m.freePages.Load()}
		},
	})
}

func (m *member) run(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	m.stop = stop
	guard := m.Guard
	go func() { _ = guard.Run(ctx) }()
	go func() { _ = guard.RunAlarm(ctx) }()
}

func (m *member) kill() {
	m.stop()
	m.down.Store(true)
}

func (c *cluster) VolumeAlarmActive() bool { return c.alarm.Load() }

func (c *cluster) SetVolumeAlarm(_ context.Context, active bool) error {
	if !c.alarm.Swap(active) && active {
		c.raises.Add(1)
	}
	return nil
}

func (m *member) Peer(id uint64) (announce.Status, bool) {
	peer := m.members[id-1]
	if m.ActiveSince(id).IsZero() || peer.etcd.Load() {
		return announce.Status{}, false
	}
	silence := map[uint64]time.Duration{}
	for _, other := range m.members {
		if peer.ActiveSince(other.id).IsZero() {
			silence[other.id] = 0
		}
	}
	return announce.Status{Space: peer.Status(), Silence: silence}, true
}

func (m *member) Fetch(_ context.Context, id uint64) (announce.Status, error) {
	status, _ := m.Peer(id)
	return status, nil
}

func (m *member) ActiveSince(id uint64) time.Time {
	if m.members[id-1].down.Load() || m.cutFrom.Load() == id {
		return time.Time{}
	}
	return time.Unix(1, 0)
}

func (c *cluster) QuorumFor(time.Duration) bool {
	voters, up := c.table.Voters(), 0
	for _, v := range voters {
		if !c.members[v.ID-1].down.Load() {
			up++
		}
	}
	return up > len(voters)/2
}

// setFree sets the free space of the first members.
func (c *cluster) setFree(bytes ...int64) {
	for i, free := range bytes {
		c.members[i].free.Store(free)
	}
}

func (c *cluster) expectAlarm(t *testing.T, want bool) {
	t.Helper()
	time.Sleep(2 * alarmHoldMin)
	if got := c.alarm.Load(); got != want {
		t.Fatalf("alarm %t, want %t", got, want)
	}
}
