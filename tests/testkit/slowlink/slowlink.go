// Package slowlink gives tests a client whose responses wait at the server, as they do behind a slow network.
package slowlink

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"sluice/tests/testkit/wait"
)

// A connection receives at most pieceBytes in each pause, which is 4 Mbit/s.
const (
	pieceBytes = 8 << 10
	pause      = 16 * time.Millisecond
)

// Dial returns a connection that reads slowly and has a small receive buffer.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		closed := raw.Control(func(fd uintptr) {
			err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 2*pieceBytes)
		})
		return errors.Join(closed, err)
	}}
	c, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return slowConn{c}, nil
}

type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), pieceBytes)])
	time.Sleep(pause * time.Duration(n) / pieceBytes)
	return n, err
}

// CheckStop calls stop while many small responses are on their way beside a watch, and fails if one of them is lost.
// The client's windows are wide, so it sends a frame only about twice a second.
func CheckStop(t *testing.T, network, address string, security credentials.TransportCredentials, stop func()) {
	t.Helper()
	const gets, valueBytes = 300, 4000
	conn := connect(t, network, address, security)
	defer func() { _ = conn.Close() }()
	ctx, key, value := wait.Context(t), []byte("key"), strings.Repeat("v", valueBytes)
	_, err := pb.NewWatchClient(conn).Watch(ctx)
	must(t, err)
	_, err = pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: key, Value: []byte(value)})
	must(t, err)
	calls := make([]grpc.ClientStream, gets)
	for i := range calls {
		calls[i], err = conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
		must(t, err)
		must(t, calls[i].SendMsg(&pb.RangeRequest{Key: key}))
	}
	awaitArrival(t, conn, network, address, security)

	stop()
	for i, call := range calls {
		var response pb.RangeResponse
		err := call.RecvMsg(&response)
		if err != nil || len(response.Kvs) != 1 || string(response.Kvs[0].Value) != value {
			t.Fatalf("get %d of %d returned %d keys and %v", i, gets, len(response.Kvs), err)
		}
	}
}

// awaitArrival returns when the server has accepted the calls that are open on conn. A response on conn itself would
// wait behind theirs, so a second connection looks for a key that conn writes.
func awaitArrival(t *testing.T, conn *grpc.ClientConn, network, address string, tls credentials.TransportCredentials) {
	t.Helper()
	ctx, key := wait.Context(t), []byte("arrived")
	put, err := conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Put_FullMethodName)
	must(t, err)
	must(t, put.SendMsg(&pb.PutRequest{Key: key}))
	other := connect(t, network, address, tls)
	defer func() { _ = other.Close() }()
	wait.For(t, "the calls to arrive", func() bool {
		response, err := pb.NewKVClient(other).Range(ctx, &pb.RangeRequest{Key: key})
		return err == nil && response.Count == 1
	})
}

func connect(t *testing.T, network, address string, security credentials.TransportCredentials) *grpc.ClientConn {
	t.Helper()
	const window = 1 << 20
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return Dial(ctx, network, address) }
	conn, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(security),
		grpc.WithInitialWindowSize(window), grpc.WithInitialConnWindowSize(window), grpc.WithContextDialer(dial))
	must(t, err)
	return conn
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
