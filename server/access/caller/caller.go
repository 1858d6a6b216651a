// Package caller says who makes a call of gRPC or /admin/, and logs failures to identify or authorize a caller.
//
// Whoever wants to know the caller passes on a context from Track. The checks of tokens, passwords and certificates in
// server/rpc report their result to it with Identified.
package caller

import (
	"context"
	"crypto/tls"
	"sync"

	"sluice/server/conn/clientconn"
)

// Proof is how a user was identified.
type Proof string

// The proofs.
const (
	Token       Proof = "token"
	Password    Proof = "password"
	Certificate Proof = "certificate"
)

type (
	trackKey struct{}
	tlsKey   struct{}
)

// Tracker is a context that learns the user of a call.
type Tracker struct {
	context.Context
	mu    sync.Mutex // guards the fields below
	user  string
	proof Proof
}

// Value implements context.Context.
func (t *Tracker) Value(key any) any {
	if key == (trackKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// AfterFunc uses the transport's implementation if there is one, which saves a goroutine for each derived context.
func (t *Tracker) AfterFunc(f func()) (stop func() bool) {
	if inner, ok := t.Context.(interface{ AfterFunc(func()) func() bool }); ok {
		return inner.AfterFunc(f)
	}
	return context.AfterFunc(t.Context, f)
}

// User returns the user who was last identified.
func (t *Tracker) User() (string, Proof) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.user, t.proof
}

// Track returns the context for a call, and a function that returns its user so far, or "". A call that is
// tracked already keeps its Tracker.
func Track(ctx context.Context) (context.Context, func() string) {
	t, ok := ctx.Value(trackKey{}).(*Tracker)
	if !ok {
		t = &Tracker{Context: ctx}
		ctx = t
	}
	return ctx, func() string {
		user, _ := t.User()
		return user
	}
}

// Identified records the user of a call, if the call is tracked.
func Identified(ctx context.Context, user string, proof Proof) {
	if t, ok := ctx.Value(trackKey{}).(*Tracker); ok {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.user, t.proof = user, proof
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
