package join

import (
	"context"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/replicate/peer"
	"sluice/tests/testkit/bubble"
)

func TestLearnerWaitsUnlessItsLeaderIsKnownNotToPromoteIt(t *testing.T) {
	for name, leader := range map[string]struct {
		auto, connected bool
		err             error
		wait            time.Duration
	}{
		"with auto":     {auto: true, connected: true, wait: time.Minute},
		"silent":        {err: context.DeadlineExceeded, connected: true, wait: time.Minute},
		"stopping":      {err: peer.ErrCall, connected: true, wait: time.Minute},
		"emptied":       {err: peer.ErrNoHandler, wait: time.Minute},
		"unknown":       {err: peer.ErrUnknown, wait: time.Minute},
		"without auto":  {connected: true},
		"etcd":          {err: peer.ErrNotSluice, connected: true},
		"first release": {err: peer.ErrNoHandler, connected: true},
	} {
		bubble.Test(t, func(t *testing.T) {
			start := time.Now()
			p := Promotion{
				Due:       func() bool { return time.Since(start) < time.Minute },
				Leader:    func() uint64 { return 1 },
				Connected: func(uint64) bool { return leader.connected },
				Status: func(context.Context, uint64) (announce.Status, error) {
					return announce.Status{Auto: leader.auto}, leader.err
				},
			}
			err := p.Await(t.Context(), worker.Env{Log: zap.NewNop(), Heartbeat: time.Second, Election: 10 * time.Second})
			if waited := time.Since(start); err != nil || waited != leader.wait {
				t.Errorf("leader %s: waited %v, want %v; error %v", name, waited, leader.wait, err)
			}
		})
	}
}
