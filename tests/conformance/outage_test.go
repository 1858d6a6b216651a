//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func quickElections() []string { return []string{"--heartbeat-interval=20", "--election-timeout=200"} }

// probePage returns the status and the body of one of d's pages.
func probePage(t *testing.T, d *process.Daemon, path string) (int, string) {
	t.Helper()
	client := d.HTTP()
	client.Timeout = time.Minute
	defer client.CloseIdleConnections()
	response, err := client.Get(d.PagesURL() + path)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

var (
	patiently    = testkit.Wait{Limit: wait.Limit, Pause: 20 * time.Millisecond}
	awaitSuccess = patiently.Until
)

// listenLikeSystemd returns the socket on which d will announce its readiness.
func listenLikeSystemd(t *testing.T, d *process.Daemon) net.PacketConn {
	t.Helper()
	dir, err := os.MkdirTemp("", "notify") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket, err := net.ListenPacket("unixgram", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	d.Env = append(d.Env, "NOTIFY_SOCKET="+socket.LocalAddr().String())
	return socket
}

func notifiedWithin(socket net.PacketConn, limit time.Duration) bool {
	_ = socket.SetReadDeadline(time.Now().Add(limit))
	message := make([]byte, 64)
	n, _, _ := socket.ReadFrom(message)
	return strings.Contains(string(message[:max(n, 0)]), "READY=1")
}

// restartAlone returns a cluster of two with authentication, of which only the first member has been restarted. Its
// database is never committed, so it must replay the key and the users from its log.
func restartAlone(t *testing.T) (*process.Cluster, net.PacketConn) {
	t.Helper()
	program := testkit.Sluice(t)
	c := describe(t, []string{program, program}, false,
		append(quickElections(), "--bcrypt-cost=4", "--backend-batch-interval=1h")...)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	d := c.Members[0]
	attach(t, d).put(t, "k", "v")
	enableAuth(within(t, time.Minute), t, connect(t, d))
	for range 3 { // a commit index is written with the entries after it
		login(t, d, "root", "r")
	}
	c.Kill()
	systemd := listenLikeSystemd(t, d)
	if err := d.Spawn(); err != nil {
		t.Fatal(err)
	}
	return c, systemd
}

func TestRestartedMemberIsDiagnosableWithoutQuorum(t *testing.T) {
	t.Parallel()
	c, systemd := restartAlone(t)
	d, ctx := c.Members[0], within(t, 2*time.Minute)
	root := login(t, d, "root", "r")
	checkLocalCalls(ctx, t, d, root)
	checkNotReady(ctx, t, d, root)
	if notifiedWithin(systemd, 10*time.Millisecond) {
		t.Error("systemd was notified without a quorum")
	}
	anonymous := attach(t, d)
	if _, err := anonymous.c.Get(ctx, "k", clientv3.WithSerializable()); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("read without a login: %v", err)
	}
	if _, err := anonymous.c.Authenticate(ctx, "root", "wrong"); !errors.Is(err, rpctypes.ErrAuthFailed) {
		t.Errorf("login with a wrong password: %v", err)
	}
	local, err := anonymous.c.Authenticate(ctx, "root", "r")
	if err != nil {
		t.Fatal(err)
	}

	held := make(chan error, 1)
	go func() {
		_, err := root.Put(ctx, "held", "v")
		held <- err
	}()
	start(t, c.Members[1])
	if err := <-held; err != nil {
		t.Errorf("a write that waited for the quorum: %v", err)
	}
	if !notifiedWithin(systemd, time.Minute) {
		t.Error("systemd was not notified")
	}
	awaitSuccess(t, func(ctx context.Context) error {
		if grpcHealth(ctx, t, root) != healthpb.HealthCheckResponse_SERVING || !strings.Contains(d.Log(), readyLine) {
			return errors.New("the member does not report that it is ready")
		}
		return nil
	})
	for _, member := range c.Members {
		checkTokenIsInvalid(ctx, t, member, local.Token)
	}
}

// checkTokenIsInvalid uses a plain connection, because the stock client would retry for seconds.
func checkTokenIsInvalid(ctx context.Context, t *testing.T, d *process.Daemon, token string) {
	t.Helper()
	conn, err := grpc.NewClient(strings.TrimPrefix(d.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
	_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
	if !errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken) {
		t.Errorf("%s: a token from the outage got %v", d.Name, err)
	}
}

func checkLocalCalls(ctx context.Context, t *testing.T, d *process.Daemon, c *clientv3.Client) {
	t.Helper()
	if r, err := c.Get(ctx, "k", clientv3.WithSerializable()); err != nil || len(r.Kvs) != 1 {
		t.Errorf("serializable read: %v, %v", r, err)
	}
	if r, err := c.Txn(ctx).Then(clientv3.OpGet("k", clientv3.WithSerializable())).Commit(); err != nil {
		t.Errorf("serializable transaction: %v, %v", r, err)
	}
	if r, err := c.Status(ctx, d.Client); err != nil || r.Leader != 0 || r.RaftAppliedIndex < 5 {
		t.Errorf("status: %v, %v", r, err)
	}
	if r, err := c.MemberList(ctx, clientv3.WithSerializable()); err != nil || len(r.Members) != 2 {
		t.Errorf("member list: %v, %v", r, err)
	}
	backup, err := c.Snapshot(ctx)
	if err == nil {
		_, err = io.Copy(io.Discard, backup)
		err = errors.Join(err, backup.Close())
	}
	if err != nil {
		t.Errorf("snapshot: %v", err)
	}
	if _, err := c.Defragment(ctx, d.Client); err != nil {
		t.Errorf("defragmentation: %v", err)
	}
}

const readyLine = "ready to serve client requests"

func checkNotReady(ctx context.Context, t *testing.T, d *process.Daemon, c *clientv3.Client) {
	t.Helper()
	for path, want := range map[string]int{
		"/livez": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/health": http.StatusServiceUnavailable,
	} {
		if status, body := probePage(t, d, path); status != want {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	if got := grpcHealth(ctx, t, c); got != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("gRPC health is %v", got)
	}
	brief, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), 300*time.Millisecond)
	defer cancel()
	if _, err := c.Put(brief, "k", "w"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a write that requires a leader was not repeated until its deadline: %v", err)
	}
	brief, cancel = context.WithTimeout(clientv3.WithRequireLeader(ctx), 300*time.Millisecond)
	defer cancel()
	if _, err := c.Authenticate(brief, "root", "any"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the login of a watch was not repeated until its deadline: %v", err)
	}
	if strings.Contains(testkit.WholeLog(t, d), readyLine) {
		t.Error("the log says that the member is ready")
	}
}

func grpcHealth(ctx context.Context, t *testing.T, c *clientv3.Client) healthpb.HealthCheckResponse_ServingStatus {
	t.Helper()
	r, err := healthpb.NewHealthClient(c.ActiveConnection()).Check(ctx, &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return r.Status
}
