// Package concurrency implements etcd's Lock and Election services on top of the key-value API.
//
// Both use a queue: the keys under a name, ordered by create revision. The oldest key holds the lock or leads. When
// its owner deletes it or its lease expires, the next key takes over. All state is in the store, so any member can
// serve any call, and a waiter lost in a crash blocks the queue only until its lease expires.
package concurrency

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/server/rpc/internal/release"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// Store is the key-value API under the services. Except for RootTxn, requests run as the user in ctx and pass the
// same checks as a client's. Responses are non-nil even on error.
type Store interface {
	// Admit verifies the credentials in ctx. Requests with the returned context run with the user's current
	// permissions, even after the token has expired. An outdated token is detected only by a request with ctx.
	Admit(ctx context.Context) (admitted context.Context, err error)
	// CheckPut verifies that the user may write key.
	CheckPut(ctx context.Context, key []byte) error
	Range(ctx context.Context, r *wire.RangeRequest) (*pb.RangeResponse, error)
	// Release runs a DeleteRange or Txn that deletes key. If held is true, load is no reason to refuse it.
	Release(ctx context.Context, r *wire.Request, key []byte, held release.Probe) (*pb.ResponseHeader, error)
	Txn(ctx context.Context, r *wire.TxnRequest) (*pb.TxnResponse, error)
	// RootTxn runs a clean-up with root permissions. Load is no reason to refuse it.
	RootTxn(ctx context.Context, r *wire.TxnRequest) error
	GrantLease(ctx context.Context, ttlSeconds int64) (id int64, err error)
	Watch(ctx context.Context, r watch.CreateRequest) (Watcher, error)
	// Status converts an error of the other methods to a gRPC status error.
	Status(err error) error
}

// Watcher is an open watch. The caller must close it.
type Watcher interface {
	// Next waits for at least one event. It also returns the header of the response that carried the events.
	Next(ctx context.Context) (*pb.ResponseHeader, []*mvccpb.Event, error)
	Close()
}

// ErrWatchCanceled is returned by Watcher.Next if the watched revision was compacted.
var ErrWatchCanceled = errors.New("rpc: the watch was cancelled")
