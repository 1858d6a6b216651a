package admin

import (
	"context"
	"net"

	"sluice/server/internal/adminsocket"
)

// Listen creates the socket in a private runtime directory and links to it from a data directory that this process
// has locked. If that is impossible, it creates the socket in the data directory itself. Only the owner can open the
// socket. Closing the listener removes socket, link and runtime directory.
func Listen(ctx context.Context, dataDir string) (net.Listener, error) {
	return adminsocket.Options{DataDir: dataDir}.Listen(ctx)
}

// ListenAt is like Listen with the socket at path. It creates missing parent directories and replaces a socket that
// no process listens on. If path is SocketName in the data directory, there is no link.
func ListenAt(ctx context.Context, dataDir, path string) (net.Listener, error) {
	return adminsocket.Options{DataDir: dataDir, Path: path}.Listen(ctx)
}
