package simtcp

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

var hostA, hostB = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")

const address = "10.0.0.2:1"

// pair is a connection from a process on hostA to one on hostB, 1 ms apart.
type pair struct {
	*Network
	t              *testing.T
	a, b           *Process
	client, server net.Conn
}

func connected(t *testing.T, test func(p pair)) {
	bubble.Test(t, func(t *testing.T) {
		n := New(time.Millisecond)
		p := pair{Network: n, t: t, a: n.Start(hostA), b: n.Start(hostB)}
		l, err := p.b.Listen(t.Context(), nil, "tcp", address)
		p.want(err, nil)
		p.client, err = p.dial()
		p.want(err, nil)
		p.server, err = l.Accept()
		p.want(err, nil)
		test(p)
	})
}

func (p pair) dial() (net.Conn, error) {
	return p.a.Dial(p.t.Context(), &net.Dialer{Timeout: time.Second}, "tcp", address)
}

func (p pair) want(err, want error) {
	p.t.Helper()
	if !errors.Is(err, want) {
		p.t.Fatalf("got the error %v, want %v", err, want)
	}
}

// transfer checks how long it takes to send that many bytes.
func (p pair) transfer(from, to net.Conn, bytes int, want time.Duration) {
	p.t.Helper()
	began := time.Now()
	go func() { _, _ = from.Write(make([]byte, bytes)) }()
	_, err := io.ReadFull(to, make([]byte, bytes))
	p.want(err, nil)
	if took := time.Since(began); took < want || took > want+want/100 {
		p.t.Errorf("%d bytes took %v, want %v", bytes, took, want)
	}
}

func (p pair) read() error {
	p.want(p.client.SetReadDeadline(time.Now().Add(time.Minute)), nil)
	_, err := p.client.Read(make([]byte, 1))
	return err
}

func TestFaultsAffectOneDirectionUntilTheyAreHealed(t *testing.T) {
	for fault, want := range map[Fault]time.Duration{
		{Delay: time.Second}: time.Second, {BytesPerSecond: 50_000}: 2 * time.Second,
		{Hold: true}: time.Minute, {Cut: true}: time.Minute,
	} {
		connected(t, func(p pair) {
			time.AfterFunc(time.Minute, p.Impair(hostA, hostB, fault))
			p.transfer(p.client, p.server, 100_000, want)
			p.transfer(p.server, p.client, 100_000, time.Millisecond)
			wait.Advance(time.Minute)
			p.transfer(p.client, p.server, 100_000, time.Millisecond)
		})
	}
}

func TestOnlyACutStopsNewConnections(t *testing.T) {
	connected(t, func(p pair) {
		p.Impair(hostB, hostA, Fault{Hold: true})
		_, err := p.dial()
		p.want(err, nil)
		p.Impair(hostB, hostA, Fault{Cut: true})
		_, err = p.dial()
		if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestPauseHoldsBothDirectionsAndAFullBufferHoldsWrites(t *testing.T) {
	connected(t, func(p pair) {
		time.AfterFunc(time.Minute, p.b.Pause())
		p.transfer(p.client, p.server, 1, time.Minute)
		time.AfterFunc(time.Minute, p.b.Pause())
		p.transfer(p.server, p.client, 1, time.Minute)
		p.want(p.client.SetWriteDeadline(time.Now().Add(time.Second)), nil)
		n, err := p.client.Write(make([]byte, 2*bufferBytes))
		p.want(err, os.ErrDeadlineExceeded)
		if n != bufferBytes {
			t.Errorf("wrote %d bytes", n)
		}
	})
}

func TestKilledProcessDeliversWhatItWroteAndRefusesConnections(t *testing.T) {
	connected(t, func(p pair) {
		_, err := p.server.Write([]byte{1})
		p.want(err, nil)
		p.b.Kill()
		p.want(p.read(), nil)
		p.want(p.read(), io.EOF)
		_, err = p.dial()
		p.want(err, syscall.ECONNREFUSED)
	})
}

func TestLossOfPowerIsNoticedOnlyAtTheNextStart(t *testing.T) {
	connected(t, func(p pair) {
		p.b.LosePower()
		p.want(p.read(), os.ErrDeadlineExceeded)
		p.Start(hostB)
		p.want(p.read(), io.EOF)
	})
}

func TestResetFailsBothEnds(t *testing.T) {
	connected(t, func(p pair) {
		p.Reset(hostA, hostB)
		p.want(p.read(), syscall.ECONNRESET)
		_, err := p.server.Write([]byte{1})
		p.want(err, syscall.ECONNRESET)
	})
}
