package system

import (
	"context"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// cutOff is a member whose proposals fail at once.
type cutOff struct{ proposals int }

func (c *cutOff) Propose(context.Context, *wire.Request, propose.Lane) (wire.Result, error) {
	c.proposals++
	return wire.Result{}, propose.ErrNoLeader
}

func (*cutOff) Tables() apply.Tables { return apply.Tables{Members: &members.Table{}} }
func (*cutOff) Installed() int       { return 0 }

func TestPublisherRetriesEveryHeartbeatButWarnsOncePerRequestTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		core, warnings := observer.New(zap.WarnLevel)
		env := worker.Env{Log: zap.New(core), Heartbeat: 100 * time.Millisecond, RequestTimeout: 7 * time.Second}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second-time.Millisecond)
		defer cancel()
		member := &cutOff{}
		err := NewPublisher(env, PublisherConfig{Proposer: member, Store: member}).Run(ctx)
		if err == nil || member.proposals != 100 || warnings.Len() != 2 {
			t.Errorf("got %v after %d proposals and %d warnings, want an error, 100 and 2",
				err, member.proposals, warnings.Len())
		}
	})
}
