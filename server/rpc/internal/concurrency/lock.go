package concurrency

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/server/rpc/lockpb"
	"sluice/stages/wire"
)

var errSessionExpired = errors.New("mutex: session is expired")

// lockServer implements the Lock service.
type lockServer struct {
	lockpb.UnimplementedLockServer
	*queue
}

// NewLockServer returns the Lock service on top of store.
func NewLockServer(store Store, logger *zap.Logger) lockpb.LockServer {
	return &lockServer{queue: &queue{store: store, logger: logger}}
}

// Lock blocks until the caller's lease holds the named lock.
func (s *lockServer) Lock(ctx context.Context, r *lockpb.LockRequest) (*lockpb.LockResponse, error) {
	admitted, p, err := s.enqueue(ctx, r.Name, r.Lease, nil)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	header, err := s.acquire(admitted, p)
	if err != nil {
		s.dequeue(ctx, p)
		return nil, s.status(ctx, err)
	}
	return &lockpb.LockResponse{Header: header, Key: p.key}, nil
}

// acquire waits until p is first in its queue, and returns the header of the request that observed this.
func (s *lockServer) acquire(ctx context.Context, p *entry) (*pb.ResponseHeader, error) {
	if p.first {
		return p.header, nil
	}
	if err := s.await(ctx, p); err != nil {
		return nil, err
	}
	header, own, err := s.lookup(ctx, p)
	if err == nil && own == nil {
		err = errSessionExpired
	}
	return header, err
}

// Unlock deletes the key without checking that it belongs to a lock.
func (s *lockServer) Unlock(ctx context.Context, r *lockpb.UnlockRequest) (*lockpb.UnlockResponse, error) {
	del := &wire.Request{DeleteRange: &wire.DeleteRangeRequest{Key: r.Key}}
	header, err := s.store.Release(ctx, del, r.Key, s.held(ctx, r.Key, nil))
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &lockpb.UnlockResponse{Header: header}, nil
}
