package drain

import "golang.org/x/sys/unix"

func readSendQueue(fd int) sendQueue {
	unsent, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_NWRITE)
	if err != nil {
		return sendQueue{}
	}
	return sendQueue{unsentBytes: unsent}
}
