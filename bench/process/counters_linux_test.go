package process

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCountersOfThisProcess(t *testing.T) {
	pid := os.Getpid()
	if m, err := ReadMemory(pid); err != nil || m.Anonymous < 1<<16 || m.Resident < m.Anonymous || m.Peak < 1<<16 {
		t.Errorf("memory: %+v, %v", m, err)
	}
	if io, err := ReadIO(pid); err != nil || io.SyscR == 0 {
		t.Errorf("I/O: %+v, %v", io, err)
	}
	if n, err := Switches(pid); err != nil || n == 0 {
		t.Errorf("switches: %d, %v", n, err)
	}
	if n, err := Timeslices(pid); err != nil || n == 0 {
		t.Errorf("timeslices: %d, %v", n, err)
	}
	if ticks := ReadTicks(); ticks.All <= ticks.Idle {
		t.Errorf("ticks: %+v", ticks)
	}
}

func TestMissingProcessIsAnError(t *testing.T) {
	const pid = -1
	if _, err := ReadMemory(pid); err == nil {
		t.Error("ReadMemory succeeded")
	}
	if _, err := Timeslices(pid); err == nil {
		t.Error("Timeslices succeeded")
	}
	if traced, err := allThreadsTraced(pid); traced || err == nil {
		t.Errorf("allThreadsTraced returned %v, %v", traced, err)
	}
}

func TestZombieHasNoMemory(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", "")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Wait() }()
	var err error = unix.EINTR
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if m, err := ReadMemory(cmd.Process.Pid); err == nil {
		t.Errorf("got %+v, want an error", m)
	}
}
