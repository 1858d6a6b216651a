package main

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"sluice/server/config"
)

// program is an executable of the release.
type program struct {
	name   string
	module string // directory in the clone
	pkg    string
}

var programs = []program{
	{"sluice", ".", "./server/cmd/sluice"},
	{"etcdctl", "bench/oracle", "go.etcd.io/etcd/etcdctl/v3"}, // the version that the tests use
	{"etcdutl", "bench/oracle", "go.etcd.io/etcd/etcdutl/v3"},
}

const buildTags = "-tags=grpcnotrace"

// bundle is a directory with the release files of one architecture: the programs, the manual, the deployment files and
// the licence notices. The archives and the Debian package are all made from it.
type bundle struct {
	root string // of the clone
	dir  string
	arch string

	commit    string
	committed time.Time // used as every file's modification time, so that builds are reproducible
	modified  bool      // the clone has uncommitted changes
}

// newBundle builds the programs from the clone at root and assembles its bundle below work.
func newBundle(root, work, arch string) (*bundle, error) {
	b := &bundle{root: root, arch: arch, dir: filepath.Join(work, "sluice-"+config.Own+"-linux-"+arch)}
	executable := map[string]bool{}
	for _, p := range programs {
		path := filepath.Join(b.dir, p.name)
		build := goCommand(filepath.Join(root, p.module), "linux", arch,
			"build", "-trimpath", "-buildvcs=true", buildTags, "-ldflags=-s -w", "-o", path, p.pkg)
		if _, err := output(build); err != nil {
			return nil, err
		}
		executable[path] = true
	}
	if err := b.readCommit(filepath.Join(b.dir, "sluice")); err != nil {
		return nil, err
	}
	if err := b.copyDocuments(); err != nil {
		return nil, err
	}
	if err := b.writeShared(); err != nil {
		return nil, err
	}
	if err := writeNotices(root, arch, filepath.Join(b.dir, "THIRD-PARTY-NOTICES")); err != nil {
		return nil, err
	}
	return b, filepath.WalkDir(b.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() || executable[path] { // created with the umask applied
			err = os.Chmod(path, 0o755)
		}
		return errors.Join(err, os.Chtimes(path, b.committed, b.committed))
	})
}

// readCommit takes the commit from the program, so that the packages agree with --version.
func (b *bundle) readCommit(program string) error {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return err
	}
	recorded := map[string]string{}
	for _, s := range info.Settings {
		recorded[s.Key] = s.Value
	}
	b.commit, b.modified = recorded["vcs.revision"], recorded["vcs.modified"] == "true"
	if b.commit == "" {
		return errors.New("go build recorded no commit: build in a regular git clone, not a linked worktree")
	}
	if b.modified {
		fmt.Fprintln(os.Stderr, "warning: the clone has uncommitted changes; the version is marked dirty")
	}
	if b.committed, err = time.Parse(time.RFC3339, recorded["vcs.time"]); err != nil {
		return fmt.Errorf("read the commit time: %w", err)
	}
	return nil
}

// shared maps the files below the bundle's share directory to the arguments with which sluice prints them.
var shared = map[string][]string{
	"man/man1/sluice.1":                     {"help", "--man"},
	"bash-completion/completions/sluice":    {"completion", "bash"},
	"zsh/site-functions/_sluice":            {"completion", "zsh"},
	"fish/vendor_completions.d/sluice.fish": {"completion", "fish"},
}

// writeShared adds the man page and the completion scripts, laid out as below /usr/local/share.
func (b *bundle) writeShared() error {
	for name, args := range shared {
		cmd := command(b.root, filepath.Join(b.dir, "sluice"), args...)
		if runtime.GOOS != "linux" || runtime.GOARCH != b.arch { // the bundle's program cannot run here
			cmd = goCommand(b.root, runtime.GOOS, runtime.GOARCH,
				append([]string{"run", "-trimpath", buildTags, programs[0].pkg}, args...)...)
		}
		text, err := output(cmd)
		if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(b.dir, "share", name), []byte(text+"\n"), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// copyDocuments copies the manual and the deployment files. It takes only tracked files, so that local keys or data in
// those directories are never published.
func (b *bundle) copyDocuments() error {
	names, err := output(command(b.root, "git", "ls-files", "-z", "--",
		"README.md", "CHANGELOG.md", "LICENSE*", "docs", "deploy", ":!*.go", ":!deploy/release", ":!deploy/testdata"))
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(names, "\x00"), "\x00") {
		data, err := os.ReadFile(filepath.Join(b.root, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // an uncommitted deletion
		} else if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(b.dir, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
