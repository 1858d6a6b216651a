package concurrency

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"sluice/internal/clientapi"
	"sluice/internal/keyscan"
	"sluice/internal/text"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

const (
	// releaseKeyBytesMax is the longest key whose release bypasses admission, and so the memory limit.
	releaseKeyBytesMax = 4 << 10
	// markedAttemptsMax is how often a release requires an unchanged mod revision. It then compares only the create
	// revision, so that a stream of Proclaim calls cannot starve it.
	markedAttemptsMax = 3
	// withdrawAttemptsMax times the request timeout is the longest outage that a withdrawal outlasts.
	withdrawAttemptsMax = 8
)

// ended is ctx.Err, but does not depend on the deadline's timer, which fires late in a process that was paused.
func ended(ctx context.Context) error {
	err := ctx.Err()
	if deadline, ok := ctx.Deadline(); err == nil && ok && time.Until(deadline) <= 0 {
		return context.DeadlineExceeded
	}
	return err
}

// release deletes key for Unlock or Resign, as it was when the call read it. A deletion that commits late therefore
// spares a key that has since been recreated or marked. created is the create revision that key must have, or nil for
// the current one. Without it, the caller needs no permission to read.
func (q *queue) release(ctx context.Context, key []byte, created *int64) (*pb.ResponseHeader, error) {
	writeOnly := created == nil
	for attempt := 1; ; attempt++ {
		state, err := q.store.Stat(ctx, key)
		if err == nil {
			err = ended(ctx) // the read may already show the next hold of a caller that has given up
		}
		if err != nil {
			return nil, err
		}
		if created == nil {
			created = &state.CreateRevision
			if createdAfterCall(ctx, state) {
				created = new(int64) // matches no key
			}
		}
		same := state.CreateRevision == *created
		guarded := same && attempt <= markedAttemptsMax
		compares := createdAt(key, *created)
		if guarded {
			compares = modifiedAt(key, state.ModRevision)
		}
		r, err := q.store.Release(ctx, Removal{
			Key: key, Txn: deleteIf(key, compares), WriteOnly: writeOnly,
			Held: same && state.Leased && len(key) <= releaseKeyBytesMax,
		})
		// If the key was written since the read, the caller is still waiting for its release.
		if err != nil || r.Succeeded || !guarded {
			return r.Header, err
		}
	}
}

// createdAfterCall reports whether a key is newer than the revision that a proxy has given to the call.
func createdAfterCall(ctx context.Context, state KeyState) bool {
	return slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, clientapi.UnlockAsOfKey), func(value string) bool {
		revision, err := strconv.ParseInt(value, 10, 64)
		return err == nil && state.CreateRevision > revision
	})
}

// withdraw removes the key of a failed call, whose caller will not release it. It runs as root, because the caller may
// have lost its permission during the wait.
func (q *queue) withdraw(ctx context.Context, p *entry) {
	if p.revision == 0 || p.borrowed { // a borrowed mark is for its own call to withdraw
		return
	}
	var err error
	for range withdrawAttemptsMax {
		err = q.store.RootTxn(context.WithoutCancel(ctx), p.withdrawal())
		if err == nil || errors.Is(err, propose.ErrStopped) {
			return
		}
		if ctx.Err() == nil { // the caller is waiting for its error
			break
		}
	}
	q.logger.Warn("the key of a wait that was given up remains until its lease ends",
		zap.String("key", text.Clip(p.key)), zap.Error(err))
}

// withdrawal returns a transaction that deletes the key of p unless another call may have returned it as held. It is
// safe however late it commits.
func (p *entry) withdrawal() *wire.TxnRequest {
	removal := deleteIf(p.key, modifiedAt(p.key, p.mark))
	if p.created {
		return removal
	}
	noOlderKey := wire.Compare{
		Key: p.prefix, RangeEnd: keyscan.End(p.prefix),
		Result: compareGreater, Target: compareCreate, Operand: wire.OperandCreate, Int: p.revision - 1,
	}
	return &wire.TxnRequest{Compare: []wire.Compare{noOlderKey}, Failure: []wire.RequestOp{{Txn: removal}}}
}
