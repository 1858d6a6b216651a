//go:build long

package kubeadm

import (
	"context"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// kubectl stands in for the two commands that docs/undo.md uses.
const kubectl = `kubectl() {
	case "$1 $2" in
	"patch pv")
		curl -fsSo /dev/null -X PATCH -H 'Content-Type: application/merge-patch+json' \
			-d "$5" "$API/persistentvolumes/$3" ;;
	"delete namespace")
		curl -fsSo /dev/null -X DELETE "$API/namespaces/$3"
		while curl -fso /dev/null "$API/namespaces/$3"; do sleep 0.2; done ;;
	*) return 1 ;;
	esac
}
`

// follow executes a block of docs/undo.md with the test's archive and member, and returns its output and exit status.
// The pairs of strings replace the page's examples.
func (c controlPlane) follow(script string, pairs ...string) (string, int) {
	c.Helper()
	if script == "" {
		c.Fatal("the page lacks a block of commands")
	}
	bin := c.TempDir()
	check(c, os.Symlink(testkit.Sluice(c), filepath.Join(bin, "sluice")))
	check(c, os.Symlink(need.Oracle(c).Etcdctl, filepath.Join(bin, "etcdctl")))
	api, err := url.Parse(c.api.URL)
	check(c, err)
	asAdministrator := httputil.NewSingleHostReverseProxy(api)
	asAdministrator.Transport = c.api.Client.Transport
	proxy := httptest.NewServer(asAdministrator)
	defer proxy.Close()

	pairs = append(pairs, "s3://backups/prod", c.archive, "127.0.0.1:2379", c.member.Client)
	script = strings.NewReplacer(pairs...).Replace(script)
	cmd := exec.CommandContext(testkit.Within(c, waitTimeout), "bash", "-eo", "pipefail", "-c", kubectl+script)
	cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "TMPDIR=" + c.TempDir(), "API=" + proxy.URL + "/api/v1"}
	cmd.Dir = c.dir
	out, _ := cmd.CombinedOutput()
	c.Logf("%s\n%s", strings.TrimSpace(script), out)
	return string(out), cmd.ProcessState.ExitCode()
}

// expect is follow with the exit status and the patterns that the output must have.
func (c controlPlane) expect(code int, script string, patterns ...string) string {
	c.Helper()
	out, got := c.follow(script)
	if got != code {
		c.Errorf("got exit status %d, want %d: %s", got, code, script)
	}
	c.wantRows(out, patterns...)
	return out
}

func (c controlPlane) wantRows(out string, patterns ...string) {
	c.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(out) {
			c.Errorf("the output lacks %q", pattern)
		}
	}
}

// awaitKeys waits until the store has this many keys with a prefix, and returns its revision.
func (c controlPlane) awaitKeys(store *clientv3.Client, prefix string, count int64) (revision int64) {
	c.Helper()
	eventually(c, func(ctx context.Context) error {
		got, err := store.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			return err
		}
		revision = got.Header.Revision
		if got.Count != count {
			return fmt.Errorf("%s has %d keys, want %d", prefix, got.Count, count)
		}
		return nil
	})
	return revision
}

// awaitArchived waits until the archive has a revision.
func (c controlPlane) awaitArchived(revision int64) {
	c.Helper()
	eventually(c, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, testkit.Sluice(c), "history", "none", "--from", c.archive).CombinedOutput()
		if match := regexp.MustCompile(`and revision (\d+)`).FindSubmatch(out); err == nil && match != nil {
			if last, _ := strconv.ParseInt(string(match[1]), 10, 64); last >= revision {
				return nil
			}
		}
		return fmt.Errorf("the archive lacks revision %d: %s", revision, out)
	})
}
