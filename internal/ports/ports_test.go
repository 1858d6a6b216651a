package ports

import (
	"errors"
	"net"
	"os/exec"
	"sync"
	"syscall"
	"testing"
)

func listenOnFreePort(t *testing.T) (l net.Listener, port int) {
	t.Helper()
	free, err := Free()
	if err == nil {
		l, err = net.Listen("tcp", free)
	}
	if err != nil {
		t.Fatal(err)
	}
	return l, l.Addr().(*net.TCPAddr).Port
}

func TestPortIsFreeWhileOtherGoroutinesStartProcesses(t *testing.T) {
	var forks sync.WaitGroup
	t.Cleanup(forks.Wait)
	for range 4 {
		forks.Go(func() {
			for t.Context().Err() == nil {
				_ = exec.Command("true").Run() // only the fork matters
			}
		})
	}
	for range 500 {
		l, _ := listenOnFreePort(t)
		_ = l.Close()
	}
}

func TestBusyOrReservedPortIsRefused(t *testing.T) {
	l, port := listenOnFreePort(t)
	if err := Check(port); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a port with a listener: %v", err)
	}
	_ = l.Close()
	if Reserve(port) {
		t.Error("a port is reserved twice")
	}
}
