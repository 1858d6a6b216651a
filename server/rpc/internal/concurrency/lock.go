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

// GaveUp is told of a call that has ended while it waited. key and lease hold the lock now.
type GaveUp func(ctx context.Context, waited time.Duration, key []byte, lease int64)

// NewLockServer returns the Lock service on top of store. gaveUp may be nil.
func NewLockServer(store Store, logger *zap.Logger, gaveUp GaveUp) lockpb.LockServer {
	return &lockServer{queue: &queue{store: store, logger: logger}, gaveUp: gaveUp}
}

// Lock blocks until the caller's lease holds the named lock.
func (s *lockServer) Lock(ctx context.Context, r *lockpb.LockRequest) (*lockpb.LockResponse, error) {
	began := time.Now()
	p, err := s.acquire(ctx, claim{
		name: r.Name, lease: r.Lease, lock: true, unique: s.store.UniqueLockKeys(), lost: errSessionExpired,
	})
	if err != nil {
		s.reportHolder(ctx, r.Name, time.Since(began))
		return nil, s.status(ctx, err)
	}
	return &lockpb.LockResponse{Header: p.acquired, Key: p.key}, nil
}

// reportHolder tells gaveUp who holds a lock, if the caller has waited in vain. A shorter wait was only an attempt.
func (s *lockServer) reportHolder(ctx context.Context, name []byte, waited time.Duration) {
	if s.gaveUp == nil || waited < time.Second || ended(ctx) == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	head := oldest(queuePrefix(name))
	head.Serializable = true
	if r, err := s.store.Range(ctx, head); err == nil && len(r.Kvs) > 0 {
		s.gaveUp(ctx, waited, r.Kvs[0].Key, r.Kvs[0].Lease)
	}
}

// Unlock deletes the key without checking that it belongs to a lock.
func (s *lockServer) Unlock(ctx context.Context, r *lockpb.UnlockRequest) (*lockpb.UnlockResponse, error) {
	header, err := s.release(ctx, r.Key, nil)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &lockpb.UnlockResponse{Header: header}, nil
}
