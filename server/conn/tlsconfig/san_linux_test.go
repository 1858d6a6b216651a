package tlsconfig

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"golang.org/x/net/dns/dnsmessage"

	"sluice/tests/testkit/pki"
)

// caller is the address from which the peer connects. No hosts file names it.
var caller = net.IPv4(127, 0, 0, 12)

// zone is an in-process name server. Names under e1 resolve to caller, and those under e2 to another address.
type zone struct {
	reverse string // of caller; empty for none
	hang    bool   // queries for dead names get no response, instead of a server failure
}

func (z zone) resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		client, server := net.Pipe()
		context.AfterFunc(ctx, func() { _ = server.Close() })
		go z.serve(server)
		return client, nil
	}}
}

func (z zone) serve(conn net.Conn) {
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	var m dnsmessage.Message
	if _, err := io.ReadFull(conn, query); err != nil || m.Unpack(query) != nil {
		return
	}
	q := m.Questions[0]
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	answer := func(body dnsmessage.ResourceBody) {
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: body}}
	}
	switch name := q.Name.String(); {
	case strings.HasPrefix(name, "dead.") || q.Type == dnsmessage.TypePTR && z.reverse == "dead":
		if z.hang {
			return
		}
		m.RCode = dnsmessage.RCodeServerFailure
	case q.Type == dnsmessage.TypePTR && z.reverse != "":
		answer(&dnsmessage.PTRResource{PTR: dnsmessage.MustNewName(z.reverse + ".")})
	case q.Type == dnsmessage.TypeA && name == "e1.peers.test.":
		answer(&dnsmessage.AResource{A: [4]byte(caller.To4())})
	case q.Type == dnsmessage.TypeA && name == "e2.peers.test.":
		answer(&dnsmessage.AResource{A: [4]byte{127, 0, 0, 13}})
	default:
		m.RCode = dnsmessage.RCodeNameError
	}
	if response, err := m.Pack(); err == nil {
		_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
	}
}

// etcdVerdict returns why etcd's peer listener rejects the certificate, or nil.
func etcdVerdict(t *testing.T, o Options, client *tls.Config) error {
	verdict := make(chan error, 2)
	l, err := transport.NewListener("127.0.0.1:0", "https", &transport.TLSInfo{
		CertFile: o.CertFile, KeyFile: o.KeyFile, TrustedCAFile: o.TrustedCAFile,
		HandshakeFailure: func(_ *tls.Conn, err error) { verdict <- err },
	})
	check(t, err)
	defer func() { _ = l.Close() }()
	go func() {
		if conn, err := l.Accept(); err == nil {
			_ = conn.Close()
			verdict <- nil
		}
	}()
	conn, err := tls.DialWithDialer(&net.Dialer{LocalAddr: &net.TCPAddr{IP: caller}}, "tcp", l.Addr().String(), client)
	check(t, err)
	defer func() { _ = conn.Close() }()
	return <-verdict
}

func TestPeerNamesAreMatchedAsInEtcd(t *testing.T) {
	defer func(r *net.Resolver) { net.DefaultResolver = r }(net.DefaultResolver)
	ca := pki.NewCA(t, "ca")
	id := ca.Issue(t, "")
	files := newFiles(t, ca, id)
	admitted := 0
	for _, names := range []string{
		"", "127.0.0.12", "127.0.0.13", "127.0.0.13 e1.peers.test", "127.0.0.12 dead.test", "e1.peers.test",
		"e2.peers.test", "alias.peers.test", "unknown.test", "dead.test", "*.peers.test", "*.other.test",
		"*.peers.test dead.test", "dead.test e2.peers.test e1.peers.test", "dead.test unknown.test",
	} {
		template := &x509.Certificate{NotBefore: id.Leaf.NotBefore, NotAfter: id.Leaf.NotAfter}
		for name := range strings.FieldsSeq(names) {
			if ip := net.ParseIP(name); ip != nil {
				template.IPAddresses = append(template.IPAddresses, ip)
			} else {
				template.DNSNames = append(template.DNSNames, name)
			}
		}
		key := id.PrivateKey.(*ecdsa.PrivateKey)
		der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
		check(t, err)
		cert, err := x509.ParseCertificate(der)
		check(t, err)
		peer := &pki.Identity{Certificate: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}}
		for _, reverse := range []string{
			"", "dead", "e1.peers.test", "alias.peers.test", "ALIAS.PEERS.TEST", "pod.m2.peers.test", "peers.test",
			"xpeers.test",
		} {
			net.DefaultResolver = zone{reverse: reverse}.resolver()
			want := etcdVerdict(t, files, peer.TLS(ca))
			if reverse == "ALIAS.PEERS.TEST" && cert.VerifyHostname(reverse) == nil {
				want = nil // an intended difference: etcd does not ignore case
			}
			if want == nil { // etcd gets there eventually, however long the dead names take
				net.DefaultResolver = zone{reverse: reverse, hang: true}.resolver()
				admitted++
			}
			got := CheckSAN(t.Context(), cert, &net.TCPAddr{IP: caller})
			if (got == nil) != (want == nil) || got != nil && failedLookup(got) != failedLookup(want) {
				t.Errorf("names %q, reverse name %q\netcd:   %v\nsluice: %v", names, reverse, want, got)
			}
		}
	}
	if admitted == 0 {
		t.Error("etcd admitted nobody")
	}
}

// failedLookup returns an error's text up to the address of the name server, which may vary.
func failedLookup(err error) string {
	text, _, _ := strings.Cut(err.Error(), " on ")
	return text
}
