package concurrency

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"sluice/server/rpc/lockpb"
)

var errSessionExpired = errors.New("mutex: session is expired")

// lockServer implements the Lock service.
type lockServer struct {
	lockpb.UnimplementedLockServer
	*queue
	gaveUp GaveUp
}

// GaveUp is told of a call that has ended while it waited. key and lease held the lock when the wait began.
type GaveUp func(ctx context.Context, waited time.Duration, key []byte, lease int64)

// NewLockServer returns the Lock service on top of store. gaveUp may be nil.
func NewLockServer(store Store, logger *zap.Logger, gaveUp GaveUp) lockpb.LockServer {
	return &lockServer{queue: &queue{store: store, logger: logger}, gaveUp: gaveUp}
}

// Lock blocks until the caller's lease holds the named lock.
func (s *lockServer) Lock(ctx context.Context, r *lockpb.LockRequest) (*lockpb.LockResponse, error) {
	p, err := s.acquire(ctx, claim{
		name: r.Name, lease: r.Lease, lock: true, unique: s.store.UniqueLockKeys(), lost: errSessionExpired,
		gaveUp: s.gaveUp,
	})
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &lockpb.LockResponse{Header: p.acquired, Key: p.key}, nil
}

// Unlock deletes the key without checking that it belongs to a lock.
func (s *lockServer) Unlock(ctx context.Context, r *lockpb.UnlockRequest) (*lockpb.UnlockResponse, error) {
	header, err := s.release(ctx, r.Key, nil)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &lockpb.UnlockResponse{Header: header}, nil
}
