package recording

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/sleep"
)

const (
	// A write may arrive lagAllowed after the end of a recording, or lagShare of its length if that is longer.
	lagAllowed = 2 * time.Second
	lagShare   = 0.02
	// bulkBytes is the size from which a response suggests that the watch has a backlog.
	bulkBytes = 256 << 10
)

var errBehind = errors.New("the watch fell behind the cluster, so the recording would lack writes and have wrong " +
	"times: record from a machine that is nearer to the cluster, or record a narrower --prefix")

// progress is how far the watch has got. A server lets a slow watcher lag without telling it.
type progress struct {
	mu       sync.Mutex
	revision int64     // of the last event
	arrived  time.Time // of the last response
	bulk     bool      // see bulkBytes

	// Once the recording's time is up, all revisions up to goal must arrive before due.
	goal int64
	due  time.Time
}

// advance notes a response that has events. It returns errBehind if they are late.
func (p *progress) advance(response *pb.WatchResponse, bytes int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	events := response.Events
	p.revision, p.arrived, p.bulk = events[len(events)-1].Kv.ModRevision, time.Now(), bytes >= bulkBytes
	if events[0].Kv.ModRevision <= p.goal && p.arrived.After(p.due) {
		return errBehind
	}
	return nil
}

func (p *progress) expect(goal int64, due time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.goal, p.due = goal, due
}

// revision returns the member's revision, or 0 if it gives none.
func (r *recorder) revision(ctx context.Context, timeout time.Duration) int64 {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	now, _ := pb.NewKVClient(r.Conn).Range(ctx,
		&pb.RangeRequest{Key: []byte(cmp.Or(r.Prefix, "\x00")), CountOnly: true, Serializable: true})
	return now.GetHeader().GetRevision()
}

// catchUp waits for the writes that the member has applied so far, and reports whether the member has responded.
// The last revisions may belong to other prefixes, so a quiet watch also ends the wait.
func (r *recorder) catchUp(ctx, interrupt context.Context) bool {
	asked, p := time.Now(), &r.progress
	due := asked.Add(max(lagAllowed, time.Duration(lagShare*float64(asked.Sub(r.began)))))
	p.expect(math.MaxInt64, due) // the response to the next call queues behind the events in transit
	revision := r.revision(ctx, r.Timeout)
	p.expect(revision, due)
	for ctx.Err() == nil && !r.caughtUp(asked, interrupt.Err() != nil) {
		sleep.For(ctx, 20*time.Millisecond)
	}
	return revision != 0
}

func (r *recorder) caughtUp(asked time.Time, interrupted bool) bool {
	p := &r.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	patience := lagAllowed
	if (r.Prefix == "" || p.bulk) && !interrupted { // one large response can take long on a slow link
		patience = r.Timeout
	}
	return p.revision >= p.goal || min(time.Since(asked), time.Since(p.arrived)) > patience
}
