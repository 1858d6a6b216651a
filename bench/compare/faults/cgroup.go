package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

const (
	cgroupRootV1 = "/sys/fs/cgroup/cpu"
	cgroupRootV2 = "/sys/fs/cgroup"
	// periodMicroseconds is the kernel's default period of a CPU quota.
	periodMicroseconds = 100_000
)

// cgroup is a control group that limits one member's CPU time.
type cgroup struct {
	dir                  string
	quotaFile, unlimited string
}

func newCgroup(millicores int) (*cgroup, error) {
	root, g := cgroupRootV1, &cgroup{quotaFile: "cpu.cfs_quota_us", unlimited: "-1"}
	_, err := os.Stat(filepath.Join(root, g.quotaFile))
	if err != nil {
		root, g = cgroupRootV2, &cgroup{quotaFile: "cpu.max", unlimited: "max"}
	}
	g.dir, err = os.MkdirTemp(root, "sluice-outage-")
	if err != nil {
		return nil, fmt.Errorf("a CPU limit needs the right to create a cgroup: %w", err)
	}
	err = g.setQuota(strconv.Itoa(millicores * periodMicroseconds / 1000))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("a CPU limit needs the cpu controller: %w", err), g.remove())
	}
	return g, nil
}

func (g *cgroup) setQuota(quota string) error {
	file, err := os.OpenFile(filepath.Join(g.dir, g.quotaFile), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(quota)
	return errors.Join(err, file.Close())
}

// enter returns the start of a command line that runs the rest in the group, in the same process.
func (g *cgroup) enter() []string {
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}
}

func (g *cgroup) lift() error { return g.setQuota(g.unlimited) }

func (g *cgroup) remove() error { return os.Remove(g.dir) }
