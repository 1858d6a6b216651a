package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// smallBytes is the largest transfer that bypasses the scheduler. Other goroutines, and the garbage collector's
// pauses, wait while it is copied.
const smallBytes = 32 << 10

// Conn is a TCP connection whose Read and Write return what those of net.TCPConn would.
type Conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the system call in progress in one direction.
type transfer struct {
	// attempt is the callback for syscall.RawConn. It is kept because creating it allocates.
	attempt func(fd uintptr) (done bool)

	mu    sync.Mutex // guards the fields below; held for a whole Read or Write
	buf   []byte
	n     int
	errno syscall.Errno
}

// New wraps tcp.
func New(tcp *net.TCPConn) *Conn {
	raw, _ := tcp.SyscallConn() // fails only for the zero TCPConn
	c := &Conn{TCPConn: tcp, raw: raw}
	c.in.attempt = func(fd uintptr) bool { return c.in.call(syscall.SYS_READ, fd) }
	c.out.attempt = func(fd uintptr) bool { return c.out.call(syscall.SYS_WRITE, fd) }
	return c
}

// call makes the system call, and reports false if the socket is not ready.
func (t *transfer) call(number, fd uintptr) bool {
	for {
		n, _, errno := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(&t.buf[0])), uintptr(len(t.buf)))
		if errno != syscall.EINTR {
			t.n, t.errno = max(int(n), 0), errno
			return errno != syscall.EAGAIN
		}
	}
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > smallBytes {
		return c.TCPConn.Read(p)
	}
	t := &c.in
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = p
	err := c.raw.Read(t.attempt)
	t.buf = nil
	switch {
	case err != nil: // closed or timed out, which package net reports in its usual form
		return c.TCPConn.Read(p)
	case t.errno != 0:
		return 0, c.failure("read", t.errno)
	case t.n == 0:
		return 0, io.EOF
	}
	return t.n, nil
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	t := &c.out
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(p) == 0 || len(p) > smallBytes {
		return c.TCPConn.Write(p)
	}
	t.buf = p
	err := c.raw.Write(t.attempt)
	t.buf = nil
	switch {
	case err != nil: // as in Read; nothing was written
		return c.TCPConn.Write(p)
	case t.errno != 0:
		return 0, c.failure("write", t.errno)
	case t.n < len(p):
		n, err := c.TCPConn.Write(p[t.n:])
		return t.n + n, err
	}
	return t.n, nil
}

// SinceReceived returns a lower bound on the time since the kernel last received data.
func (c *Conn) SinceReceived() time.Duration {
	const kernelTickMax = 10 * time.Millisecond
	var info unix.TCPInfo
	_ = c.raw.Control(func(fd uintptr) { // after an error, info is still zero
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = *got
		}
	})
	return max(time.Duration(info.Last_data_recv)*time.Millisecond-kernelTickMax, 0)
}

func (c *Conn) failure(op string, errno syscall.Errno) error {
	return &net.OpError{
		Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(),
		Err: os.NewSyscallError(op, errno),
	}
}
