package admin

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
)

// SocketName is the name of the link to the socket in the data directory.
const SocketName = "admin.sock"

// Dial connects to the socket of a data directory. It resolves the link itself, so the directory's path may be longer
// than a socket address. See SetDataDir for copied directories.
func Dial(ctx context.Context, dataDir string) (net.Conn, error) {
	path := filepath.Join(dataDir, SocketName)
	if link, err := os.Lstat(path); err == nil && link.Mode()&fs.ModeSymlink != 0 {
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return nil, err
		}
		// Any user can recreate the target of a stale link in a shared directory such as /tmp.
		if socket, err := os.Stat(path); err != nil {
			return nil, err
		} else if owner(socket) != owner(link) && owner(socket) != os.Geteuid() {
			return nil, fmt.Errorf("socket %s and the link to it belong to different users", path)
		}
	}
	return new(net.Dialer).DialContext(ctx, "unix", path)
}

type callerKey struct{}

// WithCaller lets the requests on a connection say who makes them; it is an http.Server's ConnContext.
func WithCaller(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, callerKey{}, peerOf(c))
}

func callerOf(ctx context.Context) string {
	who, _ := ctx.Value(callerKey{}).(string)
	return who
}
