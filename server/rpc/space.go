package rpc

import "context"

// spaceLimited is the optional part of a Member that can run out of disk space.
type spaceLimited interface {
	// KeepingUp returns a context that ends when the member has no room for its leader's entries.
	KeepingUp() context.Context
}

// keepingUp returns a context that ends when calls of m must go to another member.
func keepingUp(member Member, m *method) context.Context {
	limited, ok := member.(spaceLimited)
	if !ok || m.fence == fenceDiagnostic || m.fence == fenceLocal {
		return context.Background()
	}
	return limited.KeepingUp()
}
