package rpc

import (
	"context"
	"errors"

	"sluice/stages/apply/auth"
)

// admittedKey is the context key of the user name of a call that has been authenticated once and for all.
type admittedKey struct{}

// pinUser authenticates the caller and returns a context for the later steps of a long call. They are checked against
// the user's current permissions, and no longer depend on the token.
func (s *Server) pinUser(ctx context.Context) (context.Context, error) {
	who, err := s.identity(ctx)
	if err != nil || who.User == "" {
		return ctx, err
	}
	return context.WithValue(ctx, admittedKey{}, who.User), nil
}

func admittedUser(ctx context.Context) (name string, ok bool) {
	name, ok = ctx.Value(admittedKey{}).(string)
	return name, ok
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
