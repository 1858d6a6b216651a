package drain

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/tests/testkit/wait"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTimeoutDependsOnWhatIsUnsent(t *testing.T) {
	const never = 1000
	queued := func(unsent int, delivered uint32) sample { return sample{sendQueue: sendQueue{unsent, delivered}} }
	for name, c := range map[string]struct {
		at   func(i int) sample
		want int // samples until the connection is closed
	}{
		"all received":         {func(int) sample { return sample{} }, quietSamples},
		"does not read":        {func(int) sample { return queued(100, 0) }, 1 + stallSamples},
		"queue only grows":     {func(i int) sample { return queued(i, 0) }, 1 + stallSamples},
		"reads in bursts":      {func(i int) sample { return queued(never-i/stallSamples, 0) }, never},
		"repairs a loss":       {func(i int) sample { return queued(100, uint32(i)) }, never},
		"behind a TCP proxy":   {func(i int) sample { return sample{read: int64(i / quietSamples)} }, never},
		"has received at last": {func(i int) sample { return queued(max(100-i, 0), 0) }, 100 + quietSamples},
	} {
		k, samples := socket{released: quietSamples}, 0
		for samples < never && !k.expired() {
			samples++
			k.record(c.at(samples))
		}
		if samples != c.want {
			t.Errorf("%s: closed after %d samples, want %d", name, samples, c.want)
		}
	}
}

// tracked returns both ends of a TCP connection.
func tracked(t *testing.T, sockets *Sockets) (client net.Conn, server *clientconn.Conn) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = l.Close() }()
	client, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	must(t, err)
	raw, err := l.Accept()
	must(t, err)
	server = sockets.Track(clientconn.New(raw, nil))
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

// fill writes until the client's machine takes no more, and returns the number of bytes.
func fill(t *testing.T, server net.Conn) int64 {
	must(t, server.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	n, _ := server.Write(make([]byte, 32<<20)) // it times out
	return int64(n)
}

func TestAClosedConnectionDeliversToAClientThatStillSends(t *testing.T) {
	var sockets Sockets
	client, server := tracked(t, &sockets)
	written := fill(t, server.Conn)
	defer sockets.BeginStop(wait.Context(t))()
	must(t, server.Close())
	_, err := client.Write([]byte("a window update"))
	must(t, err)
	n, err := io.Copy(io.Discard, client)
	if n != written || err != nil {
		t.Errorf("received %d of %d bytes: %v", n, written, err)
	}
}

func TestAStopGivesUpClientsThatAreSilentOrDoNotRead(t *testing.T) {
	var sockets Sockets
	tracked(t, &sockets)
	_, open := tracked(t, &sockets)
	_, closed := tracked(t, &sockets)
	fill(t, open.Conn)
	fill(t, closed.Conn)
	ctx := wait.Context(t)
	release := sockets.BeginStop(ctx)
	must(t, closed.Close())
	release()
	if ctx.Err() != nil || open.SetDeadline(time.Time{}) == nil {
		t.Errorf("the stop waited for its limit (%v), or left a connection open", ctx.Err())
	}
}

// A TCP load balancer acknowledges a response long before its client has it, and drops the rest if the member has gone
// when that client sends something.
func TestAStopAllowsForTheDataThatABalancerMayHold(t *testing.T) {
	for size, wantKept := range map[int]bool{100: false, 1 << 20: true} {
		var sockets Sockets
		balancer, server := tracked(t, &sockets)
		var writing sync.WaitGroup
		writing.Go(func() { _, _ = server.Write(make([]byte, size)) }) // the read fails too
		must(t, balancer.SetReadDeadline(time.Now().Add(10*time.Second)))
		_, err := io.ReadFull(balancer, make([]byte, size))
		must(t, err)
		writing.Wait()
		Until(wait.Context(t), func() bool { return sendQueueOf(server.Conn).unsentBytes == 0 })
		time.Sleep(sampleInterval) // a small response has arrived by then
		sockets.stopping, sockets.releasing = true, true
		for range 2 * stallSamples {
			sockets.closeIf(sockets.expire)
		}
		if sockets.Any() != wantKept {
			t.Errorf("after a response of %d bytes, the connection is open: %t", size, sockets.Any())
		}
		_, err = balancer.Read(make([]byte, 1))
		if !errors.Is(err, io.EOF) {
			t.Errorf("after a response of %d bytes, the client is not told to go elsewhere: %v", size, err)
		}
	}
}
