package network

import (
	"errors"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const deviceName = "tun0"

// onOwnThread calls f on a thread that ends afterwards, so that f may change the thread's namespace.
func onOwnThread(f func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		result <- f()
	}()
	return <-result
}

// do calls f in the namespace. The sockets that f opens stay there.
func (n *namespace) do(f func() error) error {
	return onOwnThread(func() error {
		err := unix.Setns(int(n.handle.Fd()), unix.CLONE_NEWNET)
		if err != nil {
			return err
		}
		return f()
	})
}

func newNamespace(ip net.IP) (*namespace, error) {
	n := &namespace{}
	err := onOwnThread(func() error {
		err := unix.Unshare(unix.CLONE_NEWNET)
		if err != nil {
			return err
		}
		n.handle, err = os.Open("/proc/thread-self/ns/net")
		if err != nil {
			return err
		}
		n.device, err = openDevice()
		if err != nil {
			return errors.Join(err, n.handle.Close())
		}
		err = configure(ip)
		if err != nil {
			return errors.Join(err, n.handle.Close(), n.device.Close())
		}
		return nil
	})
	return n, err
}

func openDevice() (*os.File, error) {
	const path = "/dev/net/tun"
	request, err := unix.NewIfreq(deviceName)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), path), nil
}

// configure gives the device its address, and brings it and the loopback device up.
func configure(ip net.IP) error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	setAddress := func(operation uint, address []byte) error {
		request, err := unix.NewIfreq(deviceName)
		if err != nil {
			return err
		}
		return errors.Join(request.SetInet4Addr(address), unix.IoctlIfreq(socket, operation, request))
	}
	bringUp := func(name string) error {
		request, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_UP)
		return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
	}
	return errors.Join(
		setAddress(unix.SIOCSIFADDR, ip), setAddress(unix.SIOCSIFNETMASK, net.CIDRMask(24, 32)),
		bringUp(deviceName), bringUp("lo"), unix.Close(socket),
	)
}
