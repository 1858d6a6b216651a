package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pair returns both ends of a connection.
func pair(t *testing.T) (a, b *Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer func() { check(t, l.Close()) }()
	wrap := func(raw net.Conn, err error) *Conn {
		check(t, err)
		t.Cleanup(func() { _ = raw.Close() })
		return New(raw.(*net.TCPConn))
	}
	return wrap(net.Dial("tcp", l.Addr().String())), wrap(l.Accept())
}

func TestConnKeepsTheContractOfNetConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		a, b := pair(t)
		return a, b, func() { _, _ = a.Close(), b.Close() }, nil
	})
}

func TestConcurrentWritesToAFullSocketStayWhole(t *testing.T) {
	const writers, writes, size = 4, 30, 20_011
	a, b := pair(t)
	check(t, a.SetWriteBuffer(4096))
	var wg sync.WaitGroup
	defer wg.Wait()
	for w := range byte(writers) {
		wg.Go(func() {
			for range writes {
				if n, err := a.Write(bytes.Repeat([]byte{w}, size)); n != size || err != nil {
					t.Errorf("wrote %d bytes: %v", n, err)
				}
			}
		})
	}
	got := make([]byte, size)
	for i := range writers * writes {
		_, err := io.ReadFull(b, got)
		check(t, err)
		if bytes.Count(got, got[:1]) != size {
			t.Errorf("write %d is mixed with another", i)
		}
	}
}

// net/http and the transports tell expected errors from others by their operation and cause.
func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	reset := func(_, b *Conn) error { return errors.Join(b.SetLinger(0), b.Close()) }
	for name, c := range map[string]struct {
		prepare     func(a, b *Conn) error
		read, write error
	}{
		"closed": {func(a, _ *Conn) error { return a.Close() }, net.ErrClosed, net.ErrClosed},
		"timed out": {
			func(a, _ *Conn) error { return a.SetDeadline(time.Unix(1, 0)) },
			os.ErrDeadlineExceeded, os.ErrDeadlineExceeded,
		},
		"reset": {reset, syscall.ECONNRESET, syscall.EPIPE},
	} {
		a, b := pair(t)
		check(t, c.prepare(a, b))
		want := func(op string, cause error, n int, err error) {
			if failure, ok := errors.AsType[*net.OpError](err); n != 0 || !ok || failure.Op != op || !errors.Is(err, cause) {
				t.Errorf("%s: %s returned %d and %v, want %v", name, op, n, err, cause)
			}
		}
		n, err := a.Read(make([]byte, 1))
		want("read", c.read, n, err)
		n, err = a.Write([]byte{1})
		want("write", c.write, n, err)
	}
}

func TestSmallTransfersDoNotAllocate(t *testing.T) {
	a, b := pair(t)
	buf := []byte{1}
	if n := testing.AllocsPerRun(100, func() {
		_, err := a.Write(buf)
		check(t, err)
		_, err = b.Read(buf)
		check(t, err)
	}); n != 0 {
		t.Errorf("%v allocations per transfer", n)
	}
}
