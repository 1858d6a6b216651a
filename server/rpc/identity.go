package rpc

import (
	"context"

	"google.golang.org/grpc/metadata"

	"sluice/server/access/caller"
	"sluice/server/access/privilege"
	"sluice/server/conn/clientconn"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/wire"
)

// gatewayKey marks a call that the gateway makes for an HTTP client. Such a call has no identity but its token.
const gatewayKey = "grpcgateway-accept"

// identity says who makes a call; nobody while authentication is off. The call may wait until this member
// has applied the login that issued a simple token, so no view may be held.
//
// Rule: contract/client-api.md sections 9.6 and 9.7.
func (s *Server) identity(ctx context.Context) (auth.Identity, error) {
	table := s.authTable()
	if !table.Enabled() {
		return auth.Identity{}, nil
	}
	if p, ok := admittedUser(ctx); ok {
		return table.Identify(p)
	}
	md, _ := metadata.FromIncomingContext(ctx)
	token, ok := tokenOf(md)
	who, err := auth.Identity{}, error(nil)
	if ok {
		who, err = s.resolve(ctx, table, token)
	} else if name, ok := s.commonName(ctx, md); ok {
		who = table.Known(name)
		caller.Identified(ctx, name, caller.Certificate)
	}
	if who.User != "" {
		if c := clientconn.FromContext(ctx); c != nil {
			c.SetUser(who.User)
		}
	}
	return who, err
}

// CheckAdmin refuses a caller who may not do what only root may; nobody while authentication is off. ctx is that of
// an HTTP request of the client URLs, or any other; token is what the caller has shown, "" for none.
func (s *Server) CheckAdmin(ctx context.Context, token string) error {
	return s.admin(WithToken(ctx, token))
}

func first(md metadata.MD, key string) (string, bool) {
	if v := md[key]; len(v) > 0 {
		return v[0], true
	}
	return "", false
}

// resolve returns the owner of a token.
func (s *Server) resolve(ctx context.Context, table *auth.Table, token string) (auth.Identity, error) {
	who, err := s.findToken(ctx, table, token)
	if err != nil {
		caller.LogInvalidToken(s.logger, token)
		return who, err
	}
	caller.Identified(ctx, who.User, caller.Token)
	if err := table.CheckLogin(who); err != nil { // a JWT cannot be forgotten, and root-only calls accept any revision
		caller.LogDenial(s.logger, table, who, nil, err)
		return auth.Identity{}, err
	}
	return who, nil
}

// tokenConfirmer is an optional extension of Member. Without it, a token whose login was applied late stays invalid.
type tokenConfirmer interface {
	ConfirmToken(ctx context.Context, token string)
}

func (s *Server) findToken(ctx context.Context, table *auth.Table, token string) (auth.Identity, error) {
	if who, ok := s.m.Tokens().Resolve(table, token); ok {
		return who, nil
	}
	if who, ok := s.resolveLocally(table, token); ok {
		return who, nil
	}
	index, ok := s.m.Tokens().Awaited(token)
	if !ok {
		return auth.Identity{}, auth.ErrInvalidToken
	}
	if index > s.m.AppliedIndex() {
		// A barrier covers every login that has returned. The index may never come: a restore begins a new log.
		_ = s.m.Barrier(ctx, nil) // if it fails, the client logs in again
	}
	if m, ok := s.m.(tokenConfirmer); ok {
		m.ConfirmToken(ctx, token)
	}
	if who, ok := s.m.Tokens().Resolve(s.authTable(), token); ok {
		return who, nil
	}
	return auth.Identity{}, auth.ErrInvalidToken
}

// commonName is the common name of the client's verified certificate, when that is how clients are known.
func (s *Server) commonName(ctx context.Context, md metadata.MD) (string, bool) {
	if !s.cfg.ClientCertAuth {
		return "", false
	}
	name, ok := caller.CertificateName(ctx)
	if ok && len(md[gatewayKey]) > 0 {
		caller.LogIgnoredCertificate(s.logger, name, s.authTable().Revision())
		return "", false
	}
	return name, ok
}

// admin refuses whoever may not do what only root may.
func (s *Server) admin(ctx context.Context) error { return s.adminOr(ctx, "") }

// adminOr is like admin, but also admits the users who have role.
func (s *Server) adminOr(ctx context.Context, role string) error {
	who, err := s.identity(ctx)
	if err != nil {
		return err
	}
	return privilege.Check(s.authTable(), who, role)
}

// clusterAdminOr is adminOr for a change of the whole cluster that apply does not check again. It first waits until
// this member has every revocation that has returned. Such a change needs a quorum anyway.
func (s *Server) clusterAdminOr(ctx context.Context, role string) error {
	if err := s.adminOr(ctx, role); err != nil {
		return err
	}
	if err := s.awaitRevocations(ctx); err != nil {
		return err
	}
	return s.adminOr(ctx, role)
}

// clusterAdmin is clusterAdminOr for root alone.
func (s *Server) clusterAdmin(ctx context.Context) error { return s.clusterAdminOr(ctx, "") }

// awaitRevocations passes a read barrier if authentication is enabled.
func (s *Server) awaitRevocations(ctx context.Context) error {
	if !s.authTable().Enabled() {
		return nil
	}
	return s.barrierForWrite(ctx)
}

// known refuses whoever is nobody.
func (s *Server) known(ctx context.Context) error {
	who, err := s.identity(ctx)
	if err != nil {
		return err
	}
	return s.authTable().CheckKnown(who)
}

// readView resolves the caller and acquires a view to check its rights on, and to read from.
func (s *Server) readView(ctx context.Context) (*apply.View, auth.Identity, error) {
	v := s.m.View()
	if !v.Auth.Enabled() {
		return v, auth.Identity{}, nil
	}
	v.Release()
	who, err := s.identity(ctx)
	if err != nil {
		return nil, who, err
	}
	return s.m.View(), who, nil
}

// unchanged fails when the rights that a read was checked with may have changed since.
func (s *Server) unchanged(who auth.Identity) error {
	if who.Revision == 0 {
		return nil
	}
	if t := s.authTable(); t.Enabled() && t.Revision() != who.Revision {
		return auth.ErrOldRevision
	}
	return nil
}

// checkReadTxn checks the rights of a read-only txn on all of its intervals, of both branches.
func checkReadTxn(t *auth.Table, who auth.Identity, r *wire.TxnRequest) error {
	if !t.Enabled() {
		return nil
	}
	return apply.MayTxn(t, nil, r, who) // only a put needs the leases
}
