//go:build long

package operations

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/process"
	"sluice/internal/text"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// hostName stands for a DNS name: it forwards each connection to the member that it named when the connection was
// opened.
type hostName struct {
	url         string
	owner       *process.Daemon
	target      atomic.Pointer[process.Daemon]
	conns       sync.Map     // of net.Conn
	misdirected atomic.Int64 // renewals that went to another member than the owner
}

func newHostName(t *testing.T, d *process.Daemon) *hostName {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", need.Address(t))
	check(t, err)
	n := &hostName{url: "http://" + l.Addr().String(), owner: d}
	n.target.Store(d)
	t.Cleanup(func() { _ = l.Close(); n.disconnect() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			n.conns.Store(conn, nil)
			go n.forward(t.Context(), conn, n.target.Load())
		}
	}()
	return n
}

func (n *hostName) forward(ctx context.Context, in net.Conn, d *process.Daemon) {
	defer func() { _ = in.Close(); n.conns.Delete(in) }()
	out, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(d.Peer, "http://"))
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(out, io.TeeReader(in, renewalSpy{n, d}))
		_ = out.Close()
	}()
	_, _ = io.Copy(in, out)
}

func (n *hostName) disconnect() {
	for conn := range n.conns.Range {
		_ = conn.(net.Conn).Close()
	}
}

type renewalSpy struct {
	name *hostName
	to   *process.Daemon
}

func (s renewalSpy) Write(p []byte) (int, error) {
	renewal := bytes.Contains(p, []byte("POST /leases ")) || bytes.Contains(p, []byte("POST /sluice/lease-renewals "))
	if renewal && s.to != s.name.owner {
		s.name.misdirected.Add(1)
	}
	return len(p), nil
}

func TestRenewalsReachTheLeaderOnceItsNameIsCorrectAgain(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]func(testing.TB) string{
		"sluice":  testkit.Sluice,
		"release": func(t testing.TB) string { return need.Releases(t)[5] }, // 0.6.0
		"etcd":    func(t testing.TB) string { return need.Oracle(t).Etcd },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, program(t), program(t), testkit.Sluice(t))
			leader, heir, follower := c.Members[0], c.Members[1], c.Members[2]
			host := newHostName(t, leader)
			leader.Advertised = host.url
			for _, d := range c.Members[1:] {
				d.Others[0] = leader.Name + "=" + host.url
			}
			check(t, c.Start(t.Context()))
			makeLeader(t, "", c, leader)
			client := connect(t, "", follower)
			lease, err := client.Grant(bounded(t), 600)
			check(t, err)

			host.target.Store(heir)
			host.disconnect()
			const lost, connected = "peer became inactive", "peer became active"
			testkit.AwaitLog(t, follower, lost)
			renewed := make(chan error, 1)
			ctx := bounded(t)
			go func() {
				err := rpctypes.ErrTimeout
				for errors.Is(err, rpctypes.ErrTimeout) { // on a busy machine, the name can be wrong for that long
					_, err = client.KeepAliveOnce(ctx, lease.ID)
				}
				renewed <- err
			}()
			wait.For(t, "a misdirected renewal, or an election", func() bool {
				return host.misdirected.Load() > 0 || len(renewed) > 0
			})

			host.target.Store(leader)
			wait.For(t, "a stream from the leader", func() bool {
				log := follower.Log()
				return strings.LastIndex(log, connected) > strings.LastIndex(log, lost)
			})
			host.misdirected.Store(0)
			check(t, <-renewed)
			if n := host.misdirected.Load(); n > 1 { // one may have been in flight
				t.Errorf("%d renewals went to the wrong member although the name was correct", n)
			}
		})
	}
}

func TestPeerRequestsForAnotherMemberAreRefusedAndDisconnected(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t)
	status, err := connect(t, "", d).Status(bounded(t), d.Client)
	check(t, err)
	cluster, member := status.Header.ClusterId, status.Header.MemberId
	client := &http.Client{Transport: new(http.Transport)}
	defer client.CloseIdleConnections()
	for _, route := range []string{
		"POST /sluice/status", "POST /sluice/lease-renewals", "POST /sluice/repair-offer", "GET /raft/probing",
		"POST /leases", "POST /leases/internal", "POST /members/promote/1", "GET /members/hashkv", "GET /version",
	} {
		for _, to := range []struct {
			cluster uint64
			member  string
			refused bool
		}{
			{cluster, text.Hex(member), false},
			{cluster, "", false}, // etcd and older releases
			{cluster, text.Hex(member + 1), true},
			{cluster + 1, text.Hex(member), true},
		} {
			method, path, _ := strings.Cut(route, " ")
			r, err := http.NewRequestWithContext(bounded(t), method, d.Peer+path, http.NoBody)
			check(t, err)
			r.Header.Set("X-Sluice-Version", "1")
			r.Header.Set("X-Server-Version", "3.7.0")
			r.Header.Set("X-Etcd-Cluster-Id", text.Hex(to.cluster))
			if to.member != "" {
				r.Header.Set("X-Raft-To", to.member)
			}
			resp, err := client.Do(r)
			check(t, err)
			check(t, resp.Body.Close())
			if (resp.StatusCode == http.StatusPreconditionFailed) != to.refused || resp.Close != to.refused {
				t.Errorf("%s for %+v: %s, connection closed: %t", route, to, resp.Status, resp.Close)
			}
		}
	}
}
