package rpc

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"testing"

	"sluice/server/conn/transport"
)

// A TLS address that is not a client's tells of the handshakes that fail, and serves others meanwhile.
func TestBindTellsOfRejected(t *testing.T) {
	a := newAuthority(t)
	a.issue("server", "127.0.0.1")
	good := a.issue("client", "127.0.0.1")
	o := a.options()
	o.TrustedCAFile = filepath.Join(a.dir, "ca.pem")
	told := make(chan error, 1)
	l, err := transport.ListenConfig{
		TLS: a.server(o), Rejected: func(_ net.Conn, _ tls.ConnectionState, err error) { told <- err },
	}.Bind(within(t), url.URL{Scheme: "https", Host: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dial := func(certs ...tls.Certificate) {
		c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{RootCAs: a.pool, Certificates: certs})
		if err != nil {
			t.Fatal(err) // of TLS 1.3, in which the client hears of a refusal only when it reads
		}
		t.Cleanup(func() { c.Close() })
	}
	silent, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	dial()
	select {
	case err := <-told:
		if err == nil {
			t.Error("rejected for no reason")
		}
	case <-within(t).Done():
		t.Fatal("a client without a certificate was not reported")
	}
	dial(good)
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if st := c.(*tls.Conn).ConnectionState(); !st.HandshakeComplete || len(st.PeerCertificates) != 1 {
		t.Errorf("accepted with %v", st)
	}
	c.Close()
	l.Close() // while one has not said a word
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("%v after Close", err)
	}
	select {
	case err := <-told:
		t.Errorf("told of %v", err)
	default:
	}
}
