package process

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/prometheus/procfs"
)

// Memory is the memory of a process, in bytes.
type Memory struct {
	Resident  int64
	Anonymous int64 // the part of Resident that is not mapped files
	Peak      int64 // the highest Resident since the process started, or since ResetPeak
}

// ReadMemory returns the current memory of a process. It fails once the process has exited.
func ReadMemory(pid int) (Memory, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return Memory{}, err
	}
	status, err := p.NewStatus()
	if err == nil && status.VmSize == 0 {
		err = fmt.Errorf("process %d has exited", pid)
	}
	return Memory{Resident: int64(status.VmRSS), Anonymous: int64(status.RssAnon), Peak: int64(status.VmHWM)}, err
}

// ResetPeak lowers Memory.Peak to the current resident size. It does nothing where the kernel does not allow that.
func ResetPeak(pid int) { _ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0) }

// ReadIO returns the input and output of a process since it started.
func ReadIO(pid int) (procfs.ProcIO, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcIO{}, err
	}
	return p.IO()
}

// Switches returns the voluntary and forced context switches of a process's current threads.
func Switches(pid int) (int64, error) {
	return sumThreads(pid, func(thread procfs.Proc) (uint64, error) {
		status, err := thread.NewStatus()
		return status.TotalCtxtSwitches(), err
	})
}

// Timeslices returns how often the scheduler has put a process's current threads on a CPU.
func Timeslices(pid int) (int64, error) {
	return sumThreads(pid, func(thread procfs.Proc) (uint64, error) {
		stat, err := thread.Schedstat()
		return stat.RunTimeslices, err
	})
}

// tracerOf returns the ID of the process that traces a thread, or 0 if there is none. Package procfs lacks this field.
func tracerOf(thread int) (pid int, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if err != nil {
		return 0, err
	}
	_, value, _ := bytes.Cut(status, []byte("\nTracerPid:"))
	_, err = fmt.Sscan(string(value), &pid)
	return pid, err
}

// allThreadsTraced reports whether every thread of a process has a tracer.
func allThreadsTraced(pid int) (bool, error) {
	untraced, err := sumThreads(pid, func(thread procfs.Proc) (uint64, error) {
		tracer, err := tracerOf(thread.PID)
		if err != nil || tracer != 0 {
			return 0, err
		}
		return 1, nil
	})
	return untraced == 0 && err == nil, err
}

// sumThreads adds up a counter of each thread. It skips threads that end meanwhile.
func sumThreads(pid int, read func(procfs.Proc) (uint64, error)) (sum int64, err error) {
	threads, err := procfs.AllThreads(pid)
	if err != nil {
		return 0, fmt.Errorf("list the threads of process %d: %w", pid, err)
	}
	for _, thread := range threads {
		n, err := read(thread)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		sum += int64(n)
	}
	return sum, nil
}
