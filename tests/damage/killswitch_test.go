//go:build long && linux && (amd64 || arm64)

package damage

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	killSwitchVerb   = "run-with-kill-switch"
	killSwitchNotice = "kill switch: SIGKILL before "
)

// With the arguments "run-with-kill-switch CONTROL DIR PROGRAM ARGS...", the test binary runs PROGRAM as its traced
// child. Once the file CONTROL holds a number N, it kills the child just before the Nth further system call that
// changes a file in DIR. This happens in init because a tracer must stay on one thread.
func init() {
	if len(os.Args) > 4 && os.Args[1] == killSwitchVerb {
		fmt.Fprintln(os.Stderr, runWithKillSwitch(os.Args[2], os.Args[3], os.Args[4:]))
		os.Exit(1)
	}
}

// runWithKillSwitch returns how the child ended.
func runWithKillSwitch(control, dir string, argv []string) error {
	pid, err := syscall.ForkExec(argv[0], argv, &syscall.ProcAttr{
		Env: os.Environ(), Files: []uintptr{0, 1, 2},
		Sys: &syscall.SysProcAttr{Ptrace: true, Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		return fmt.Errorf("start a traced child: %w", err)
	}
	const syscallStop = unix.SIGTRAP | 0x80
	for calls := 0; ; {
		var status unix.WaitStatus
		thread, err := unix.Wait4(-1, &status, unix.WALL, nil)
		if err != nil {
			return err
		}
		if !status.Stopped() {
			if thread == pid {
				return fmt.Errorf("the child ended with wait status %#x", int(status))
			}
			continue
		}
		// Requests fail for a thread that has been killed meanwhile. Wait4 reports its end.
		deliver := 0
		switch signal := status.StopSignal(); signal {
		case unix.SIGTRAP, unix.SIGSTOP: // the exec, or a new thread
			_ = unix.PtraceSetOptions(thread,
				unix.PTRACE_O_TRACESYSGOOD|unix.PTRACE_O_TRACECLONE|unix.PTRACE_O_EXITKILL)
		case syscallStop:
			if call := fileChange(thread, dir); call != "" && killDue(control, &calls) {
				_ = unix.Kill(pid, unix.SIGKILL)
				fmt.Fprintln(os.Stderr, killSwitchNotice+call)
			}
		default:
			deliver = int(signal)
		}
		_ = unix.PtraceSyscall(thread, deliver)
	}
}

// killDue counts a call if the switch is armed, and reports whether it is the fatal one.
func killDue(control string, calls *int) bool {
	text, err := os.ReadFile(control)
	if err != nil {
		return false
	}
	*calls++
	return strconv.Itoa(*calls) == string(text)
}

// fileChange describes the system call that a stopped thread is entering, if it changes a file in dir.
func fileChange(thread int, dir string) string {
	var info struct { // struct ptrace_syscall_info
		op     uint8
		_      [23]byte
		number uint64
		args   [6]uint64
	}
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO,
		uintptr(thread), unsafe.Sizeof(info), uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 || info.op != unix.PTRACE_SYSCALL_INFO_ENTRY {
		return ""
	}
	var path string
	name, byDescriptor := descriptorCalls[info.number]
	if !byDescriptor {
		name = pathCalls[info.number]
	}
	if byDescriptor {
		path, _ = os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", thread, info.args[0]))
	} else if name != "" && (name != "create" || info.args[2]&unix.O_CREAT != 0) {
		var text [512]byte
		n, _ := unix.PtracePeekData(thread, uintptr(info.args[1]), text[:]) // may stop short after the path
		path = unix.ByteSliceToString(text[:n])
	}
	if rest, ok := strings.CutPrefix(path, dir); ok {
		return name + " ." + rest
	}
	return ""
}

var (
	descriptorCalls = map[uint64]string{
		unix.SYS_WRITE: "write", unix.SYS_WRITEV: "write", unix.SYS_PWRITE64: "write", unix.SYS_PWRITEV: "write",
		unix.SYS_FSYNC: "sync", unix.SYS_FDATASYNC: "sync", unix.SYS_FTRUNCATE: "resize", unix.SYS_FALLOCATE: "resize",
	}
	pathCalls = map[uint64]string{
		unix.SYS_OPENAT: "create", unix.SYS_MKDIRAT: "mkdir", unix.SYS_LINKAT: "link", unix.SYS_UNLINKAT: "remove",
		unix.SYS_RENAMEAT: "rename", unix.SYS_RENAMEAT2: "rename",
	}
)
