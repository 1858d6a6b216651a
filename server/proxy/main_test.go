package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/runtime/member"
	"sluice/server/conn/transport"
	"sluice/server/rpc"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is how long a test waits for what must happen.
const patience = wait.Limit

// startMember starts a cluster of one member, until the test ends, and returns its address.
func startMember(t testing.TB) (address string) {
	t.Helper()
	return startMemberWith(t, rpc.Config{})
}

func startMemberWith(t testing.TB, cfg rpc.Config) (address string) {
	t.Helper()
	cfg.ServerVersion, cfg.BcryptCost, cfg.LearnersMax = "3.7.3", 4, 1
	member, err := member.New(context.Background(), member.Config{
		Name: "m1", DataDir: filepath.Join(t.TempDir(), "data"), InitialCluster: "m1=http://127.0.0.1:2",
		AdvertiseClientURLs: []string{"http://127.0.0.1:1"}, AdvertisePeerURLs: []string{"http://127.0.0.1:2"},
		InitialClusterToken: "etcd-cluster", NewCluster: true, Heartbeat: 20 * time.Millisecond, Election: 200 * time.Millisecond,
		SnapshotCount: 10_000, CatchUpEntries: 5000, WALsMax: 5, SnapshotsMax: 5, LearnersMax: 1, UnsafeNoFsync: true,
		RequestBytesMax: 1572864, Version: members.Version{Major: 3, Minor: 7, Patch: 3}, TokenTTL: time.Minute,
		TickAdvance: true, SegmentBytes: 4 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	member.Start(context.Background())
	select {
	case <-member.Ready():
	case <-member.Done():
		t.Fatal(member.Stop(context.Background()))
	}
	endpoints, err := transport.Listen(t.Context(), transport.ListenConfig{Client: []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}})
	if err != nil {
		t.Fatal(err)
	}
	server, ended := rpc.New(cfg, member), make(chan error, 1)
	metrics := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "member's "+r.URL.RequestURI()) })
	go func() { ended <- server.Serve(context.Background(), endpoints, metrics) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		server.Shutdown(ctx)
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if err := member.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	return endpoints[0].Addr().String()
}

// startProxy starts a proxy for the cluster at endpoint, until the test ends.
func startProxy(t testing.TB, endpoint string, change func(*options)) (p *proxy, address string) {
	t.Helper()
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address = raw.Addr().String()
	o := &options{settings: settings{streamsMax: 1000, requestMax: 1 << 20}}
	o.discovery.List, o.cluster.answerMax = []string{endpoint}, 64<<20
	if change != nil {
		change(o)
	}
	p, web, err := o.connect(zap.NewNop(), nil)
	if err != nil {
		t.Fatal(err)
	}
	p.serve(newListener(raw, nil, nil), nil, web, func(err error) { t.Error(err) })
	t.Cleanup(p.stop)
	return p, address
}

func connect(t testing.TB, address string) *clientv3.Client {
	t.Helper()
	return connectAs(t, address, "")
}

func connectAs(t testing.TB, address, user string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{address}, Logger: zap.NewNop(), Username: user, Password: user, DialTimeout: patience,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func dial(t testing.TB, address string) *grpc.ClientConn {
	t.Helper()
	const window = 64 << 10 // fixed: what the client does not read stays at the proxy
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(window), grpc.WithInitialConnWindowSize(window))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func patient(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func put(t testing.TB, c *clientv3.Client, key, value string) (revision int64) {
	t.Helper()
	r, err := c.Put(patient(t), key, value)
	if err != nil {
		t.Fatal(err)
	}
	return r.Header.Revision
}

// watchCall is a Watch call of a client that reads only what the test wants to read.
type watchCall struct {
	t testing.TB
	pb.Watch_WatchClient
	left *pb.WatchResponse // events that came with the last one
}

func openWatch(t testing.TB, address string) *watchCall {
	t.Helper()
	s, err := pb.NewWatchClient(dial(t, address)).Watch(patient(t))
	if err != nil {
		t.Fatal(err)
	}
	return &watchCall{t: t, Watch_WatchClient: s}
}

func (w *watchCall) create(r *pb.WatchCreateRequest) *pb.WatchResponse {
	w.t.Helper()
	w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
	got := w.next()
	if !got.Created {
		w.t.Fatalf("%v instead of the created response", got)
	}
	return got
}

func (w *watchCall) send(r *pb.WatchRequest) {
	w.t.Helper()
	if err := w.Send(r); err != nil {
		w.t.Fatal(err)
	}
}

// event returns the next event, and whose it is. Several may come in one response.
func (w *watchCall) event() (watch int64, value string) {
	w.t.Helper()
	for w.left == nil || len(w.left.Events) == 0 {
		w.left = w.next()
	}
	e := w.left.Events[0]
	w.left.Events = w.left.Events[1:]
	return w.left.WatchId, string(e.Kv.Value)
}

func (w *watchCall) next() *pb.WatchResponse {
	w.t.Helper()
	r, err := w.Recv()
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// relay forwards connections, and can cut them all.
type relay struct {
	address string
	mu      sync.Mutex
	conns   []net.Conn
	bytes   byteCounter // in both directions
}

type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

func startRelay(t testing.TB, to string) *relay {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{address: l.Addr().String()}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s, err := net.Dial("tcp", to)
			if err != nil {
				c.Close()
				continue
			}
			r.mu.Lock()
			r.conns = append(r.conns, c, s)
			r.mu.Unlock()
			for _, way := range [][2]net.Conn{{c, s}, {s, c}} {
				running.Go(func() {
					io.Copy(way[0], io.TeeReader(way[1], &r.bytes))
					c.Close()
					s.Close()
				})
			}
		}
	})
	t.Cleanup(func() {
		l.Close()
		r.cut()
		running.Wait()
	})
	return r
}

func (r *relay) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.conns {
		c.Close()
	}
	r.conns = nil
}
