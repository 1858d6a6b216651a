package proxy

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"google.golang.org/grpc/metadata"
)

// Like curl, net/http sends content-length. The namespace makes the forwarded request longer.
func TestHeadersOfTheClientsConnectionAreNotForwarded(t *testing.T) {
	_, address := startProxy(t, startMember(t), func(o *options) { o.namespace = "team/" })
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	put := bytes.NewReader([]byte("\x00\x00\x00\x00\x03\x0a\x01a"))
	request, err := http.NewRequestWithContext(patient(t), http.MethodPost, "http://"+address+"/etcdserverpb.KV/Put", put)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	_, err = io.ReadAll(response.Body)
	if err != nil || response.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("the put ended with %v, %v and %v", response.Header, response.Trailer, err)
	}

	in := metadata.Pairs("token", "t",
		"keep-alive", "1", "proxy-connection", "1", "transfer-encoding", "1", "upgrade", "1")
	out := forwarded(metadata.NewIncomingContext(t.Context(), in))
	if len(out) != 1 || out["token"] == nil {
		t.Errorf("forwarded %v, want only the token", out)
	}
}
