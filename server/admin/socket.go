package admin

import (
	"context"
	"net"
	"strings"

	"sluice/server/features/audit"
)

type callerKey struct{}

// WithCaller lets the requests on a connection say who makes them; it is an http.Server's ConnContext.
func WithCaller(ctx context.Context, c net.Conn) context.Context {
	peer := peerOf(c)
	return context.WithValue(audit.WithSocket(ctx, strings.Trim(peer, "()")), callerKey{}, peer)
}

func callerOf(ctx context.Context) string {
	who, _ := ctx.Value(callerKey{}).(string)
	return who
}
