// Package ports finds loopback ports for servers that start later.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
)

// reservations holds a UDP socket for each TCP port that was handed out. The socket reserves the number against this
// process and against other users of this package, even while the server is down.
var reservations sync.Map

// Free reserves a port and returns its address. It lies below those that the kernel gives to outgoing connections, one
// of which could otherwise take it before the server does.
func Free() (string, error) {
	for range 1000 {
		if port := 10000 + rand.IntN(22000); Reserve(port) {
			return address(port), nil
		}
	}
	return "", errors.New("no free port on loopback")
}

// Reserve reports whether port is free. If so, it is reserved until this process exits.
func Reserve(port int) bool {
	reservation, err := net.ListenPacket("udp", address(port))
	if err != nil {
		return false
	}
	reservations.Store(port, reservation)
	return Check(port) == nil
}

// Check returns the error that listening on port would give.
//
// It does not use net.Listen. A child that another goroutine forks meanwhile would keep a copy of the listener until
// its exec, so the port would still be in use after Close.
func Check(port int) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		err = errors.Join(
			syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
			os.NewSyscallError("bind", syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})),
			syscall.Close(fd),
		)
	}
	if err != nil {
		return fmt.Errorf("listen tcp %s: %w", address(port), err)
	}
	return nil
}

func address(port int) string { return fmt.Sprint("127.0.0.1:", port) }
