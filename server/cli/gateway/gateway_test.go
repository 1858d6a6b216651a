package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"sluice/internal/ports"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/subprogram"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/drain"
	"sluice/tests/testkit/slowlink"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// answering listens and sends name on every connection, after all that the other side has sent.
func answering(t *testing.T, name string) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				text, _ := io.ReadAll(c)
				_, _ = c.Write(append(text, name...))
				c.Close()
			}()
		}
	}()
	return l.Addr().String()
}

// closedPort is an address where nobody listens.
func closedPort(t *testing.T) string {
	t.Helper()
	address, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

func start(t *testing.T, retry time.Duration, list ...*endpoint) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- newGateway(l, list, retry, zap.NewNop()).run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// talk sends text, ends its side, and returns the answer.
func talk(t *testing.T, address, text string) string {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

// The end of one direction leaves the other open, and endpoints take turns.
func TestForward(t *testing.T) {
	address := start(t, time.Minute,
		&endpoint{address: answering(t, "A"), weight: 1}, &endpoint{address: answering(t, "B"), weight: 1})
	seen := map[string]int{}
	for range 4 {
		seen[talk(t, address, "hello ")]++
	}
	if seen["hello A"]+seen["hello B"] != 4 || seen["hello A"] == 0 || seen["hello B"] == 0 {
		t.Errorf("answers: %v, want both endpoints", seen)
	}
}

// A client does not notice an endpoint that does not answer.
func TestNextEndpoint(t *testing.T) {
	address := start(t, time.Minute,
		&endpoint{address: closedPort(t), weight: 1}, &endpoint{address: answering(t, "B"), weight: 1})
	for range 3 {
		if got := talk(t, address, ""); got != "B" {
			t.Fatalf("answer %q, want B", got)
		}
	}
}

// The end of the gateway ends its connections.
func TestStopClosesConnections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	g := newGateway(l, []*endpoint{{address: answering(t, "A"), weight: 1}}, time.Minute, zap.NewNop())
	done := make(chan error, 1)
	go func() { done <- g.run(ctx) }()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is still open")
	}
}

func TestOrder(t *testing.T) {
	a, b := &endpoint{address: "a", weight: 3}, &endpoint{address: "b", weight: 1}
	later := &endpoint{address: "later", priority: 1, weight: 9}
	e := &endpoints{list: []*endpoint{later, b, a}}
	expect := func(why, want string) {
		t.Helper()
		var got []string
		for _, p := range e.order() {
			got = append(got, p.address)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: order %v, want %s", why, got, want)
		}
	}
	expect("by priority, then weight", "a b later")
	expect("one turn in four at weight 1", "b a later")
	expect("three in four at weight 3", "a b later")
	expect("three in four at weight 3", "a b later")
	e.fail(b)
	expect("who failed comes last", "a later b")
	if !e.connected(b) {
		t.Error("b did not come back")
	}
	expect("who is back comes before a later priority", "a b later")
	expect("who is back counts again", "b a later")
}

func TestEndpointThatKeepsNoConnectionIsNotPreferred(t *testing.T) {
	address := start(t, time.Minute,
		&endpoint{address: answering(t, "A"), weight: 1}, &endpoint{address: answering(t, "B"), weight: 1})
	held, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	var got string
	for range 20 {
		got += talk(t, address, "")
	}
	if n := strings.Count(got, "A"); n < 9 || n > 11 {
		t.Errorf("connections reached %s", got)
	}
}

// runAsEtcd runs the verb in a program that is named etcd.
func runAsEtcd(args []string, stdout, stderr io.Writer) (code int, received os.Signal) {
	root := &cobra.Command{Use: "etcd"}
	root.AddCommand(Command(nil))
	return cmdline.Run(context.Background(), root, append([]string{Verb}, args...), nil, stdout, stderr)
}

// A gateway that would connect to itself does not start.
func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		args, want string
	}{
		{"--endpoints=", "no endpoints found\n"},
		{"--endpoints=foo", "error parsing endpoint \"foo\"\n"},
		{"--listen-addr=foo", "failed to validate listen address: foo\n"},
		{"--retry-delay=0s", "--retry-delay must be greater than 0 (set to 0s)\n"},
		{"--listen-addr=127.0.0.1:2379", "SRV or endpoint (127.0.0.1:2379->127.0.0.1:2379) should not resolve to " +
			"the gateway listen addr (127.0.0.1:2379)\n"},
		{"--bogus", "\nunknown flag: --bogus"},
	} {
		var stdout, stderr bytes.Buffer
		code, received := runAsEtcd([]string{"start", c.args}, &stdout, &stderr)
		if code != 1 || received != nil || !strings.HasSuffix(stderr.String(), c.want) {
			t.Errorf("%s: exit code %d, signal %v, stderr %s", c.args, code, received, stderr.String())
		}
	}
}

// An unknown command is answered with the help, and is no failure.
func TestHelp(t *testing.T) {
	for _, args := range [][]string{{}, {"bogus"}, {"--help"}, {"start", "--help"}} {
		var stdout, stderr bytes.Buffer
		code, _ := runAsEtcd(args, &stdout, &stderr)
		if code != 0 || !strings.Contains(stdout.String(), "Usage:\n  etcd gateway") {
			t.Errorf("%v: exit code %d, stdout %s", args, code, stdout.String())
		}
	}
}

// The program forwards from the moment at which it says so until it is told to end.
func TestRun(t *testing.T) {
	o := options{
		discovery: subprogram.Discovery{List: []string{"http://" + answering(t, "A")}}, listen: closedPort(t), retry: time.Minute,
	}
	told := false
	err := o.run(subprogram.Session{Log: zap.NewNop(), Wait: func(context.Context) {
		if got := talk(t, o.listen, ""); got != "A" {
			t.Errorf("answer %q, want A", got)
		}
	}}, func(*zap.Logger) { told = true })
	if err != nil || !told {
		t.Errorf("error %v, init system told: %v", err, told)
	}
	busy, err := net.Listen("tcp", o.listen)
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	var taken *net.OpError
	if err := o.run(subprogram.Session{Log: zap.NewNop()}, nil); !errors.As(err, &taken) {
		t.Errorf("on an address in use: %v", err)
	}
}

// A gRPC client sends window updates while it receives, and a member that has stopped responds to them with a reset.
func TestResponsesOfAStoppedMemberReachAClientThatStillSends(t *testing.T) {
	const responseBytes = 400 << 10
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := slowlink.Dial(t.Context(), "tcp", start(t, time.Hour, &endpoint{address: l.Addr().String()}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	raw, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	var sockets drain.Sockets
	member := sockets.Track(clientconn.New(raw, nil))
	_, err = member.Write(make([]byte, responseBytes))
	sockets.BeginStop(t.Context())()
	var received, n int64
	for err == nil {
		_, _ = client.Write([]byte("update")) // the read reports a broken connection
		n, err = io.CopyN(io.Discard, client, 16<<10)
		received += n
	}
	if received != responseBytes {
		t.Errorf("received %d of %d bytes: %v", received, responseBytes, err)
	}
}
