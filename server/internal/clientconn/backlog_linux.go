package clientconn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// receivedBytes returns how much the kernel has received on c, or 0 if that is unknown, and whether either end has
// closed c.
func receivedBytes(c net.Conn) (n int64, closed bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return 0, false
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				n, closed = int64(info.Bytes_received), info.State != unix.BPF_TCP_ESTABLISHED
			}
		})
	}
	return n, closed || err != nil
}
