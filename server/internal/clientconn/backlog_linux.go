package clientconn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// receivedBytes returns how much the kernel has received on c, or 0 if that is unknown. A FIN counts as one byte, which
// no reader can handle, so CatchUp waits for the cancellation that it causes.
func receivedBytes(c net.Conn) (n int64) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // after an error, n is still zero
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int64(info.Bytes_received)
		}
	})
	return n
}
