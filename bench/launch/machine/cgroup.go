package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// periodMicroseconds is the kernel's default period of a CPU quota.
	periodMicroseconds = 100_000
)

// Cgroup is the directory of a control group of version 1 or 2. The empty one sets no limit.
type Cgroup string

// NewCPUCgroup creates a cgroup with a CPU quota. If millicores is 0, it returns the empty one.
func NewCPUCgroup(millicores int) (Cgroup, error) {
	if millicores == 0 {
		return "", nil
	}
	parent := filepath.Join(cgroupRoot, "cpu")
	if _, err := os.Stat(filepath.Join(parent, "cpu.cfs_quota_us")); err != nil {
		parent = cgroupRoot
	}
	return newCgroup(parent, "CPU", int64(millicores)*periodMicroseconds/1000, "cpu.cfs_quota_us", "cpu.max")
}

// NewMemoryCgroup creates a child of parent, or by default of this process's cgroup, with a memory limit. If limitBytes
// is 0, it returns the empty cgroup.
func NewMemoryCgroup(parent string, limitBytes int64) (_ Cgroup, err error) {
	if limitBytes == 0 {
		return "", nil
	}
	if parent == "" {
		if parent, err = ownMemoryCgroup(); err != nil {
			return "", err
		}
	}
	return newCgroup(parent, "memory", limitBytes, "memory.limit_in_bytes", "memory.max")
}

func ownMemoryCgroup() (string, error) {
	list, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	root := filepath.Join(cgroupRoot, "memory")
	_, rest, found := strings.Cut(string(list), ":memory:")
	if !found {
		root = cgroupRoot
		_, rest, _ = strings.Cut(string(list), "0::")
	}
	path, _, _ := strings.Cut(rest, "\n")
	return filepath.Join(root, path), nil
}

// newCgroup creates a child of parent, and writes limit to the file that its version has.
func newCgroup(parent, resource string, limit int64, fileV1, fileV2 string) (Cgroup, error) {
	dir, err := os.MkdirTemp(parent, "sluice-bench-")
	if err != nil {
		return "", fmt.Errorf("a %s limit needs permission to create a cgroup: %w", resource, err)
	}
	g, value := Cgroup(dir), strconv.FormatInt(limit, 10)
	if err = g.write(fileV1, value); errors.Is(err, os.ErrNotExist) {
		err = g.write(fileV2, value)
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("a %s limit needs its cgroup controller: %w", resource, err), g.Remove())
	}
	return g, nil
}

func (g Cgroup) file(name string) string { return filepath.Join(string(g), name) }

// write does not create the file, so it fails in a directory that is no cgroup.
func (g Cgroup) write(name, value string) error {
	file, err := os.OpenFile(g.file(name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(value)
	return errors.Join(err, file.Close())
}

// CheckAccess returns an error unless this process may add processes to the cgroup.
func (g Cgroup) CheckAccess() error {
	if g == "" {
		return nil
	}
	if err := unix.Access(g.file("cgroup.procs"), unix.W_OK); err != nil {
		return fmt.Errorf("cannot write to %s: %w", g.file("cgroup.procs"), err)
	}
	return nil
}

// Enter returns the start of a command line that runs the rest in the cgroup, in the same process.
func (g Cgroup) Enter() []string {
	if g == "" {
		return nil
	}
	return []string{"/bin/sh", "-c", `echo $$ >"$0" && exec "$@"`, g.file("cgroup.procs")}
}

// LiftCPULimit removes the quota that NewCPUCgroup has set.
func (g Cgroup) LiftCPULimit() error {
	if g == "" {
		return nil
	}
	if err := g.write("cpu.cfs_quota_us", "-1"); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return g.write("cpu.max", "max")
}

// MemoryKills returns how many processes the kernel has killed for lack of memory.
func (g Cgroup) MemoryKills() (count int) {
	if g == "" {
		return 0
	}
	for _, name := range []string{"memory.oom_control", "memory.events"} {
		text, _ := os.ReadFile(g.file(name)) // each version has one of them
		_, rest, _ := strings.Cut(string(text), "\noom_kill ")
		_, _ = fmt.Sscan(rest, &count)
	}
	return count
}

// Remove deletes the cgroup, whose processes must have ended.
func (g Cgroup) Remove() error {
	if g == "" {
		return nil
	}
	return os.Remove(string(g))
}
