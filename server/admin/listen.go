package admin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// pathMax is the longest path of a unix socket, without its final zero.
const pathMax = len(syscall.RawSockaddrUnix{}.Path) - 1

var (
	errTooLong   = fmt.Errorf("the path of a unix socket has at most %d bytes", pathMax)
	errNotSocket = errors.New("path exists and is not a socket")
	errInUse     = errors.New("another process is listening on the socket")
)

// Listen creates the socket in a private runtime directory and links to it from a data directory that this process
// has locked. If that is impossible, it creates the socket in the data directory itself. Only the owner can open the
// socket. Closing the listener removes socket, link and runtime directory.
func Listen(ctx context.Context, dataDir string) (net.Listener, error) {
	return listenUnder(ctx, dataDir, runtimeParents())
}

// ListenAt is like Listen with the socket at path. It creates missing parent directories and replaces a socket that
// no process listens on. If path is SocketName in the data directory, there is no link.
func ListenAt(ctx context.Context, dataDir, path string) (net.Listener, error) {
	link, err := clearLink(dataDir)
	if err != nil {
		return nil, err
	}
	if filepath.Base(path) == SocketName && sameFile(filepath.Dir(path), dataDir) {
		return bind(ctx, path)
	}
	if path, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return bindLinked(ctx, path, link, func() error { return nil })
}

func listenUnder(ctx context.Context, dataDir string, parents []string) (net.Listener, error) {
	link, err := clearLink(dataDir)
	if err != nil {
		return nil, err
	}
	for _, parent := range parents {
		dir, err := createRuntimeDir(parent)
		if err != nil {
			continue
		}
		if l, err := bindLinked(ctx, dir.socket(), link, dir.remove); err == nil {
			return l, nil
		}
	}
	return bind(ctx, link)
}

// clearLink removes an old link or socket from the data directory and returns its path. It never follows the link: in
// a copied directory, the target belongs to the original.
func clearLink(dataDir string) (string, error) {
	link := filepath.Join(dataDir, SocketName)
	return link, removeIfType(link, fs.ModeSocket|fs.ModeSymlink)
}

// removeIfType removes path if it has one of the given types. A missing path is not an error.
func removeIfType(path string, types fs.FileMode) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&types == 0:
		return fmt.Errorf("%s: %w", path, errNotSocket)
	}
	return os.Remove(path)
}

// bind listens on path, replacing a stale socket.
func bind(ctx context.Context, path string) (net.Listener, error) {
	if len(path) > pathMax {
		return nil, fmt.Errorf("listen on %s: %w", path, errTooLong)
	}
	if info, err := os.Lstat(path); err == nil && info.Mode()&fs.ModeSocket != 0 {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if err == nil {
			err = errors.Join(errInUse, conn.Close())
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return nil, fmt.Errorf("listen on %s: %w", path, err)
		}
	}
	if err := removeIfType(path, fs.ModeSocket); err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// bindLinked listens on path and points link at it. It calls release when it fails or the listener is closed.
func bindLinked(ctx context.Context, path, link string, release func() error) (net.Listener, error) {
	l, err := bind(ctx, path)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	if err := os.Symlink(path, link); err != nil {
		return nil, errors.Join(err, l.Close(), release())
	}
	return &linkedListener{Listener: l, close: sync.OnceValue(func() error {
		var err error
		if target, _ := os.Readlink(link); target == path { // the data directory may have been replaced
			err = os.Remove(link)
		}
		return errors.Join(err, l.Close(), release())
	})}, nil
}

// linkedListener removes its link when it is closed.
type linkedListener struct {
	net.Listener
	close func() error
}

func (l *linkedListener) Close() error { return l.close() }

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
