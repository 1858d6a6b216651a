package repair

import (
	"context"
	"sync"

	"sluice/internal/sleep"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
)

// announce tells the peers that this member is under repair, so that they do not replace it.
//
// Peers poll only members that they know to run Sluice, and a peer that has restarted does not know that of a member
// without raft connections. Each peer is therefore contacted until stop is called.
func (c Config) announce(ctx context.Context, log *bootstrap.Log, peers []string) (stop func()) {
	board := announce.New(worker.Env{ID: log.MemberID}, announce.Config{
		Role: c.Role, Applied: func() uint64 { return 0 },
	})
	board.Update(func(s *announce.Status) { s.Repairing, s.Fenced = true, true })
	c.Transport.Serve(log.ClusterID, map[string]func([]byte) ([]byte, error){announce.Call: board.Serve})
	if c.Interval == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var contacts sync.WaitGroup
	for _, url := range peers {
		contacts.Go(func() {
			for ctx.Err() == nil {
				body, err := c.Transport.Request(ctx, log.ClusterID, log.MemberID, url, announce.Call, nil)
				if err == nil {
					_ = body.Close() // only the request matters
				}
				sleep.For(ctx, c.Interval)
			}
		})
	}
	return func() { cancel(); contacts.Wait() }
}
