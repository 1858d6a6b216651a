// Package adminsocket creates a member's admin socket and finds it from the data directory.
//
// The socket is outside the data directory, because many tools cannot copy one. Two things lead to it: a plain file in
// the member directory, and an optional symbolic link beside that directory.
package adminsocket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"sluice/internal/datadir"
	"sluice/internal/durable/smallfile"
)

// pathFile returns the file that holds the socket's path.
func pathFile(dataDir string) string {
	return filepath.Join(dataDir, "member", datadir.AdminSocketPath)
}

// Dial connects to the socket of a data directory. The directory's path may be longer than a socket address.
func Dial(ctx context.Context, dataDir string) (net.Conn, error) {
	path, reference, err := locate(dataDir)
	if err != nil {
		return nil, err
	}
	socket, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	// Any user can recreate a dead member's socket in a shared directory such as /tmp.
	if owner(socket) != owner(reference) && owner(socket) != os.Geteuid() {
		return nil, fmt.Errorf("socket %s and the reference to it belong to different users", path)
	}
	return new(net.Dialer).DialContext(ctx, "unix", path)
}

// locate returns the socket's path and the link or file that names it. The link comes first: older releases keep only
// that up to date.
func locate(dataDir string) (path string, reference fs.FileInfo, err error) {
	path = filepath.Join(dataDir, datadir.AdminLink)
	switch reference, err = os.Lstat(path); {
	case err == nil && reference.Mode()&fs.ModeSymlink != 0:
		path, err = filepath.EvalSymlinks(path)
		return path, reference, err
	case err == nil && reference.Mode()&fs.ModeSocket != 0:
		return path, reference, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", nil, err
	}
	if reference, err = os.Lstat(pathFile(dataDir)); err != nil {
		return "", nil, err
	}
	path, err = readPathFile(pathFile(dataDir))
	return path, reference, err
}

func readPathFile(file string) (string, error) {
	text, err := smallfile.Data.Read(file)
	return strings.TrimSuffix(string(text), "\n"), err
}

// IsOwn reports whether path is a socket in a private runtime directory, and this user's or root is asking. The check
// of the names keeps a remote member from directing requests to another program's socket.
func IsOwn(path string) bool {
	if !filepath.IsAbs(path) || filepath.Base(path) != datadir.AdminLink ||
		!strings.HasPrefix(filepath.Base(filepath.Dir(path)), runtimePrefix) {
		return false
	}
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSocket != 0 && (owner(info) == os.Geteuid() || os.Geteuid() == 0)
}
