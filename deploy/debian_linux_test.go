//go:build integration || long

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// Installs, upgrades, removes and purges the package with dpkg --root, which leaves the machine itself unchanged.
func TestDebianPackageKeepsDataAndSettings(t *testing.T) {
	needTools(t, "dpkg", "systemd-sysusers")
	old, upgrade := twoPackages(t)
	root := t.TempDir()
	dpkg := func(args ...string) string {
		t.Helper()
		return run(t, root, nil, "dpkg", append([]string{
			"--root=" + root, "--log=" + filepath.Join(root, "dpkg.log"), "--force-confdef",
			"--force-script-chrootless", "--force-depends", "--force-not-root", "--force-bad-path",
		}, args...)...)
	}
	text := func(name string) string { return string(read(t, filepath.Join(root, name))) }
	const settings, data = "etc/sluice/sluice.env", "var/lib/sluice/member/snap/db"
	write(t, filepath.Join(root, "var/lib/dpkg/status"), "")

	dpkg("--install", old)
	wantText(t, "the user database", text("etc/passwd"), "sluice:", ":/var/lib/sluice:")
	wantText(t, "the unit", text("lib/systemd/system/sluice.service"),
		"\nExecStart=/usr/bin/sluice\n", "\nDocumentation=file:/usr/share/doc/sluice/README.md\n")
	onlyMatch(t, root, "usr/share/doc/sluice/README.md")
	wantText(t, "the list of files", dpkg("--listfiles", "sluice"), "/copyright", "/changelog.gz", "/man1/sluice.1",
		"/completions/sluice", "/_sluice", "/sluice.fish")
	wantText(t, "the package's fields", dpkg("--status", "sluice"), "Recommends: ca-certificates")
	wantText(t, "the notices", text("usr/share/doc/sluice/THIRD-PARTY-NOTICES"), "go.etcd.io/raft/v3",
		"go.etcd.io/etcd/etcdctl/v3")
	wantText(t, "etcdctl", run(t, root, nil, "usr/lib/sluice/etcdctl", "version"), "etcdctl version: 3.7")
	if files := dpkg("--listfiles", "sluice"); strings.Contains(files, "/usr/bin/etcd") {
		t.Errorf("the package has a file of Debian's etcd packages:\n%s", files)
	}
	oldVersion := run(t, root, nil, "usr/bin/sluice", "--version")
	write(t, filepath.Join(root, settings), "ETCD_NAME=edited\n")
	write(t, filepath.Join(root, data), "stored keys")

	if out := dpkg("--install", upgrade); strings.Contains(out, "downgrading") {
		t.Errorf("the later commit's package has a lower version:\n%s", out)
	}
	if run(t, root, nil, "usr/bin/sluice", "--version") == oldVersion {
		t.Error("the upgrade kept the old program")
	}
	wantText(t, "the settings after an upgrade", text(settings), "ETCD_NAME=edited")

	dpkg("--remove", "sluice")
	wantText(t, "the settings after removal", text(settings), "ETCD_NAME=edited")
	dpkg("--purge", "sluice")
	wantText(t, "the data after a purge", text(data), "stored keys")
	wantText(t, "the user database after a purge", text("etc/passwd"), "sluice:")
	for _, name := range []string{"usr/bin/sluice", settings} {
		if _, err := os.Stat(filepath.Join(root, name)); !os.IsNotExist(err) {
			t.Errorf("%s remains after a purge: %v", name, err)
		}
	}
}

// twoPackages builds the working tree, and a later commit with other default settings.
func twoPackages(t *testing.T) (old, upgrade string) {
	t.Helper()
	url, _ := publishWorkingTree(t)
	clone := t.TempDir()
	run(t, clone, gitEnviron, "git", "clone", "--quiet", url, ".")
	old = onlyMatch(t, buildRelease(t, clone, "-arch", runtime.GOARCH), "*.deb")
	write(t, filepath.Join(clone, "deploy/sluice.env"), "ETCD_NAME=changed-default\n")
	later := fmt.Sprintf("GIT_COMMITTER_DATE=%d +0000", time.Now().Add(time.Minute).Unix())
	run(t, clone, append([]string{later}, gitEnviron...), "git", "commit", "--all", "--message=Change a default")
	return old, onlyMatch(t, buildRelease(t, clone, "-arch", runtime.GOARCH), "*.deb")
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
