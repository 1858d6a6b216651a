package process

import (
	"errors"
	"fmt"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// interceptSyncs installs a seccomp filter on the calling thread, which the processes that it starts inherit. The
// kernel then holds each of their syncs until this process lets it continue. That goes on until exited is closed.
func interceptSyncs(hold func(file string), exited <-chan struct{}) error {
	const equals = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: equals, K: unix.SYS_FSYNC, Jt: 2},
		{Code: equals, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("%w: %w", ErrCannotDelay, err)
	}
	// Without the second flag, a signal would restart the sync and its delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("%w: seccomp notifications need Linux 5.19: %w", ErrCannotDelay, errno)
	}
	go serveSyncs(listener, hold, exited)
	return nil
}

// syncRequest and syncResponse are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	syncRequest struct {
		id     uint64
		thread uint32
		_      [20]byte
		args   [6]uint64
	}
	syncResponse struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

func serveSyncs(listener uintptr, hold func(file string), exited <-chan struct{}) {
	var held sync.WaitGroup
	defer func() {
		held.Wait()
		_ = unix.Close(int(listener)) // nothing was written to it
	}()
	for {
		select {
		case <-exited:
			return
		default:
		}
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, 1000); err != nil && !errors.Is(err, unix.EINTR) {
			return // the daemon's syncs fail from now on
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			continue
		}
		// Both calls fail if the sync was interrupted or the daemon was killed. No response is needed then.
		var request syncRequest
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV,
			uintptr(unsafe.Pointer(&request)))
		if errno != 0 {
			continue
		}
		held.Go(func() {
			hold(fmt.Sprintf("/proc/%d/fd/%d", request.thread, request.args[0]))
			response := syncResponse{id: request.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND,
				uintptr(unsafe.Pointer(&response)))
		})
	}
}
