package peer

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

// stalledListener accepts connections whose other end never reads or writes.
type stalledListener struct{ net.Listener }

func (stalledListener) Accept() (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

func TestAcceptedConnectionsUseConfiguredTimeouts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		conn, err := ListenerWithTimeouts(stalledListener{}, time.Minute, time.Hour).Accept()
		if err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 8)
		for want, operation := range map[time.Duration]func() error{
			time.Minute:   func() error { _, err := conn.Read(buf); return err },
			time.Hour:     func() error { _, err := conn.Write(buf); return err },
			2 * time.Hour: func() error { return newStream(app, bare(conn), 2*time.Hour).writeFlat(buf) },
		} {
			start := time.Now()
			if err := operation(); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != want {
				t.Errorf("got %v after %v, want a timeout after %v", err, time.Since(start), want)
			}
		}
	})
}
