package pipeline

import (
	"testing"
	"time"

	"sluice/mailbox"
	"sluice/tracing"
)

func TestAdviceForgetsTheOldLeaderAfterATransferButNotAnElection(t *testing.T) {
	for leaderless, want := range map[time.Duration]int{10 * time.Millisecond: 2, time.Second: 6} {
		var noLeader mailbox.GateStats
		h := history{metrics: tracing.NewMetrics(false), cpu: tracing.NewCPUMeter()}
		h.uptime = func() time.Duration { return 0 }
		h.metrics.AddGate("no-leader", func() mailbox.GateStats { return noLeader })
		for range 5 {
			h.sample()
		}
		noLeader.Held, noLeader.Closed = 1, leaderless
		h.metrics.LeaderChanges.Inc()
		if h.sample(); len(h.readings) != want {
			t.Errorf("after %v without a leader, %d readings are left, want %d", leaderless, len(h.readings), want)
		}
	}
}
