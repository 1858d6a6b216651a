package concurrency

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/internal/release"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// sessionTTL is the TTL, in seconds, of the lease granted to a caller that has none.
const sessionTTL = 60

// releaseKeyBytesMax is the longest key whose release bypasses admission, and so the memory limit.
const releaseKeyBytesMax = 4 << 10

// withdrawWithin is how long a cancelled call waits to learn whether it has created its key. A lagging member learns
// too late. As in etcd, it then proposes nothing more, because the client may have retried with the same key.
const withdrawWithin = 100 * time.Millisecond

// Enum values of etcdserverpb.Compare and RangeRequest.
const (
	compareEqual    = 0
	compareGreater  = 1
	compareNotEqual = 3
	compareCreate   = 1
	compareLease    = 4
	sortByCreation  = 2
	sortAscend      = 1
	sortDescend     = 2
)

// queue implements the operations that locks and elections share.
type queue struct {
	store  Store
	logger *zap.Logger
}

// entry is a caller's key in the queue of a lock or election.
type entry struct {
	prefix   []byte // shared by all keys of the queue
	key      []byte
	revision int64 // create revision of key
	lease    int64
	value    []byte             // existing value of key; nil if created
	created  bool               // false if the lease was already queued
	first    bool               // at the head of the queue when enqueued
	header   *pb.ResponseHeader // of the enqueuing transaction
}

// queuePrefix returns the key prefix of the named queue.
func queuePrefix(name []byte) []byte { return append(slices.Clip(name), '/') }

// prefixEnd returns the range end for a prefix that ends with a slash.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	end[len(end)-1]++
	return end
}

// oldest returns a request for the head of the queue.
func oldest(prefix []byte) *wire.RangeRequest {
	return &wire.RangeRequest{
		Key: prefix, RangeEnd: prefixEnd(prefix), Limit: 1, SortTarget: sortByCreation, SortOrder: sortAscend,
	}
}

// createdAt compares a key's create revision, which is 0 for a missing key.
func createdAt(key []byte, revision int64) []wire.Compare {
	return []wire.Compare{{
		Key: key, Result: compareEqual, Target: compareCreate, Operand: wire.OperandCreate, Int: revision,
	}}
}

// session returns lease, or grants a new one if it is 0. The new lease is not kept alive.
func (q *queue) session(ctx context.Context, lease int64) (int64, error) {
	if lease != 0 {
		return lease, nil
	}
	return q.store.GrantLease(ctx, sessionTTL)
}

// enqueue adds the lease to the named queue, or finds its existing entry. The rest of the call must use the
// admitted context, because the wait may outlast the token.
func (q *queue) enqueue(
	ctx context.Context, name []byte, lease int64, value []byte,
) (admitted context.Context, p *entry, err error) {
	anonymous := lease == 0 // the caller never learns the lease, so no retry can take over the key
	if lease, err = q.session(ctx, lease); err != nil {
		return nil, nil, err
	}
	if admitted, err = q.store.Admit(ctx); err != nil { // may wait for a token, so it needs the cancellable context
		return nil, nil, err
	}
	if err = ctx.Err(); err != nil {
		return nil, nil, err
	}
	p = &entry{prefix: queuePrefix(name), lease: lease}
	p.key = strconv.AppendInt(bytes.Clone(p.prefix), lease, 16)
	owner := oldest(p.prefix)
	owner.KeysOnly = true
	// The transaction outlasts a cancellation, so that the call can remove its key. The proposal timeout bounds the wait.
	extended, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	if !anonymous {
		stop := context.AfterFunc(ctx, func() { time.AfterFunc(withdrawWithin, abandon) })
		defer stop()
	}
	r, err := q.store.Txn(extended, &wire.TxnRequest{
		Compare: createdAt(p.key, 0),
		Success: []wire.RequestOp{
			{Put: &wire.PutRequest{Key: p.key, Value: value, Lease: lease}}, {Range: owner},
		},
		Failure: []wire.RequestOp{{Range: &wire.RangeRequest{Key: p.key}}, {Range: owner}},
	})
	if err != nil {
		return nil, nil, err
	}
	p.header, p.created, p.revision = r.Header, r.Succeeded, r.Header.GetRevision()
	if !p.created {
		own := r.Responses[0].GetResponseRange().Kvs[0]
		p.revision, p.value = own.CreateRevision, own.Value
	}
	p.first = r.Responses[1].GetResponseRange().Kvs[0].CreateRevision == p.revision
	err = ctx.Err() // only once, or a cancellation in between would fail the call and keep its key
	if err != nil && anonymous {
		q.dequeue(ctx, p)
	} else if err != nil && p.created && extended.Err() == nil { // under a prefix quota, even a late outcome arrives
		q.withdraw(ctx, p)
	}
	return admitted, p, err
}

// await blocks until no key is older than p. By then p itself may have been deleted; see lookup.
func (q *queue) await(ctx context.Context, p *entry) error {
	for !p.first {
		// Watch only the immediate predecessor, so that a deletion wakes a single waiter.
		r, err := q.store.Range(ctx, &wire.RangeRequest{
			Key: p.prefix, RangeEnd: prefixEnd(p.prefix), Limit: 1, KeysOnly: true, MaxCreateRevision: p.revision - 1,
			SortTarget: sortByCreation, SortOrder: sortDescend,
		})
		if err != nil {
			return err
		}
		if len(r.Kvs) == 0 {
			return nil
		}
		// Retry if the revision is compacted before the watch starts.
		err = q.awaitDelete(ctx, r.Kvs[0].Key, r.Header.Revision)
		if err != nil && !errors.Is(err, ErrWatchCanceled) {
			return err
		}
	}
	return nil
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

// lookup returns the key of p, or nil if it was deleted. A recreated key is a different entry at the end of the
// queue. It fails if the user may no longer write the key, and so could not release it.
func (q *queue) lookup(ctx context.Context, p *entry) (*pb.ResponseHeader, *mvccpb.KeyValue, error) {
	r, err := q.store.Range(ctx, &wire.RangeRequest{Key: p.key})
	if err != nil || len(r.Kvs) == 0 || r.Kvs[0].CreateRevision != p.revision {
		return r.Header, nil, err
	}
	return r.Header, r.Kvs[0], q.store.CheckPut(ctx, p.key)
}

// held returns a probe for whether key can be a queue entry that the caller may delete: it exists, has a lease and
// passes the further compares.
func (q *queue) held(ctx context.Context, key []byte, further []wire.Compare) release.Probe {
	return func(linearizable bool) bool {
		if len(key) > releaseKeyBytesMax {
			return false
		}
		leased := wire.Compare{Key: key, Result: compareNotEqual, Target: compareLease, Operand: wire.OperandLease}
		r, err := q.store.Txn(ctx, &wire.TxnRequest{
			Compare: append([]wire.Compare{leased}, further...),
			Success: []wire.RequestOp{{Range: &wire.RangeRequest{Key: key, CountOnly: true, Serializable: !linearizable}}},
		})
		return err == nil && r.Succeeded && q.store.CheckPut(ctx, key) == nil
	}
}

// removal returns a transaction that deletes the key of p, unless it has been recreated.
func (p *entry) removal() *wire.TxnRequest {
	return &wire.TxnRequest{
		Compare: createdAt(p.key, p.revision),
		Success: []wire.RequestOp{{Delete: &wire.DeleteRangeRequest{Key: p.key}}},
	}
}

// dequeue removes the entry of a cancelled or failed call, whose caller will not release it.
func (q *queue) dequeue(ctx context.Context, p *entry) {
	q.cleanUp(context.WithoutCancel(ctx), p, p.removal())
}

// withdraw removes the entry that a call created while it was being cancelled, unless the entry is first by now.
// The client may then hold it through a retry with the same lease. etcd keeps the key of such a call too.
func (q *queue) withdraw(ctx context.Context, p *entry) {
	noOlderKey := wire.Compare{
		Key: p.prefix, RangeEnd: prefixEnd(p.prefix),
		Result: compareGreater, Target: compareCreate, Operand: wire.OperandCreate, Int: p.revision - 1,
	}
	q.cleanUp(context.WithoutCancel(ctx), p, &wire.TxnRequest{
		Compare: []wire.Compare{noOlderKey},
		Failure: []wire.RequestOp{{Txn: p.removal()}},
	})
}

// cleanUp runs txn as root, because the caller may have lost its permission during the wait. txn can only delete the
// key that the caller was permitted to put.
func (q *queue) cleanUp(ctx context.Context, p *entry, txn *wire.TxnRequest) {
	err := q.store.RootTxn(ctx, txn)
	if err != nil && !errors.Is(err, propose.ErrStopped) {
		q.logger.Warn("the key of a wait that was given up remains until its lease ends",
			zap.ByteString("key", p.key), zap.Error(err))
	}
}

// status converts err as etcd does for these services: the underlying message with code Unknown. Only context errors
// keep their code, whether they come from the caller or from the wait for a leader.
func (q *queue) status(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ended := ctx.Err(); ended != nil {
		return status.FromContextError(ended).Err()
	}
	err = q.store.Status(err)
	if status.Convert(err).Message() == context.DeadlineExceeded.Error() {
		return err
	}
	return status.Error(codes.Unknown, status.Convert(err).Message())
}
