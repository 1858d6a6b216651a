package admin

import (
	"context"
	"net"
	"strings"

	"sluice/server/access/auditing"
)

type callerKey struct{}

// WithCaller lets the requests on a connection say who makes them; it is an http.Server's ConnContext.
func WithCaller(ctx context.Context, c net.Conn) context.Context {
	peer := peerOf(c)
	ctx = context.WithValue(ctx, auditing.SocketKey{}, strings.Trim(peer, "()"))
	return context.WithValue(ctx, callerKey{}, peer)
}

func callerOf(ctx context.Context) string {
	who, _ := ctx.Value(callerKey{}).(string)
	return who
}
