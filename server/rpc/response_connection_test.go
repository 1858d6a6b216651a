package rpc

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/server/conn/transport"
	"sluice/tests/testkit/wait"
)

// pausedConn delivers nothing while pause is locked.
type pausedConn struct {
	net.Conn
	pause *sync.RWMutex
}

func (c pausedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.pause.RLock()
	defer c.pause.RUnlock()
	return n, err
}

// Each unread response stops counting against the shared budget after a while, which must not let in the next one.
func TestUnreadWriteResponsesOfAConnectionDoNotPileUp(t *testing.T) {
	const writes = 5
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
		c.Transport, c.ResponseBytesMax, c.ReadStall = TransportNative, 200<<10, time.Second
	})
	fill(t, s, 1)
	var pause sync.RWMutex
	link := pausedConn{dialTCP(t, s), &pause}
	conn, err := grpc.NewClient(link.RemoteAddr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return link, nil }))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ctx, slow, fast := wait.Context(t), pb.NewKVClient(conn), s.kv(t)
	first, err := slow.Put(ctx, &pb.PutRequest{Key: []byte("connected")})
	if err != nil {
		t.Fatal(err)
	}
	rewrite := &pb.PutRequest{Key: []byte("k000"), IgnoreValue: true, PrevKv: true}
	pause.Lock()
	var burst errgroup.Group
	for range writes {
		burst.Go(func() error {
			_, err := slow.Put(ctx, rewrite)
			return err
		})
	}
	for i := range int64(4 * writes) {
		response, err := fast.Put(ctx, rewrite)
		if err != nil {
			t.Error(err)
			break
		}
		if unread := response.Header.Revision - first.Header.Revision - i - 1; unread > 1 {
			t.Errorf("%d responses are unread", unread)
			break
		}
	}
	pause.Unlock()
	if err := burst.Wait(); err != nil {
		t.Error(err)
	}
}
