// Package caller says who makes a call of gRPC or /admin/, and logs failures to identify or authorize a caller.
//
// Whoever wants to know the caller passes on a context from Track. The checks of tokens, passwords and certificates in
// server/rpc report their result to it with Identified.
package caller

import (
	"context"
	"crypto/tls"
	"sync/atomic"

	"sluice/server/internal/clientconn"
)

// Proof is how a user was identified.
type Proof string

// The proofs.
const (
	Token       Proof = "token"
	Password    Proof = "password"
	Certificate Proof = "certificate"
)

// Caller is who makes a call.
type Caller struct {
	User  string // empty if nobody was identified, as while authentication is off
	Proof Proof
	// CertificateName is the common name of the verified client certificate, whether or not it names the user.
	CertificateName string
}

type (
	trackKey struct{}
	tlsKey   struct{}
)

// Track returns the context for a call, and a function that returns what is known of its caller so far.
func Track(ctx context.Context) (context.Context, func() Caller) {
	latest := new(atomic.Pointer[Caller])
	return context.WithValue(ctx, trackKey{}, latest), func() (c Caller) {
		if known := latest.Load(); known != nil {
			c = *known
		}
		c.CertificateName, _ = CertificateName(ctx)
		return c
	}
}

// Identified records the user of a call, if the call is tracked.
func Identified(ctx context.Context, user string, proof Proof) {
	if latest, ok := ctx.Value(trackKey{}).(*atomic.Pointer[Caller]); ok {
		latest.Store(&Caller{User: user, Proof: proof})
	}
}

// WithTLS makes CertificateName work for a request that has not arrived on a client URL. state may be nil.
func WithTLS(ctx context.Context, state *tls.ConnectionState) context.Context {
	return context.WithValue(ctx, tlsKey{}, state)
}

// CertificateName returns the common name of the caller's certificate, if it has a verified one.
func CertificateName(ctx context.Context) (name string, ok bool) {
	var state *tls.ConnectionState
	if c := clientconn.FromContext(ctx); c != nil {
		state = c.TLS
	}
	if state == nil {
		state, _ = ctx.Value(tlsKey{}).(*tls.ConnectionState)
	}
	if state == nil || len(state.VerifiedChains) == 0 || len(state.VerifiedChains[0]) == 0 {
		return "", false
	}
	return state.VerifiedChains[0][0].Subject.CommonName, true
}
