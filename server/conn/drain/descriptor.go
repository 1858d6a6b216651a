package drain

import (
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// sendQueue is the kernel's state of a socket's output. It is zero where the system does not report it.
type sendQueue struct {
	unsentBytes int    // not yet acknowledged by the client's machine, or for a Unix socket not yet read
	delivered   uint32 // packets; it also grows while a lost one keeps unsentBytes from falling
}

// withDescriptor calls use, unless c is closed or is not a socket.
func withDescriptor(c io.Closer, use func(fd int)) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { use(int(fd)) }) // fails only if c is closed
	}
}

func sendQueueOf(c io.Closer) (q sendQueue) {
	withDescriptor(c, func(fd int) { q = readSendQueue(fd) })
	return q
}

// halfClosedCopy ends the output of c, and returns a second descriptor of its socket. It returns nil if the connection
// is broken or no descriptor is free.
func halfClosedCopy(c io.Closer) (file *os.File) {
	withDescriptor(c, func(fd int) {
		if unix.Shutdown(fd, unix.SHUT_WR) != nil {
			return
		}
		copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			file = os.NewFile(uintptr(copied), "client socket")
		}
	})
	return file
}
