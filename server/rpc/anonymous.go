package rpc

import (
	"context"
	"errors"

	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// refuseAnonymous returns the error of a request without a user, or nil if authentication is disabled. Apply would
// refuse it too, but only after every member has written it to its log.
func (s *Server) refuseAnonymous(ctx context.Context) error {
	if !s.authTable().Enabled() {
		return nil
	}
	// This member may not yet have applied an "auth disable" that the caller has seen.
	err := s.m.Barrier(ctx, nil)
	for errors.Is(err, propose.ErrLeaderChanged) {
		err = s.m.Barrier(ctx, nil)
	}
	if err == nil && s.authTable().Enabled() {
		return auth.ErrUserEmpty
	}
	return err
}

// needsNoUser reports whether r holds nothing but empty transactions, which etcd executes for anyone.
func needsNoUser(table *auth.Table, r *wire.TxnRequest) bool {
	return table.Enabled() && apply.MayTxn(table, nil, r, auth.Identity{}) == nil
}
