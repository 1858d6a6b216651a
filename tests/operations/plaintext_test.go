//go:build long

package operations

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

// recorder is a TCP proxy that keeps what its clients send.
type recorder struct {
	address string
	mu      sync.Mutex
	sent    bytes.Buffer
}

// record starts a recorder in front of target. Unless passTLS is set, it closes connections that begin a handshake.
func record(t *testing.T, target string, passTLS bool) *recorder {
	const handshakeRecord = 0x16
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	r := &recorder{address: listener.Addr().String()}
	forward := func(client net.Conn) {
		defer func() { _ = client.Close() }()
		in := bufio.NewReader(client)
		if first, err := in.Peek(1); err != nil || first[0] == handshakeRecord && !passTLS {
			return
		}
		server, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(server, io.TeeReader(in, r))
			_ = server.Close()
		}()
		_, _ = io.Copy(client, io.TeeReader(server, r))
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return r
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sent.Write(p)
}

// sawPassword reports whether root's password has passed since the last call, in a login or in a header.
func (r *recorder) sawPassword() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent := r.sent.String()
	r.sent.Reset()
	basic := base64.StdEncoding.EncodeToString([]byte("root:" + password))
	return strings.Contains(sent, password) || strings.Contains(sent, basic)
}

func TestNoCommandSendsCredentialsWithoutTLSOnceItIsAskedFor(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	d := testkit.MemberIn(t, testkit.ShortDir(t), testkit.Sluice(t), testkit.TLSFlags(t, "--", ca, ca.Issue(t, "m1"))...)
	address := strings.TrimPrefix(d.Client, "http://")
	both, plain := record(t, address, true), record(t, address, false)
	d.Extra = append(d.Extra, "--bcrypt-cost=4", "--listen-client-urls="+d.Client+","+https(d.Client),
		"--advertise-client-urls=http://"+both.address+",https://"+both.address)
	testkit.Start(t, d)
	check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "v")))

	files := newSecrets(t, inPlace, ca, ca.Issue(t, "client"))
	root := terminal{t, []string{"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m", "ETCDCTL_USER=root:" + password}}
	secure := root.with("ETCDCTL_CACERT="+files.path("ca"), "ETCDCTL_CERT="+files.path("cert"),
		"ETCDCTL_KEY="+files.path("key"))
	wantHidden := func(s terminal, status int, line string, texts ...string) {
		t.Helper()
		s.run(status, line, texts...)
		if a, b := both.sawPassword(), plain.sawPassword(); a || b {
			t.Errorf("sluice %s has sent the password without TLS", line)
		}
	}
	// A member that needs no credentials stays within reach.
	wantHidden(secure, 0, "usage --endpoints "+plain.address)
	wantHidden(secure, 0, "history k --endpoints "+plain.address)

	enableAuth(t, d)
	const refusal = "refusing to send credentials over plain HTTP"
	for _, command := range []string{
		"status", "tune", "tune --cluster mailbox-watch=7", "usage", "history k", "revert --prefix k --to-revision 1",
		"archive base", "bench --workload put --ops 20 --conns 1",
	} {
		wantHidden(secure, 1, command+" --endpoints http://"+plain.address, refusal, "ETCDCTL_CACERT asks for TLS")
	}
	for _, command := range []string{"usage", "history k"} {
		at := command + " --endpoints "
		wantHidden(secure, 0, at+both.address)
		wantHidden(secure, 1, at+plain.address, refusal)
		wantHidden(root, 1, at+"https://"+plain.address+","+plain.address, refusal, "the endpoint https://")
		wantHidden(root, 1, at+"http://"+plain.address+" --insecure-transport=false", refusal)
		wantHidden(root.with("ETCDCTL_CACERT=missing"), 1, at+plain.address, refusal)
		wantHidden(root, 1, at+"http://"+plain.address+" --insecure-skip-tls-verify --token "+password, refusal)

		root.run(0, at+"http://"+plain.address)
		if !plain.sawPassword() {
			t.Errorf("%s: the recorder misses a password that is sent without any request for TLS", command)
		}
	}
	wantHidden(secure, 0, "history k --data-dir "+d.Dir, "create")
	wantHidden(root.with("ETCDCTL_CACERT=missing"), 1, "history k --data-dir "+d.Dir, refusal)
}
