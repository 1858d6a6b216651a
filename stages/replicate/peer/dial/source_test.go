package dial

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"testing"
)

type variableTLS struct{ config *tls.Config }

func (v *variableTLS) Config() *tls.Config { return v.config }

func (*variableTLS) CloseWhenRevoked(net.Conn, *tls.Config) {}

func TestProxiedTransportIsReplacedOnlyWhenTLSChanges(t *testing.T) {
	source := &variableTLS{&tls.Config{}}
	transport := &reloadingTransport{direct: &http.Transport{}, source: source}
	first := transport.current()
	if transport.current() != first {
		t.Error("idle connections were dropped without a change")
	}
	source.config = &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2"}}
	if got := transport.current().TLSClientConfig; got.RootCAs != source.config.RootCAs || got.NextProtos != nil {
		t.Errorf("new CAs in force: %t, protocols %q", got.RootCAs == source.config.RootCAs, got.NextProtos)
	}
}
