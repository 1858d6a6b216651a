package trial

import (
	"context"
	"time"

	"sluice/internal/sleep"
)

// restartIsolated restarts a member that then reaches no peer, and gives it time to open its client port regardless.
func (t *trial) restartIsolated(ctx context.Context, f *fault) error {
	links, m := t.cluster.Links, f.members[0]
	f.lift = func() error { links.Heal(); return nil }
	m.hold()
	links.Isolate(m.Name)
	err := m.release()
	sleep.For(ctx, 10*time.Second-failover)
	return err
}

// restartBehindFirewall restarts a member that can dial but not be dialled. A steady load at another member makes it
// owe a response to every append and every round of reads.
func (t *trial) restartBehindFirewall(ctx context.Context, f *fault) error {
	links, m, loaded := t.cluster.Links, f.members[0], t.members[0]
	if loaded == m {
		loaded = t.members[1]
	}
	ctx, cancel := context.WithCancel(ctx)
	f.lift = func() error { cancel(); links.Heal(); return nil }
	m.hold()
	links.Refuse(m.Name)
	t.background.Go(func() {
		for sleep.For(ctx, 10*time.Millisecond) { // the probes report failures
			t.background.Go(func() { _, _ = loaded.client.Put(ctx, "steady", "") })
			t.background.Go(func() { _, _ = loaded.client.Get(ctx, "steady") })
		}
	})
	return m.release()
}

// slowLinksOfMajority leaves two voters, whose elections then fail for a while. The links recover at the worst time:
// just after one has won and appended a write, so that only it can win again.
func (t *trial) slowLinksOfMajority(ctx context.Context, f *fault) {
	const delay, lasts = 1200 * time.Millisecond, 40 * time.Second
	links, a, b, down := t.cluster.Links, f.members[0], f.members[1], t.members[voters-1]
	down.removed.Store(true) // it stays a voter, but nobody waits for its return
	down.hold()
	// The leader may outlast the first silence by luck, unless that is longer.
	for _, d := range []time.Duration{2 * delay, delay} {
		links.Delay(a.Name, b.Name, d)
		links.Delay(b.Name, a.Name, d)
		sleep.For(ctx, delay)
	}
	t.work.Go(func() { sleep.For(ctx, lasts-2*delay-t.timeout) })
	f.lift = func() error {
		var leader *member
		if await(ctx, t.recoveryTimeout, func() bool { leader = t.leader(ctx); return leader != nil }) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, _ = leader.client.Put(ctx, "uncommitted", "") // times out
		}
		links.Heal()
		return nil
	}
}

// leader returns a voter that takes itself for the leader, or nil.
func (t *trial) leader(ctx context.Context) *member {
	for _, m := range t.members[:voters] {
		if status, err := m.poll(ctx); err == nil && status.Leader == m.id {
			return m
		}
	}
	return nil
}
