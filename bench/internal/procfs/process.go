// Package procfs reads the counters of a process and of the machine from Linux's /proc.
package procfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// Memory is the memory of a process, in bytes.
type Memory struct {
	Resident  int64
	Anonymous int64 // the part of Resident that is not mapped files
	Peak      int64 // the highest Resident since the process started, or since ResetPeak
}

// ReadMemory returns the current memory of a process.
func ReadMemory(pid int) (Memory, error) {
	var kiB Memory
	err := readFields(fmt.Sprintf("/proc/%d/status", pid), map[string]*int64{
		"VmRSS": &kiB.Resident, "RssAnon": &kiB.Anonymous, "VmHWM": &kiB.Peak,
	})
	return Memory{Resident: kiB.Resident << 10, Anonymous: kiB.Anonymous << 10, Peak: kiB.Peak << 10}, err
}

// ResetPeak lowers Memory.Peak to the current resident size. It does nothing where the kernel does not allow that.
func ResetPeak(pid int) { _ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0) }

// IO is the input and output of a process since it started.
type IO struct {
	Reads, Writes int64 // system calls
	DiskBytes     int64 // written to storage
}

// ReadIO returns the input and output of a process.
func ReadIO(pid int) (io IO, err error) {
	err = readFields(fmt.Sprintf("/proc/%d/io", pid), map[string]*int64{
		"syscr": &io.Reads, "syscw": &io.Writes, "write_bytes": &io.DiskBytes,
	})
	return io, err
}

// DiskReadBytes returns how much a process has read from storage, including through mapped files.
func DiskReadBytes(pid int) (bytes int64, err error) {
	err = readFields(fmt.Sprintf("/proc/%d/io", pid), map[string]*int64{"read_bytes": &bytes})
	return bytes, err
}

// Switches returns the voluntary and forced context switches of a process's current threads.
func Switches(pid int) (sum int64, err error) {
	err = eachThread(pid, func(dir string) error {
		var voluntary, forced int64
		err := readFields(dir+"/status", map[string]*int64{
			"voluntary_ctxt_switches": &voluntary, "nonvoluntary_ctxt_switches": &forced,
		})
		sum += voluntary + forced
		return err
	})
	return sum, err
}

// Timeslices returns how often the scheduler has put a process's current threads on a CPU.
func Timeslices(pid int) (sum int64, err error) {
	err = eachThread(pid, func(dir string) error {
		var running, waiting, timeslices int64
		stat, err := os.ReadFile(dir + "/schedstat")
		if err == nil {
			_, err = fmt.Sscan(string(stat), &running, &waiting, &timeslices)
		}
		sum += timeslices
		return err
	})
	return sum, err
}

// Tracer returns the ID of the process that traces a process's main thread, or 0 if there is none.
func Tracer(pid int) (int, error) { return tracer(fmt.Sprintf("/proc/%d", pid)) }

// Traced reports whether every thread of a process has a tracer.
func Traced(pid int) (bool, error) {
	all := true
	err := eachThread(pid, func(dir string) error {
		id, err := tracer(dir)
		if err == nil && id == 0 {
			all = false
		}
		return err
	})
	return all && err == nil, err
}

func tracer(dir string) (int, error) {
	var id int64
	err := readFields(dir+"/status", map[string]*int64{"TracerPid": &id})
	return int(id), err
}

// eachThread calls read with the directory of each thread. It skips threads that end meanwhile.
func eachThread(pid int, read func(dir string) error) error {
	tasks := fmt.Sprintf("/proc/%d/task/", pid)
	threads, err := os.ReadDir(tasks)
	if err != nil {
		return fmt.Errorf("list the threads of process %d: %w", pid, err)
	}
	for _, thread := range threads {
		if err := read(tasks + thread.Name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// readFields reads numbers from a file of "name: number" lines. A missing name is an error.
func readFields(path string, fields map[string]*int64) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := "\n" + string(data)
	for name, number := range fields {
		_, rest, _ := strings.Cut(lines, "\n"+name+":")
		if _, err := fmt.Sscan(rest, number); err != nil {
			return fmt.Errorf("read %s of %s: %w", name, path, err)
		}
	}
	return nil
}
