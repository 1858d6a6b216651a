package clientconn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// receivedBytes returns how much the kernel has received on c, or 0 if that is unknown, and whether either end has
// closed c.
func receivedBytes(c net.Conn) (n int64, closed bool) {
	info, closed := tcpInfoOf(c)
	if info == nil {
		return 0, closed
	}
	return int64(info.Bytes_received), info.State != unix.BPF_TCP_ESTABLISHED
}

// tcpInfoOf returns nil unless c is an open TCP socket, and whether this process has closed c.
func tcpInfoOf(c net.Conn) (info *unix.TCPInfo, closed bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return nil, false
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				info = got
			}
		})
	}
	return info, err != nil
}
