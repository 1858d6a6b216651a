// Package system proposes the entries that a member writes about itself: its alarms and its attributes. It also
// times proposals for the metrics.
package system

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// Store provides the applied membership, permissions and alarms.
type Store interface {
	Tables() apply.Tables
}

// Proposer sends a request through consensus and waits for its result.
type Proposer interface {
	Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error)
}

// AsRoot wraps one of the server's own requests so that it passes every permission check.
func AsRoot(store Store, req *pb.InternalRaftRequest) *wire.Request {
	root := store.Tables().Auth.Root()
	return &wire.Request{Other: req, Username: root.User, AuthRevision: root.Revision}
}
