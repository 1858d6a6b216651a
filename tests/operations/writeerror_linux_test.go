//go:build long

package operations

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

func TestFirstFailedWriteToTheLogStopsTheMember(t *testing.T) {
	external.Need(t)
	t.Parallel()
	strace, err := exec.LookPath("strace")
	if err != nil {
		need.SkipMissing(t, err)
	}
	d := newCluster(t, testkit.Sluice(t)).Members[0]
	segment := filepath.Join(d.Dir, "member", "wal", "0000000000000000-0000000000000000.wal")
	// strace counts per thread, and a start needs fewer writes. Repeating the failed one would succeed.
	d.Under = []string{
		strace, "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-P", segment,
		"-e", "trace=pwrite64", "-e", "inject=pwrite64:error=EIO:when=20",
	}
	check(t, d.Start(t.Context()))
	client := connect(t, "", d)
	for puts := 0; err == nil; puts++ {
		if puts == 1000 {
			t.Fatal("every put succeeds")
		}
		ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
		_, err = client.Put(ctx, "k", "v")
		cancel()
	}
	awaitExitWith(t, "append to segment "+segment, d)
	awaitExitWith(t, "input/output error", d)
}
