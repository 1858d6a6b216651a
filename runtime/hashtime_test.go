package runtime

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/runtime/workers/monitor"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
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
		Raft: m.workers, Store: largeStore{m.apply}, Peers: peer, Barrier: m.propose.Barrier,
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
