package store

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"sluice/internal/keyfile"
)

// unsentBytesMax limits what a socket buffers beyond the bytes in flight, so that writes show an upload's progress.
const unsentBytesMax = 32 << 10

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: stallTimeout, Control: func(_, _ string, socket syscall.RawConn) error {
		return socket.Control(func(fd uintptr) {
			// Without the option, an upload to a dead store only takes longer to fail.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax)
		})
	}}
	return dialer.DialContext(ctx, network, address)
}

// newTransport uses HTTP/1.1 only, so that a further attempt never shares the connection of the first.
func newTransport(dial dialFunc, roots *x509.CertPool) *transport {
	return &transport{connections: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial, DisableCompression: true,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: 2 * stallTimeout,
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
	}}
}

// loadRoots returns the system's CAs and those in files, or nil if there is no file. An unusable file is no failure,
// because the server may not need it. advice is what to tell the operator if a certificate is refused.
func loadRoots(files []setting) (roots *x509.CertPool, advice string) {
	if len(files) == 0 {
		return nil, "for a private CA, set AWS_CA_BUNDLE or SSL_CERT_FILE"
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	advice = "the CAs in " + files[0].source + " were used"
	for _, file := range files {
		if err := keyfile.AddCAs(roots, file.value); keyfile.Fatal(err) {
			advice = fmt.Sprintf("%s is unusable: %v", file.source, err)
		} else if err != nil {
			advice = fmt.Sprintf("a part of %s is unusable: %v", file.source, err)
		}
	}
	return roots, advice
}
