package rpc

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"testing"

	"sluice/server/conn/tlsconfig"
)

// shake connects two members: both ends' errors, after a byte from the server has shown that it took the client.
func shake(t *testing.T, server, client *tls.Config) (serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ended := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			ended <- err
			return
		}
		defer c.Close()
		s := tls.Server(c, server)
		if err = s.Handshake(); err == nil {
			_, err = s.Write([]byte{1})
		}
		ended <- err
	}()
	c, err := tls.Dial("tcp", l.Addr().String(), client)
	if err == nil {
		defer c.Close()
		_, err = c.Read(make([]byte, 1))
	}
	return <-ended, err
}

// TestClientTLS: how a member dials another: its own pair, the authority, the lists of names in both directions.
// Rule: contract/disk-and-peer.md 11.10.
func TestClientTLS(t *testing.T) {
	a, alien := newAuthority(t), newAuthority(t)
	a.issue("server", "127.0.0.1")
	a.issue("member", "127.0.0.1")
	a.issue("elsewhere", "member.example")
	alien.issue("server", "127.0.0.1")
	pair := func(a *authority, name string) func(*tlsconfig.Options) {
		return func(o *tlsconfig.Options) {
			o.CertFile, o.KeyFile = filepath.Join(a.dir, name+".pem"), filepath.Join(a.dir, name+"-key.pem")
		}
	}
	names := func(cns ...string) func(*tlsconfig.Options) { return func(o *tlsconfig.Options) { o.AllowedCNs = cns } }
	hosts := func(hs ...string) func(*tlsconfig.Options) {
		return func(o *tlsconfig.Options) { o.AllowedHostnames = hs }
	}
	options := func(change ...func(*tlsconfig.Options)) tlsconfig.Options {
		o := a.options()
		o.TrustedCAFile = filepath.Join(a.dir, "ca.pem")
		for _, c := range change {
			c(&o)
		}
		return o
	}
	for _, c := range []struct {
		what           string
		server, client tlsconfig.Options
		any, ok        bool
	}{
		{"one pair for all", options(), options(), false, true},
		{"pair of its own", options(), options(pair(a, "member")), false, true},
		{"no pair", options(), options(func(o *tlsconfig.Options) { o.CertFile, o.KeyFile = "", "" }), false, false},
		{"another authority's client", options(), options(pair(alien, "server")), false, false},
		{"another authority's server", options(pair(alien, "server")), options(), false, false},
		{"another place", options(pair(a, "elsewhere")), options(), false, false},
		{"any server", options(pair(alien, "server")), options(), true, true},
		{"client's name", options(names("member")), options(pair(a, "member")), false, true},
		{"client's name is not listed", options(names("other", "server")), options(pair(a, "member")), false, false},
		{"server's name", options(), options(names("other", "server")), false, true},
		{"server's name is not listed", options(), options(names("member")), false, false},
		{"server's host", options(), options(hosts("127.0.0.1")), false, true},
		{"server's host is not listed", options(), options(hosts("member.example")), false, false},
		{"client's host is not listed", options(hosts("other")), options(), false, false},
	} {
		client, err := tlsconfig.Client(c.client, c.any)
		if err != nil {
			t.Fatal(err)
		}
		client = client.Clone()
		client.ServerName = "127.0.0.1"
		serverErr, clientErr := shake(t, a.server(c.server), client)
		if ok := serverErr == nil && clientErr == nil; ok != c.ok {
			t.Errorf("%s: %v, %v", c.what, serverErr, clientErr)
		}
	}
	for _, o := range []tlsconfig.Options{
		{CertFile: "/nowhere", KeyFile: "/nowhere"},
		{TrustedCAFile: "/nowhere"},
		{TrustedCAFile: filepath.Join(a.dir, "server-key.pem")},
	} {
		if _, err := tlsconfig.Client(o, false); err == nil {
			t.Errorf("took %+v", o)
		}
	}
}
