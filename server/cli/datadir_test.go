package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestKilledMemberWithoutLinkLeavesNothingBesideItsDirectory(t *testing.T) {
	const ready = "successfully notified init daemon"
	dir, env := t.TempDir(), []string{"ETCD_ADMIN_SOCKET_LINK=false"}
	tune := func(args ...string) string {
		t.Helper()
		out, err := command(t, dir, nil, append([]string{"tune", "--data-dir=data"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("tune %q: %v\n%s", args, err, out)
		}
		return string(out)
	}
	p := launch(t, dir, env, "http")
	p.await(ready)
	tune("--save", "flight-bytes=3MiB")
	p.stop(syscall.SIGKILL)

	p = launch(t, dir, env, "http")
	p.await(ready)
	if out := tune("flight-bytes"); !strings.Contains(out, "3MiB") {
		t.Errorf("the saved value is lost:\n%s", out)
	}
	p.stop(syscall.SIGKILL)

	if err := os.Rename(filepath.Join(dir, "data", "member"), filepath.Join(dir, "member.old")); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(filepath.Join(dir, "data")); err != nil || len(left) > 0 {
		t.Errorf("the data directory holds %v (%v)", left, err)
	}
}
