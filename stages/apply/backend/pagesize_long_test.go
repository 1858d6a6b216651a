//go:build long

package backend

import (
	"os"
	"os/exec"
	"strconv"
	"testing"
)

// bbolt takes its page size from the kernel, and the size travels with backups and snapshots.
func TestWithOtherPageSizes(t *testing.T) {
	for _, size := range []int{4 << 10, 16 << 10, 64 << 10} {
		if size == newPageBytes {
			continue
		}
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.timeout=15m", "-test.skip=^TestWithOtherPageSizes$")
			cmd.Env = append(os.Environ(), pageSizeVariable+"="+strconv.Itoa(size))
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
