package diagnoses

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// starve makes a process share one core with a busy loop of a higher priority, until ctx ends. The loop's priority is
// still below that of the other members.
func starve(ctx context.Context, pid int) error {
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return err
	}
	for core := 0; one.Count() == 0; core++ {
		if allowed.IsSet(core) {
			one.Set(core)
		}
	}
	confine := func(thread, nice int) error {
		return errors.Join(unix.SchedSetaffinity(thread, &one), unix.Setpriority(unix.PRIO_PROCESS, thread, nice))
	}
	loop := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
	loop.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := loop.Start(); err != nil {
		return err
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name()) // they are all numbers
		err = errors.Join(err, confine(id, 19))
	}
	err = errors.Join(err, confine(loop.Process.Pid, 4))
	_ = loop.Wait() // it is killed
	return err
}
