package peer

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// A request that was sent while the peer was down can hang until its timeout: the host drops the connection attempt, or
// a proxy accepts it and never responds. The peer may return and connect its streams long before that.

// overtakeAfter is how often a waiting request checks for a stream. A request that ends sooner keeps its order. On a
// slower link, a healthy request can be overtaken too; Raft tolerates that.
const overtakeAfter = 50 * time.Millisecond

// postResult is the outcome of one request.
type postResult struct {
	mode postMode
	err  error
}

// request posts msgs, and waits for the result unless the lane gets a stream first.
//
// An overtaken request goes on and reports its own failure. It may only be slow, and cancelling it would leave its
// proposals without an outcome. A lane keeps at most one such request.
func (o *outlet) request(ctx context.Context, msgs []*raftpb.Message) (_ postResult, overtaken bool) {
	msgs = slices.Clone(msgs) // the lane reuses its buffer
	requestCtx, cancel := context.WithCancel(ctx)
	results, abandoned := make(chan postResult), make(chan struct{})
	o.requests.Go(func() {
		defer cancel()
		o.p.t.guard("request to peer "+hex(o.p.id), func() {
			mode, err := o.p.post(requestCtx, msgs)
			select {
			case results <- postResult{mode, err}:
			case <-abandoned:
				if err != nil {
					_ = o.requestFailed(ctx, msgs, len(msgs), err) // fails only while the transport stops
				}
			case <-ctx.Done():
			}
		})
	})
	poll := time.NewTicker(overtakeAfter)
	defer poll.Stop()
	for {
		select {
		case result := <-results:
			return result, false
		case <-ctx.Done():
			return postResult{err: context.Cause(ctx)}, false
		case <-poll.C:
			if o.stream() == nil {
				continue
			}
			if o.cancelOvertaken != nil {
				o.cancelOvertaken()
			}
			o.cancelOvertaken = cancel
			close(abandoned)
			return postResult{}, true
		}
	}
}
