package machine

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// isolatedVariable is set in the process that RunIsolated starts.
const isolatedVariable = "SLUICE_ISOLATED"

// RunIsolated runs this command again in a mount namespace, so that no mount outlives it. A user namespace lets other
// users than root mount volumes. It returns false if the caller must do the work itself.
func RunIsolated(ctx context.Context) (status int, ok bool) {
	self, err := os.Executable()
	if err != nil || os.Getenv(isolatedVariable) != "" {
		return 0, false
	}
	cmd := exec.CommandContext(ctx, self, os.Args[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), isolatedVariable+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGTERM}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	runtime.LockOSThread() // the death signal is sent when the starting thread ends
	defer runtime.UnlockOSThread()
	if cmd.Start() != nil {
		return 0, false
	}
	_ = cmd.Wait() // the exit status says it all
	status = cmd.ProcessState.ExitCode()
	if status < 0 {
		status = 1
	}
	return status, true
}
