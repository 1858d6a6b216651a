// Package concurrency implements etcd's Lock and Election services on top of the key-value API.
//
// Both use a queue: the keys under a name, ordered by create revision. The oldest key holds the lock or leads. When
// its owner deletes it or its lease expires, the next key takes over. All state is in the store, so any member can
// serve any call, and a waiter lost in a crash blocks the queue only until its lease expires.
//
// # One holder
//
// A key is made of the name and the lease, so a call shares it with its retries. A late release must not end the
// caller's next hold. Resign names the create revision. Unlock names only the key, so Lock adds a random suffix to each
// key that it creates, if every member can find such a key. Repeating a release until it succeeds is then always safe.
//
// A caller that locks again without that may still have its key, and shares it with the next hold.
// A write of an abandoned call can commit at any time. Four rules keep it from harming the other calls:
//
//  1. Lock and Campaign put the key even if it exists. The resulting mod revision is the call's mark.
//  2. A failed call withdraws the key only if it still has that mark. If the call did not create the key, it also
//     leaves it at the head of the queue, where an earlier call may have returned it as held.
//  3. Unlock and Resign read the key linearizably, and delete it only if it has not been marked since.
//  4. A waiter whose key another call has withdrawn enqueues again. One whose key was deleted on purpose fails.
//
// A request that reaches a member only after its retry, and well ahead of its own cancellation, looks like a new
// call. A Lock then leaves its key, and an Unlock releases the current hold if that has the same key.
// The member and the proxy therefore look for a cancellation in the client's socket; see clientconn.CatchUp.
// The proxy also gives each Unlock a revision; see clientapi.UnlockAsOfKey.
package concurrency

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/stages/watch"
	"sluice/stages/wire"
)

// Store is the key-value API under the services. Except for Stat and RootTxn, requests run as the user in ctx and
// pass the same checks as a client's. Responses are non-nil even on error.
type Store interface {
	// Admit verifies the credentials in ctx. Requests with the returned context run with the user's current
	// permissions, even after the token has expired. An outdated token is detected only by a request with ctx.
	Admit(ctx context.Context) (admitted context.Context, err error)
	// CheckPut verifies that the user may write key.
	CheckPut(ctx context.Context, key []byte) error
	Range(ctx context.Context, r *wire.RangeRequest) (*pb.RangeResponse, error)
	// Stat reads the state of key linearizably. It needs no permission, and load is no reason to refuse it.
	Stat(ctx context.Context, key []byte) (KeyState, error)
	Release(ctx context.Context, r Removal) (*pb.TxnResponse, error)
	Txn(ctx context.Context, r *wire.TxnRequest) (*pb.TxnResponse, error)
	// RootTxn runs a clean-up with root permissions. Load is no reason to refuse it.
	RootTxn(ctx context.Context, r *wire.TxnRequest) error
	GrantLease(ctx context.Context, ttlSeconds int64) (id int64, err error)
	Watch(ctx context.Context, r watch.CreateRequest) (Watcher, error)
	// UniqueLockKeys reports whether every member finds a lock's key that has a suffix.
	UniqueLockKeys() bool
	// Status converts an error of the other methods to a gRPC status error.
	Status(err error) error
}

// KeyState describes a key. It is zero for a missing one.
type KeyState struct {
	CreateRevision, ModRevision int64
	Leased                      bool
}

// Removal is the deletion of an Unlock or Resign call.
type Removal struct {
	Key       []byte
	Txn       *wire.TxnRequest // compares and deletes only Key
	Held      bool             // Key can be a queue entry, so load is no reason to refuse a user who may delete it
	WriteOnly bool             // the user needs no permission to read Key
}

// Watcher is an open watch. The caller must close it.
type Watcher interface {
	// Next waits for at least one event. It also returns the header of the response that carried the events.
	Next(ctx context.Context) (*pb.ResponseHeader, []*mvccpb.Event, error)
	Close()
}

// ErrWatchCanceled is returned by Watcher.Next if the watched revision was compacted.
var ErrWatchCanceled = errors.New("rpc: the watch was cancelled")
