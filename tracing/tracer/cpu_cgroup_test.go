package tracer

import (
	"testing"
	"testing/fstest"
)

func TestCPULimitFollowsALateMountAChangeAndAMove(t *testing.T) {
	root := fstest.MapFS{}
	k := kernelCounters{root: root}
	for i, step := range []struct {
		files map[string]string
		cores float64
	}{
		{map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "50000 100000\n"}, 0},
		{map[string]string{"proc/self/mountinfo": "30 24 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"}, 0.5},
		{map[string]string{"sys/fs/cgroup/a/cpu.max": "100000 100000\n"}, 1},
		{map[string]string{"proc/self/cgroup": "0::/b\n", "sys/fs/cgroup/b/cpu.max": "200000 100000\n"}, 2},
	} {
		setFiles(root, step.files)
		k.read(k.refreshAt)
		if k.cores != step.cores {
			t.Errorf("step %d: the limit is %g cores, want %g", i, k.cores, step.cores)
		}
	}
}
