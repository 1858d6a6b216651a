package drain

import "golang.org/x/sys/unix"

func readSendQueue(fd int) (q sendQueue) {
	unsent, err := unix.IoctlGetUint32(fd, unix.SIOCOUTQ)
	if err != nil {
		return q
	}
	q.unsentBytes = int(unsent)
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err == nil { // it fails for a Unix socket
		q.delivered = info.Delivered
	}
	return q
}
