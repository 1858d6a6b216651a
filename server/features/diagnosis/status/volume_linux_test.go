//go:build integration || long

package status

import (
	"fmt"
	"syscall"
	"testing"
)

func TestALowVolumeIsAFinding(t *testing.T) {
	t.Parallel()
	var volume syscall.Statfs_t
	must(t, syscall.Statfs(t.TempDir(), &volume))
	c := newCluster(t, three(t))
	first, low := c.Members[0], c.Members[2]
	low.Extra = append(low.Extra, fmt.Sprint("--volume-reserve-bytes=", 2*volume.Bavail*uint64(volume.Bsize)))
	must(t, c.Start(t.Context()))
	await(t, statusOf(first), 1, `m3 is running out of disk space: the data volume has .*#a-volume-is-nearly-full`)
	await(t, []string{"tune", "--advise", "--endpoint", first.Client}, 0, `m3 is running out of disk space`)
}
