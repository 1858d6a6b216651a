package member

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/internal/sleep"
	"sluice/runtime/workers/monitor"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing/metrics"
)

// largeStore takes scanTime to hash.
type largeStore struct{ *apply.Stage }

const scanTime = 100 * time.Millisecond

func (s largeStore) View() *apply.View {
	time.Sleep(scanTime)
	return s.Stage.View()
}

// silentPeer records the deadline of a request for its hash.
type silentPeer struct{ deadline time.Time }

func (p *silentPeer) HashKV(ctx context.Context, _ []string, _ int64) (ask.Hash, error) {
	p.deadline, _ = ctx.Deadline()
	return ask.Hash{}, errSilent
}

func TestCorruptionCheckGivesPeersTimeToHashAndNamesThoseThatFail(t *testing.T) {
	m := run(t, testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{}))
	defer stop(t, m)
	learner := members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true}
	if r, err := m.ProposeConfChange(t.Context(), members.Add(learner), nil); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	core, logs := observer.New(zap.WarnLevel)
	env, peer := m.env, new(silentPeer)
	env.Log = zap.New(core)
	check := monitor.NewCorruption(env, monitor.CorruptionConfig{
		Raft: unfencedLeader{m}, Store: largeStore{m.apply}, Peers: peer, Barrier: m.propose.Barrier,
	})
	began := time.Now()
	if err := check.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, least := peer.deadline.Sub(began), env.RequestTimeout+4*scanTime; got < least {
		t.Errorf("the peer had until %v after the start, want at least %v", got, least)
	}
	if logs.FilterMessageSnippet("failed to get hash").Len() != 1 {
		t.Errorf("warnings: %v", logs.All())
	}
}

// slowScans makes each hash take a minute, because the store reports its duration at the end.
type slowScans struct{ prometheus.Histogram }

func (slowScans) Observe(float64) { wait.Advance(time.Minute) }

// slowPeer takes a time to hash, once it is up.
type slowPeer struct {
	up    time.Time
	takes time.Duration
}

func (p slowPeer) HashKV(ctx context.Context, _ []string, _ int64) (ask.Hash, error) {
	if time.Now().Before(p.up) {
		return ask.Hash{}, errSilent
	}
	return ask.Hash{}, sleep.OrError(ctx, p.takes)
}

func TestInitialCheckLetsPeersHashDuringItsOwnScan(t *testing.T) {
	for name, c := range map[string]struct {
		down, takes time.Duration
		responds    bool
	}{
		"as slow as this member": {0, time.Minute + time.Second, true},
		"starts meanwhile":       {time.Second, time.Second, true},
		"never responds":         {0, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
				cfg.Metrics = metrics.New(false)
				cfg.Metrics.HashRevDuration = slowScans{cfg.Metrics.HashRevDuration}
				m := run(t, cfg)
				defer stop(t, m)
				learner := members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true}
				if r, err := m.ProposeConfChange(t.Context(), members.Add(learner), nil); err != nil || r.Err != nil {
					t.Fatal(err, r.Err)
				}
				core, logs := observer.New(zap.WarnLevel)
				env, began := m.env, time.Now()
				env.Log = zap.New(core)
				_ = monitor.NewCorruption(env, monitor.CorruptionConfig{ // the peer's hash is arbitrary
					Store: m.apply, Peers: slowPeer{began.Add(c.down), c.takes}, RequestScrub: func() {},
				}).CheckInitial(t.Context())
				responded := logs.FilterMessageSnippet("failed to get hash").Len() == 0
				if took := time.Since(began); responded != c.responds || took > time.Minute+env.RequestTimeout {
					t.Errorf("after %v: %v", took, logs.All())
				}
			})
		})
	}
}
