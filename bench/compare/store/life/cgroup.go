package life

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// cgroup is the directory of a memory cgroup of version 1 or 2. The empty one sets no limit.
type cgroup string

// ownCgroup returns the directory of this process's memory cgroup.
func ownCgroup() (string, error) {
	list, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	root := "/sys/fs/cgroup/memory"
	_, rest, found := strings.Cut(string(list), ":memory:")
	if !found {
		root = "/sys/fs/cgroup"
		_, rest, _ = strings.Cut(string(list), "0::")
	}
	path, _, _ := strings.Cut(rest, "\n")
	return filepath.Join(root, path), nil
}

// newCgroup creates a child of parent, or by default of this process's cgroup.
func newCgroup(parent string, limitBytes int64) (_ cgroup, err error) {
	if limitBytes == 0 {
		return "", nil
	}
	if parent == "" {
		if parent, err = ownCgroup(); err != nil {
			return "", err
		}
	}
	dir, err := os.MkdirTemp(parent, "sluice-life-")
	if err != nil {
		return "", fmt.Errorf("a memory limit needs the right to create a cgroup: %w", err)
	}
	for _, name := range []string{"memory.limit_in_bytes", "memory.max"} {
		var file *os.File
		if file, err = os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0); err == nil {
			_, err = fmt.Fprint(file, limitBytes)
			err = errors.Join(err, file.Close())
			break
		}
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("set the memory limit: %w", err), os.Remove(dir))
	}
	return cgroup(dir), nil
}

// enter returns the start of a command line that runs the rest in the cgroup, in the same process.
func (g cgroup) enter() []string {
	if g == "" {
		return nil
	}
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(string(g), "cgroup.procs")}
}

// kills returns how many processes the kernel has killed for lack of memory.
func (g cgroup) kills() (count int) {
	if g == "" {
		return 0
	}
	for _, name := range []string{"memory.oom_control", "memory.events"} {
		text, _ := os.ReadFile(filepath.Join(string(g), name)) // each version has one of them
		_, rest, _ := strings.Cut(string(text), "\noom_kill ")
		_, _ = fmt.Sscan(rest, &count)
	}
	return count
}

func (g cgroup) remove() error {
	if g == "" {
		return nil
	}
	return os.Remove(string(g))
}
