package admin

import (
	"context"
	"net"
	"strings"

	"sluice/server/internal/adminsocket"
	"sluice/server/internal/audit"
)

// SocketName is the name of the link to the socket in the data directory.
const SocketName = adminsocket.Name

// Dial connects to the socket of a data directory, whose path may be longer than a socket address. See SetDataDir for
// copied directories.
func Dial(ctx context.Context, dataDir string) (net.Conn, error) {
	return adminsocket.Dial(ctx, dataDir)
}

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
