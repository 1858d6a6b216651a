package rpc

import (
	"context"
	"errors"

	"google.golang.org/grpc/metadata"

	"sluice/server/access/caller"
	"sluice/stages/apply/auth"
)

// admittedKey is the context key of the auth.Principal of a call that has been authenticated once and for all.
type admittedKey struct{}

// pinUser authenticates the caller and returns a context for the later steps of a long call. They are checked against
// the user's current permissions, and no longer depend on the token.
func (s *Server) pinUser(ctx context.Context) (context.Context, error) {
	who, err := s.identity(ctx)
	if err != nil || who.User == "" {
		return ctx, err
	}
	return context.WithValue(ctx, admittedKey{}, s.principal(ctx, s.authTable(), who)), nil
}

func admittedUser(ctx context.Context) (p auth.Principal, ok bool) {
	p, ok = ctx.Value(admittedKey{}).(auth.Principal)
	return p, ok
}

// principal returns the caller of a long call, whom table has admitted as who.
func (s *Server) principal(ctx context.Context, table *auth.Table, who auth.Identity) auth.Principal {
	if p, ok := admittedUser(ctx); ok {
		return p
	}
	if who.User == "" { // a certificate will name the user if authentication is enabled during the call
		p := auth.Principal{Unchecked: true}
		if s.cfg.ClientCertAuth && len(metadata.ValueFromIncomingContext(ctx, gatewayKey)) == 0 {
			p.Name, _ = caller.CertificateName(ctx)
		}
		return p
	}
	md, _ := metadata.FromIncomingContext(ctx)
	if _, ok := tokenOf(md); ok {
		return table.LoggedIn(who.User)
	}
	return auth.Principal{Name: who.User}
}

// retryAdmitted repeats a step of an admitted call that raced with a change of users or roles. Such a step had no
// effect, and its next attempt uses the new auth revision.
func retryAdmitted[R any](ctx context.Context, step func() (R, error)) (R, error) {
	for {
		result, err := step()
		if _, admitted := admittedUser(ctx); !admitted || !errors.Is(err, auth.ErrOldRevision) || ctx.Err() != nil {
			return result, err
		}
	}
}
