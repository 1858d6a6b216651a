package concurrency

import (
	"context"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/internal/keyscan"
	"sluice/stages/wire"
)

// sessionTTL is the TTL, in seconds, of the lease granted to a caller that has none.
const sessionTTL = 60

// Enum values of etcdserverpb.Compare and RangeRequest.
const (
	compareEqual    = 0
	compareGreater  = 1
	compareNotEqual = 3
	compareCreate   = 1
	compareMod      = 2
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

// queuePrefix returns the key prefix of the named queue.
func queuePrefix(name []byte) []byte { return append(slices.Clip(name), '/') }

// oldest returns a request for the head of the queue.
func oldest(prefix []byte) *wire.RangeRequest {
	return &wire.RangeRequest{
		Key: prefix, RangeEnd: keyscan.End(prefix), Limit: 1, SortTarget: sortByCreation, SortOrder: sortAscend,
	}
}

// predecessor returns a request for the newest key of the queue that was created before revision.
func predecessor(prefix []byte, revision int64) *wire.RangeRequest {
	return &wire.RangeRequest{
		Key: prefix, RangeEnd: keyscan.End(prefix), Limit: 1, KeysOnly: true, MaxCreateRevision: revision - 1,
		SortTarget: sortByCreation, SortOrder: sortDescend,
	}
}

// createdAt compares a key's create revision, which is 0 for a missing key.
func createdAt(key []byte, revision int64) []wire.Compare {
	return []wire.Compare{{
		Key: key, Result: compareEqual, Target: compareCreate, Operand: wire.OperandCreate, Int: revision,
	}}
}

// modifiedAt compares a key's mod revision, which is 0 for a missing key.
func modifiedAt(key []byte, revision int64) []wire.Compare {
	return []wire.Compare{{
		Key: key, Result: compareEqual, Target: compareMod, Operand: wire.OperandMod, Int: revision,
	}}
}

// deleteIf returns a transaction that deletes key if the compares hold.
func deleteIf(key []byte, compares []wire.Compare) *wire.TxnRequest {
	return &wire.TxnRequest{Compare: compares, Success: []wire.RequestOp{{Delete: &wire.DeleteRangeRequest{Key: key}}}}
}

// session returns lease, or grants a new one if it is 0. The new lease is not kept alive.
func (q *queue) session(ctx context.Context, lease int64) (int64, error) {
	if lease != 0 {
		return lease, nil
	}
	return q.store.GrantLease(ctx, sessionTTL)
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
