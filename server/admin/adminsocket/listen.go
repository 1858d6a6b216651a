package adminsocket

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

	"sluice/internal/datadir"
	"sluice/internal/sockets"
)

// pathMax is the longest path of a unix socket, without its final zero.
const pathMax = len(syscall.RawSockaddrUnix{}.Path) - 1

var (
	errTooLong   = fmt.Errorf("the path of a unix socket has at most %d bytes", pathMax)
	errNotSocket = errors.New("path exists and is not a socket")
	errInUse     = errors.New("another process is listening on the socket")
)

// Options say where a member's socket goes.
type Options struct {
	DataDir string // locked by this process
	Path    string // of the socket; empty selects a private runtime directory
	NoLink  bool   // keep nothing beside the member directory, unless Path says so
	// Unreferenced, if set, is told why nothing in the data directory leads to the socket, which works all the same.
	Unreferenced func(error)
	// Network opens the socket; nil is the system's.
	Network sockets.Network
}

// Listen creates a socket that only its owner can open. It replaces a socket that no process listens on. Without a
// usable runtime directory, the socket takes the place of the link. Closing the listener removes the socket, the
// references to it and the runtime directory.
func (o Options) Listen(ctx context.Context) (net.Listener, error) {
	return o.listen(ctx, RuntimeParents())
}

func (o Options) listen(ctx context.Context, parents []string) (net.Listener, error) {
	// Old references are never followed: in a copied directory, they lead to the original's socket.
	_ = os.Remove(pathFile(o.DataDir)) // if it stays, creating the new one fails
	if err := removeIfType(o.link(), fs.ModeSocket|fs.ModeSymlink); err != nil && !o.NoLink {
		return nil, err
	}
	if o.Path != "" {
		return o.listenAtPath(ctx)
	}
	var err error
	for _, parent := range parents {
		var dir *runtimeDir
		if dir, err = createRuntimeDir(parent); err != nil {
			continue
		}
		var l net.Listener
		if l, err = o.bindReferenced(ctx, dir.socket(), dir.remove); err == nil {
			return l, nil
		}
	}
	if o.NoLink {
		return nil, fmt.Errorf("create the socket in a runtime directory: %w", err)
	}
	return o.bind(ctx, o.link())
}

func (o Options) listenAtPath(ctx context.Context) (net.Listener, error) {
	if filepath.Base(o.Path) == datadir.AdminLink && sameFile(filepath.Dir(o.Path), o.DataDir) {
		return o.bind(ctx, o.Path)
	}
	path, err := filepath.Abs(o.Path)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return o.bindReferenced(ctx, path, func() error { return nil })
}

// CheckPath finds the faults of a socket's path that show without binding it.
func CheckPath(path string) error {
	if info, err := os.Lstat(path); err == nil && info.Mode()&(fs.ModeSocket|fs.ModeSymlink) == 0 {
		return fmt.Errorf("%s: %w", path, errNotSocket)
	}
	if len(path) > pathMax {
		return fmt.Errorf("%s: %w", path, errTooLong)
	}
	return nil
}

func (o Options) link() string { return filepath.Join(o.DataDir, datadir.AdminLink) }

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
func (o Options) bind(ctx context.Context, path string) (net.Listener, error) {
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
	l, err := sockets.OrSystem(o.Network).Listen(ctx, new(net.ListenConfig), "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// bindReferenced listens on path and refers to it from the data directory. It calls release when it fails or the
// listener is closed.
func (o Options) bindReferenced(ctx context.Context, path string, release func() error) (net.Listener, error) {
	l, err := o.bind(ctx, path)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	closeAll := sync.OnceValue(func() error { return errors.Join(o.removeReferences(path), l.Close(), release()) })
	err = createPathFile(pathFile(o.DataDir), path)
	if !o.NoLink { // the link is enough, and needs no block on a full volume
		if err := os.Symlink(path, o.link()); err != nil {
			return nil, errors.Join(err, closeAll())
		}
	} else if err != nil && o.Unreferenced != nil {
		o.Unreferenced(err)
	}
	return &referencedListener{Listener: l, close: closeAll}, nil
}

// createPathFile does not create the member directory, by which etcd and scripts recognize an initialized member.
func createPathFile(file, socket string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(socket + "\n")
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	return nil
}

// removeReferences removes only those that lead to socket, because the data directory may have been replaced.
func (o Options) removeReferences(socket string) (err error) {
	if target, _ := os.Readlink(o.link()); target == socket {
		err = os.Remove(o.link())
	}
	if target, _ := readPathFile(pathFile(o.DataDir)); target == socket {
		err = errors.Join(err, os.Remove(pathFile(o.DataDir)))
	}
	return err
}

// referencedListener removes the references to its socket when it is closed.
type referencedListener struct {
	net.Listener
	close func() error
}

func (l *referencedListener) Close() error { return l.close() }

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
