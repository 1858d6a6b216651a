//go:build integration || long

package cli

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sluice/tests/testkit/need"
)

// specialFiles returns the names of everything in dir that is neither a regular file nor a directory.
func specialFiles(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !entry.Type().IsRegular() {
			names = append(names, entry.Name())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// The cases share a data directory, so each starts on what the one before it left after SIGKILL.
func TestMemberNamedEtcdKeepsOnlyPlainFilesInItsDataDirectory(t *testing.T) {
	t.Parallel()
	const etcd = "/usr/local/bin/etcd"
	dir, client, peer := t.TempDir(), "http://"+need.Address(t), "http://"+need.Address(t)
	flags := []string{
		"--name=m", "--data-dir=data", "--listen-client-urls=" + client, "--advertise-client-urls=" + client,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer,
	}
	file := strings.NewReplacer("--", "", "=", ": ").Replace(strings.Join(flags, "\n")) + "\n"
	writeFile(t, dir, "plain.yaml", file)
	writeFile(t, dir, "link.yaml", file+"admin-socket-link: true\n")
	for _, c := range []struct {
		name, program, variable string
		args                    []string
		link                    bool
	}{
		{name: "first start", program: etcd, args: flags},
		{name: "own name", program: "/opt/etcd/sluice", args: flags, link: true},
		{name: "file", program: "etcd", args: []string{"--config-file=plain.yaml"}},
		{name: "flag", program: etcd, args: append([]string{"--admin-socket-link=true"}, flags...), link: true},
		{name: "variable", program: etcd, variable: "true", args: flags, link: true},
		{name: "key", program: etcd, args: []string{"--config-file=link.yaml"}, link: true},
		{name: "unusable variable", program: etcd, variable: "perhaps", args: flags},
	} {
		env := []string{"ETCD_ADMIN_SOCKET_LINK=" + c.variable}
		start := func(args ...string) *process {
			cmd := command(t, dir, env, args...)
			cmd.Args[0] = c.program
			return spawn(t, client, cmd)
		}
		wantFiles := func(when string) {
			var want []string
			if c.link {
				want = []string{"admin.sock"}
			}
			if got := specialFiles(t, filepath.Join(dir, "data")); !slices.Equal(got, want) {
				t.Errorf("%s, %s: special files %q, want %q", c.name, when, got, want)
			}
		}
		p := start(c.args...)
		p.await("successfully notified init daemon")
		wantFiles("running")
		for verb, want := range map[string]string{"tune": "flight-bytes", "status": "leader"} {
			out, err := command(t, dir, nil, verb, "--data-dir=data").CombinedOutput()
			if !strings.Contains(string(out), want) {
				t.Errorf("%s: the output of %s lacks %q (%v):\n%s", c.name, verb, want, err, out)
			}
		}
		p.stop(syscall.SIGKILL)
		wantFiles("killed")

		check := start(append([]string{"--check-config=all"}, c.args...)...)
		check.status()
		_, row, _ := strings.Cut(check.output(), "\nadmin-socket-link ")
		row, _, _ = strings.Cut(row, "\n")
		if !strings.HasSuffix(row, fmt.Sprint(" ", c.link)) {
			t.Errorf("%s: --check-config prints %q, want %t", c.name, row, c.link)
		}
	}
}
