package rows

import (
	goruntime "runtime"

	"golang.org/x/sys/unix"
)

// politely makes the calling goroutine's thread, for the rest of its life, give way to this process's others and
// to the daemons: the client of long work would otherwise take cores from the clients whose latency is measured,
// which says nothing about the server. The goroutine must not be used for anything else afterwards.
func politely() {
	goruntime.LockOSThread()
	thread := unix.Gettid()
	raw, err := unix.Getpriority(unix.PRIO_PROCESS, thread) // the kernel's own form: 20 less the nice value
	if err == nil {
		_ = unix.Setpriority(unix.PRIO_PROCESS, thread, min(20-raw+10, 19)) // lowering one's own is always allowed
	}
}
