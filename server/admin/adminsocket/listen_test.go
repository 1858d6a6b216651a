package adminsocket

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"sluice/internal/datadir"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shortDir returns a temporary directory whose path leaves room in a socket address.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "s")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	return dir
}

func listenUnder(ctx context.Context, dataDir string, parents []string) (net.Listener, error) {
	return Options{DataDir: dataDir}.listen(ctx, parents)
}

func listenAt(ctx context.Context, dataDir, path string) (net.Listener, error) {
	return Options{DataDir: dataDir, Path: path}.Listen(ctx)
}

func staleSocket(t *testing.T, path string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	check(t, err)
	l.SetUnlinkOnClose(false)
	check(t, l.Close())
}

func expectReachable(t *testing.T, dataDir string) {
	t.Helper()
	conn, err := Dial(t.Context(), dataDir)
	check(t, err)
	check(t, conn.Close())
}

func expectEntries(t *testing.T, dir string, want int) {
	t.Helper()
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != want {
		t.Fatalf("%s holds %v (%v), want %d entries", dir, entries, err, want)
	}
}

func expectMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Lstat(path)
	check(t, err)
	if info.Mode() != want {
		t.Errorf("%s has mode %v, want %v", path, info.Mode(), want)
	}
}

func TestSocketUsesFirstUsableRuntimeDirectory(t *testing.T) {
	parent, long := shortDir(t), filepath.Join(t.TempDir(), strings.Repeat("x", pathMax))
	check(t, os.Mkdir(long, 0o700))
	l, err := listenUnder(t.Context(), long, []string{filepath.Join(parent, "missing"), long, parent})
	check(t, err)
	expectReachable(t, long)
	expectEntries(t, parent, 1)
	expectMode(t, l.Addr().String(), fs.ModeSocket|0o600)
	expectMode(t, filepath.Dir(l.Addr().String()), fs.ModeDir|0o700)
	check(t, l.Close())
	expectEntries(t, parent, 0)
	expectEntries(t, long, 0)
}

func TestSocketFallsBackToDataDirectory(t *testing.T) {
	data := shortDir(t)
	l, err := listenUnder(t.Context(), data, []string{filepath.Join(data, "missing")})
	check(t, err)
	expectReachable(t, data)
	check(t, l.Close())
	expectEntries(t, data, 0)
}

func TestSweepRemovesOnlySocketsOfDeadMembers(t *testing.T) {
	parent, unrelated := shortDir(t), shortDir(t)
	staleSocket(t, filepath.Join(parent, runtimePrefix+"dead", datadir.AdminLink))
	staleSocket(t, filepath.Join(unrelated, datadir.AdminLink))
	check(t, os.Symlink(unrelated, filepath.Join(parent, runtimePrefix+"link")))
	dirs := []string{shortDir(t), shortDir(t), shortDir(t), shortDir(t)}
	var starting sync.WaitGroup
	for _, data := range dirs {
		starting.Go(func() {
			l, err := listenUnder(t.Context(), data, []string{parent})
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { check(t, l.Close()) })
		})
	}
	starting.Wait()
	for _, data := range dirs {
		expectReachable(t, data)
	}
	expectEntries(t, parent, len(dirs)+1)
	expectEntries(t, unrelated, 1)
}

func TestExplicitPathReplacesOnlyStaleSockets(t *testing.T) {
	t.Chdir(shortDir(t))
	data, other := shortDir(t), shortDir(t)
	staleSocket(t, "stale")
	for _, path := range []string{"stale", "new/dir/socket", filepath.Join(data, datadir.AdminLink)} {
		l, err := listenAt(t.Context(), data, path)
		check(t, err)
		expectMode(t, path, fs.ModeSocket|0o600)
		if _, err := listenAt(t.Context(), other, path); !errors.Is(err, errInUse) {
			t.Errorf("second member on %s: %v", path, err)
		}
		expectReachable(t, data)
		check(t, l.Close())
		expectEntries(t, data, 0)
	}
	check(t, os.WriteFile("file", nil, 0o600))
	for path, want := range map[string]error{"file": errNotSocket, strings.Repeat("x", pathMax): errTooLong} {
		if _, err := listenAt(t.Context(), data, path); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", path, err, want)
		}
	}
	expectMode(t, "file", 0o600)
}

func dataDirWithMember(t *testing.T) string {
	t.Helper()
	data := shortDir(t)
	check(t, os.Mkdir(filepath.Join(data, "member"), 0o700))
	return data
}

func TestSocketWithoutLinkIsFoundThroughTheMemberDirectory(t *testing.T) {
	for _, path := range []string{"", filepath.Join(shortDir(t), "socket")} {
		data := dataDirWithMember(t)
		check(t, os.Symlink("/left/by/a/crash", filepath.Join(data, datadir.AdminLink)))
		check(t, os.WriteFile(pathFile(data), []byte("/left/by/a/crash\n"), 0o600))
		l, err := Options{DataDir: data, Path: path, NoLink: true}.listen(t.Context(), []string{shortDir(t)})
		check(t, err)
		expectEntries(t, data, 1)
		expectMode(t, pathFile(data), 0o600)
		expectReachable(t, data)
		check(t, l.Close())
		expectEntries(t, filepath.Join(data, "member"), 0)
	}
}

func TestSocketWithoutLinkWorksIfItsPathCannotBeRecorded(t *testing.T) {
	var cause error
	// Without a member directory, the write fails as it does on a full volume.
	o := Options{DataDir: shortDir(t), NoLink: true, Unreferenced: func(err error) { cause = err }}
	l, err := o.listen(t.Context(), []string{shortDir(t)})
	check(t, err)
	conn, err := new(net.Dialer).DialContext(t.Context(), "unix", l.Addr().String())
	check(t, err)
	check(t, errors.Join(conn.Close(), l.Close()))
	if cause == nil {
		t.Error("the failure is not reported")
	}
}

func TestSocketWithoutLinkNeverFallsBackToDataDirectory(t *testing.T) {
	data := dataDirWithMember(t)
	if _, err := (Options{DataDir: data, NoLink: true}).listen(t.Context(), []string{"/missing/dir"}); err == nil {
		t.Error("listening without a runtime directory")
	}
	expectEntries(t, data, 1)
}

func TestSocketIsFoundAfterItsLinkIsDeleted(t *testing.T) {
	data := dataDirWithMember(t)
	l, err := listenUnder(t.Context(), data, []string{shortDir(t)})
	check(t, err)
	check(t, os.Remove(filepath.Join(data, datadir.AdminLink)))
	expectReachable(t, data)
	check(t, l.Close())
}

func TestLinkOfAnOlderReleaseWinsOverAStalePathFile(t *testing.T) {
	data := shortDir(t)
	l, err := listenUnder(t.Context(), data, []string{shortDir(t)})
	check(t, err)
	check(t, os.Mkdir(filepath.Join(data, "member"), 0o700))
	check(t, os.WriteFile(pathFile(data), []byte("/left/by/a/crash\n"), 0o600))
	expectReachable(t, data)
	check(t, l.Close())
}
