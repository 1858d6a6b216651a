package concurrency

import (
	"bytes"
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/stages/apply/mvcc"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// The end of a call's time is reserved for its response: a share of the timeout, up to responseTimeMax.
const (
	responseTimeDivisor = 2
	responseTimeMax     = 50 * time.Millisecond
)

// claim is a Lock or Campaign call.
type claim struct {
	name   []byte
	lease  int64
	value  []byte
	lock   bool  // an existing key keeps its value, and may have a suffix
	unique bool  // a new key gets a suffix
	lost   error // the result if the lease ends or the key is deleted on purpose
}

// entry is a call's key in the queue of a lock or election.
type entry struct {
	claim
	prefix []byte // shared by all keys of the queue
	key    []byte

	revision int64 // create revision of key; 0 while the call has no place in the queue
	mark     int64 // mod revision of key when the call took its place
	created  bool  // the mark is the creation of key
	borrowed bool  // the mark is that of a concurrent call
	first    bool  // at the head of the queue when the call took its place

	enqueued *pb.ResponseHeader // of the transaction that gave the call its place
	acquired *pb.ResponseHeader // of the request that found key at the head
}

// acquire blocks until the caller's key is first in its queue. If it fails, it withdraws the key.
func (q *queue) acquire(ctx context.Context, c claim) (_ *entry, err error) {
	tooLate := responseCutoff(ctx)
	if c.lease, err = q.session(ctx, c.lease); err != nil {
		return nil, err
	}
	admitted, err := q.store.Admit(ctx) // the wait may outlast the token
	if err != nil {
		return nil, err
	}
	p := &entry{claim: c, prefix: queuePrefix(c.name)}
	err = q.enqueue(ctx, p) // rejects an outdated token
	if err == nil {
		err = q.awaitTurn(admitted, p)
	}
	if err == nil {
		err = ended(ctx)
	}
	if err == nil && p.created && tooLate() {
		err = context.DeadlineExceeded
	}
	if err != nil {
		q.withdraw(ctx, p)
		return nil, err
	}
	return p, nil
}

// responseCutoff returns a function that reports whether a response could miss the caller's deadline. Such a caller
// would hold the lock without knowing it. Its deadline is earlier than that of ctx by the request's time in transit.
func responseCutoff(ctx context.Context) (passed func() bool) {
	deadline, ok := ctx.Deadline()
	reserve := min(time.Until(deadline)/responseTimeDivisor, responseTimeMax)
	return func() bool { return ok && time.Until(deadline) < reserve }
}

// enqueue creates the key of p, or marks it if it exists. Each write is conditional on the state that the call has
// seen, so one that commits late does not touch the key of a retry.
func (q *queue) enqueue(ctx context.Context, p *entry) error {
	p.revision = 0
	var seen *mvccpb.KeyValue // nil for a missing key
	for {
		if err := ended(ctx); err != nil {
			return err
		}
		p.key = seen.GetKey()
		if seen == nil {
			p.key = p.newKey()
		}
		// The call needs the outcome to withdraw its key, even if it is cancelled. The request timeout bounds the wait.
		r, err := q.store.Txn(context.WithoutCancel(ctx), p.enqueuing(seen))
		if err != nil {
			return err
		}
		found := p.findOwn(r.Responses[0].GetResponseRange().GetKvs())
		switch {
		case r.Succeeded && seen == nil:
			p.revision, p.mark = r.Header.Revision, r.Header.Revision
		case r.Succeeded:
			p.revision, p.mark = seen.CreateRevision, r.Header.Revision
		case seen != nil && found != nil && found.CreateRevision == seen.CreateRevision && p.accepts(found):
			// Any mark made during the call will do. Otherwise n concurrent calls would need n² attempts.
			p.revision, p.mark = found.CreateRevision, found.ModRevision
		default:
			seen = found
			continue
		}
		p.created, p.borrowed, p.enqueued = seen == nil, !r.Succeeded, r.Header
		p.first = r.Responses[1].GetResponseRange().Kvs[0].CreateRevision == p.revision
		return nil
	}
}

// accepts reports whether the existing key already has the value that the call wants.
func (p *entry) accepts(kv *mvccpb.KeyValue) bool {
	return p.lock || bytes.Equal(kv.Value, p.value)
}

// enqueuing returns a transaction that puts the key if it is still as seen, and reads it otherwise. Its second
// response is the head of the queue.
func (p *entry) enqueuing(seen *mvccpb.KeyValue) *wire.TxnRequest {
	put := &wire.PutRequest{Key: p.key, Value: p.value, Lease: p.lease}
	if seen != nil && p.accepts(seen) {
		put = &wire.PutRequest{Key: p.key, IgnoreValue: true, IgnoreLease: true}
	}
	unchanged := p.noOwnKey()
	if seen != nil {
		unchanged = modifiedAt(p.key, seen.ModRevision)
	}
	head := oldest(p.prefix)
	head.KeysOnly = true
	return &wire.TxnRequest{
		Compare: unchanged,
		Success: []wire.RequestOp{{Put: put}, {Range: head}},
		Failure: []wire.RequestOp{{Range: p.ownKeys()}, {Range: head}},
	}
}

// awaitTurn blocks until p is first. It enqueues p again if another call with the same lease has withdrawn the key.
func (q *queue) awaitTurn(ctx context.Context, p *entry) error {
	for !p.first {
		if err := q.awaitPredecessors(ctx, p); err != nil {
			return err
		}
		r, err := q.store.Range(ctx, &wire.RangeRequest{Key: p.key})
		if err != nil {
			return err
		}
		if len(r.Kvs) > 0 && r.Kvs[0].CreateRevision == p.revision { // a recreated key has another place
			p.acquired = r.Header
			return q.store.CheckPut(ctx, p.key) // a user who may no longer write the key could not release it
		}
		withdrawn, err := q.wasWithdrawn(ctx, p)
		if err != nil {
			return err
		}
		if !withdrawn {
			p.revision = 0
			return p.lost
		}
		err = q.enqueue(ctx, p)
		if errors.Is(err, mvcc.ErrLeaseNotFound) {
			return p.lost
		}
		if err != nil {
			return err
		}
	}
	p.acquired = p.enqueued
	return nil
}

// awaitPredecessors blocks until no key is older than p. By then p itself may have been deleted.
func (q *queue) awaitPredecessors(ctx context.Context, p *entry) error {
	for {
		// Watch only the immediate predecessor, so that a deletion wakes a single waiter.
		r, err := q.store.Range(ctx, predecessor(p.prefix, p.revision))
		if err != nil || len(r.Kvs) == 0 {
			return err
		}
		// Retry if the revision is compacted before the watch starts.
		err = q.awaitDelete(ctx, r.Kvs[0].Key, r.Header.Revision)
		if err != nil && !errors.Is(err, ErrWatchCanceled) {
			return err
		}
	}
}

// awaitDelete blocks until key is deleted after revision.
func (q *queue) awaitDelete(ctx context.Context, key []byte, revision int64) error {
	w, err := q.store.Watch(ctx, watch.CreateRequest{Key: key, Start: revision + 1, NoPut: true})
	if err != nil {
		return err
	}
	defer w.Close()
	_, _, err = w.Next(ctx)
	return err
}

// wasWithdrawn reports whether another call may have withdrawn the deleted key of p. That call would have marked the
// key, and would have spared it at the head of the queue. If the history is compacted, it may have.
func (q *queue) wasWithdrawn(ctx context.Context, p *entry) (bool, error) {
	deleted, marked, err := q.history(ctx, p)
	if err != nil || !marked && !p.borrowed {
		return compacted(err)
	}
	older := predecessor(p.prefix, p.revision)
	older.Revision = deleted - 1
	r, err := q.store.Range(ctx, older)
	if err != nil {
		return compacted(err)
	}
	return len(r.Kvs) > 0, nil
}

// compacted separates the errors for a compacted revision from all others.
func compacted(err error) (bool, error) {
	if errors.Is(err, ErrWatchCanceled) || errors.Is(err, mvcc.ErrCompacted) {
		return true, nil
	}
	return false, err
}

// history returns the revision that deleted the key of p, and whether the key was marked again before that.
func (q *queue) history(ctx context.Context, p *entry) (deleted int64, marked bool, err error) {
	w, err := q.store.Watch(ctx, watch.CreateRequest{Key: p.key, Start: p.mark + 1})
	if err != nil {
		return 0, false, err
	}
	defer w.Close()
	for {
		_, events, err := w.Next(ctx)
		if err != nil {
			return 0, false, err
		}
		for _, ev := range events {
			if ev.Type == mvccpb.Event_DELETE {
				return ev.Kv.ModRevision, marked, nil
			}
			marked = true
		}
	}
}
