package discovery

import (
	"context"
	"net"
	"net/url"
	"strings"
	"testing"

	"go.uber.org/zap"
	"golang.org/x/net/dns/dnsmessage"

	"sluice/tests/testkit/wait"
)

// zone is a name server of one process: SRV records by service and domain, addresses by host.
type zone struct {
	records   map[string][]string // "_service._tcp.domain." to host:port
	addresses map[string]string   // "host." to an IPv4 address
}

// resolver is one that asks z alone. The system's hosts file does not know the names of the tests.
func (z zone) resolver(t *testing.T) *net.Resolver {
	t.Helper()
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		buf := make([]byte, 1500)
		for {
			n, from, err := server.ReadFrom(buf)
			if err != nil {
				return // closed
			}
			if answer := z.answer(buf[:n]); answer != nil {
				_, _ = server.WriteTo(answer, from) // a lost answer is asked for again
			}
		}
	}()
	t.Cleanup(func() { server.Close(); <-ended })
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", server.LocalAddr().String())
	}}
}

func (z zone) answer(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	name := strings.ToLower(q.Name.String())
	m.Response, m.RecursionAvailable, m.Authoritative, m.Additionals = true, true, true, nil
	head := dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class, TTL: 1}
	switch {
	case q.Type == dnsmessage.TypeSRV && len(z.records[name]) > 0:
		for i, r := range z.records[name] {
			u := url.URL{Host: r}
			port, err := net.LookupPort("tcp", u.Port())
			if err != nil {
				return nil
			}
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: head, Body: &dnsmessage.SRVResource{
				Priority: uint16(i), Port: uint16(port), Target: dnsmessage.MustNewName(u.Hostname() + "."),
			}})
		}
	case q.Type == dnsmessage.TypeA && z.addresses[name] != "":
		a := [4]byte(net.ParseIP(z.addresses[name]).To4())
		m.Answers = []dnsmessage.Resource{{Header: head, Body: &dnsmessage.AResource{A: a}}}
	case z.addresses[name] == "":
		m.RCode = dnsmessage.RCodeNameError
	}
	out, err := m.Pack()
	if err != nil {
		return nil
	}
	return out
}

func TestSRV(t *testing.T) {
	addresses := map[string]string{"a.c.test.": "10.0.0.1", "b.c.test.": "10.0.0.2", "c.c.test.": "10.0.0.3"}
	three := []string{"a.c.test:2380", "b.c.test:2380", "c.c.test:2380"}
	for _, c := range []struct {
		name       string
		records    map[string][]string
		suffix     string
		advertised []string
		own        string
		want       string
		err        []string // pieces of it
	}{
		{name: "by name", records: map[string][]string{"_etcd-server._tcp.c.test.": three},
			advertised: []string{"http://b.c.test:2380"},
			want:       "0=http://a.c.test:2380,m=http://b.c.test:2380,1=http://c.c.test:2380"},
		{name: "by address", records: map[string][]string{"_etcd-server._tcp.c.test.": three},
			advertised: []string{"http://10.0.0.3:2380"},
			want:       "0=http://a.c.test:2380,1=http://b.c.test:2380,m=http://c.c.test:2380"},
		{name: "TLS", records: map[string][]string{"_etcd-server-ssl._tcp.c.test.": three},
			advertised: []string{"https://10.0.0.1:2380"},
			want:       "m=https://a.c.test:2380,0=https://b.c.test:2380,1=https://c.c.test:2380"},
		{name: "with a suffix", records: map[string][]string{"_etcd-server-x._tcp.c.test.": three[:1]}, suffix: "x",
			advertised: []string{"http://a.c.test:2380"}, want: "m=http://a.c.test:2380"},
		{name: "two URLs of this member",
			records:    map[string][]string{"_etcd-server._tcp.c.test.": {"a.c.test:2380", "a.c.test:2381", "b.c.test:2380"}},
			advertised: []string{"http://10.0.0.1:2380", "http://10.0.0.1:2381"},
			want:       "m=http://a.c.test:2380,m=http://a.c.test:2381,0=http://b.c.test:2380"},
		{name: "a host that nobody knows counts",
			records:    map[string][]string{"_etcd-server._tcp.c.test.": {"gone.c.test:2380", "a.c.test:2380"}},
			advertised: []string{"http://a.c.test:2380"},
			want:       "0=http://gone.c.test:2380,m=http://a.c.test:2380"},
		{name: "both services make one cluster, a member of both is reached by TLS",
			records: map[string][]string{
				"_etcd-server-ssl._tcp.c.test.": three[:2], "_etcd-server._tcp.c.test.": {"c.c.test:2380", "b.c.test:2380"},
			},
			advertised: []string{"https://a.c.test:2380"},
			want:       "m=https://a.c.test:2380,0=https://b.c.test:2380,1=http://c.c.test:2380"},
		{name: "a name that looks like a number", records: map[string][]string{"_etcd-server._tcp.c.test.": three}, own: "1",
			advertised: []string{"http://a.c.test:2380"},
			want:       "1=http://a.c.test:2380,0=http://b.c.test:2380,2=http://c.c.test:2380"},
		{name: "none", advertised: []string{"http://a.c.test:2380"}, err: []string{
			"error querying DNS SRV records for _etcd-server-ssl lookup _etcd-server-ssl._tcp.c.test on ", ": no such host\n" +
				"error querying DNS SRV records for _etcd-server lookup _etcd-server._tcp.c.test on "}},
		{name: "not this one", records: map[string][]string{"_etcd-server._tcp.c.test.": three},
			advertised: []string{"http://10.0.0.4:2380"}, err: []string{`cannot find local etcd member "m" in SRV records`}},
		{name: "another port", records: map[string][]string{"_etcd-server._tcp.c.test.": three},
			advertised: []string{"http://a.c.test:2381"}, err: []string{`cannot find local etcd member "m" in SRV records`}},
		{name: "another scheme", records: map[string][]string{"_etcd-server._tcp.c.test.": three},
			advertised: []string{"https://a.c.test:2380"}, err: []string{`cannot find local etcd member "m" in SRV records`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := SRV{
				Domain: "c.test", Suffix: c.suffix, Name: "m", Logger: zap.NewNop(),
				DNS: zone{c.records, addresses}.resolver(t),
			}
			if c.own != "" {
				s.Name = c.own
			}
			for _, text := range c.advertised {
				u, err := url.Parse(text)
				if err != nil {
					t.Fatal(err)
				}
				s.Advertised = append(s.Advertised, *u)
			}
			ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
			defer cancel()
			got, err := s.InitialCluster(ctx)
			if got != c.want || (err == nil) != (c.err == nil) {
				t.Fatalf("%q %v, want %q", got, err, c.want)
			}
			for _, piece := range c.err {
				if !strings.Contains(err.Error(), piece) {
					t.Errorf("%q lacks %q", err, piece)
				}
			}
		})
	}
}
