//go:build integration || long

package status

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

// lossyClient is a client on its own loopback address, whose socket can drop all that arrives.
type lossyClient struct {
	pb.KVClient
	socket *net.TCPConn
}

func connectFrom(t *testing.T, host, url string, security credentials.TransportCredentials) lossyClient {
	t.Helper()
	_, address, _ := strings.Cut(url, "://")
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	socket, err := dialer.DialContext(t.Context(), "tcp", address)
	must(t, err)
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return socket, nil }))
	must(t, err)
	t.Cleanup(func() { must(t, conn.Close()) })
	c := lossyClient{pb.NewKVClient(conn), socket.(*net.TCPConn)}
	_, err = c.Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
	must(t, err)
	return c
}

func (c lossyClient) control(t *testing.T, set func(fd int) error) {
	t.Helper()
	raw, err := c.socket.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { err = set(int(fd)) }))
	must(t, err)
}

// loseResponses drops the client's input, and makes a call that times out.
func (c lossyClient) loseResponses(t *testing.T) {
	t.Helper()
	c.control(t, func(fd int) error {
		drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop)
	})
	_, err := c.Put(testkit.Timeout(t, time.Second), &pb.PutRequest{Key: []byte("k")})
	if err == nil {
		t.Fatal("the response has arrived")
	}
}

func TestResponsesThatDoNotReachTheirClientsAreReported(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t)
	first := connectFrom(t, "127.0.0.2", d.Client, insecure.NewCredentials())
	second := connectFrom(t, "127.0.0.3", d.Client, insecure.NewCredentials())
	first.loseResponses(t)
	await(t, statusOf(d), 0, `WARNING: The responses of \w+ have not reached 127.0.0.2 for \d+ s. .* still arrive`)
	second.loseResponses(t)
	await(t, statusOf(d), 1, `PROBLEM: .* 127.0.0.2 and 127.0.0.3 for`, `#responses-do-not-reach-a-client`)

	second.control(t, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
	must(t, first.socket.SetLinger(0))
	must(t, first.socket.Close())
	await(t, statusOf(d), 0, `\nOK: `)
}

func TestClientWithoutResponsesIsNamedByItsCertificate(t *testing.T) {
	t.Parallel()
	ca, d := pki.NewCA(t, "ca"), testkit.Member(t, testkit.Sluice(t))
	url := strings.Replace(d.Client, "http:", "https:", 1)
	d.Extra = append(testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), "--listen-client-urls="+url+","+d.Client)
	testkit.Start(t, d)
	connectFrom(t, "127.0.0.2", url, credentials.NewTLS(ca.Issue(t, "vault").TLS(ca))).loseResponses(t)
	await(t, []string{"status", "--data-dir", d.Dir}, 0, `have not reached CN=vault at 127.0.0.2 for`)
}

func TestSlowReaderIsNoFinding(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t)
	_, err := testkit.Connect(t, d).Put(t.Context(), "big", strings.Repeat("v", 1<<20))
	must(t, err)
	var slow net.Conn
	for range 2 { // the first never reads
		slow, err = net.Dial("tcp", strings.TrimPrefix(d.Client, "http://"))
		must(t, err)
		defer func(c net.Conn) { must(t, c.Close()) }(slow)
		const body = `{"key":"Ymln"}`
		_, err = fmt.Fprintf(slow, "POST /v3/kv/range HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s",
			len(body), body)
		must(t, err)
	}
	for range 10 {
		_, err = slow.Read(make([]byte, 4096))
		must(t, err)
		time.Sleep(time.Second)
		if _, out := runStatus(t, statusOf(d)...); strings.Contains(out, "not reached") {
			t.Fatal(out)
		}
	}
}
