package leases

import (
	"context"
	"slices"
	"sync"
)

const (
	// batchesMax is how many batches of one kind a follower has in flight. Each takes one of the leader's connections.
	batchesMax = 2
	// batchLeasesMax allows 27,000 requests a second at a round trip of 150 ms.
	batchLeasesMax = 2048
)

// status is what became of one lease of a batch. The first four are sent between members.
type status int64

const (
	served status = iota
	notFound
	notPrimary
	undecided // the leader would have had to wait, or the batch failed
	skipped   // the leader stopped before this lease
)

// result is the leader's response for one lease, in seconds.
type result struct {
	status             status
	granted, remaining int64
}

// request is one caller's part of a batch.
type request struct {
	ctx    context.Context
	leader uint64
	ids    []int64

	done    chan struct{} // closed once the rest is set
	results []result
	first   int64 // the batch's first lease, under which the leader keeps its timestamps
}

// batcher combines the requests of all clients into a few calls to the leader. A request leaves at once if fewer than
// batchesMax calls are in flight, so batches form only under load. The queue holds one request per waiting caller.
type batcher struct {
	send func(ctx context.Context, leader uint64, ids []int64) []result // returns one result per lease

	mu      sync.Mutex
	queue   []*request
	senders int
}

// do returns one result for each of ids, and the first lease of their batch. There are at most batchLeasesMax ids.
func (b *batcher) do(ctx context.Context, leader uint64, ids []int64) (results []result, first int64, err error) {
	r := &request{ctx: ctx, leader: leader, ids: slices.Clone(ids), done: make(chan struct{})}
	b.mu.Lock()
	b.queue = append(b.queue, r)
	if b.senders < batchesMax {
		b.senders++
		go b.drain()
	}
	b.mu.Unlock()
	select {
	case <-r.done:
		return r.results, r.first, nil
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
}

// drain sends batches until the queue is empty.
func (b *batcher) drain() {
	var again []*request
	for {
		batch, ids := b.next(again)
		if len(batch) == 0 {
			return
		}
		results := b.sendFor(batch, ids)
		again = nil
		for _, r := range batch {
			r.results, r.first, results = results[:len(r.ids)], ids[0], results[len(r.ids):]
			if r.results[0].status == skipped {
				again = append(again, r)
			} else {
				close(r.done)
			}
		}
	}
}

// next puts again at the front of the queue and takes the next batch. If there is none, the sender must exit.
func (b *batcher) next(again []*request) (batch []*request, ids []int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = slices.Insert(b.queue, 0, again...)
	taken := 0
	for _, r := range b.queue {
		if r.ctx.Err() == nil {
			if len(batch) > 0 && (r.leader != batch[0].leader || len(ids)+len(r.ids) > batchLeasesMax) {
				break
			}
			batch, ids = append(batch, r), append(ids, r.ids...)
		}
		taken++
	}
	b.queue = slices.Delete(b.queue, 0, taken)
	if len(batch) == 0 {
		b.queue = nil
		b.senders--
	}
	return batch, ids
}

// sendFor makes one call, and cancels it once all its callers have left, as they do when the leader changes.
func (b *batcher) sendFor(batch []*request, ids []int64) []result {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		defer cancel()
		for _, r := range batch {
			select {
			case <-r.ctx.Done():
			case <-ctx.Done():
				return
			}
		}
	}()
	return b.send(ctx, batch[0].leader, ids)
}
