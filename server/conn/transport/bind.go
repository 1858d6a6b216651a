package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
)

var errNoKeyPair = errors.New("KeyFile and CertFile are not presented")

// Bind opens a listener other than a client endpoint, such as one for metrics. It applies the socket options of cfg,
// and TLS for the https and unixs schemes.
func (cfg ListenConfig) Bind(ctx context.Context, u url.URL) (net.Listener, error) {
	network, address, secure, err := addressOf(u)
	if err != nil {
		return nil, err
	}
	if secure && cfg.TLS == nil {
		return nil, errNoKeyPair
	}
	l, err := cfg.bind(ctx, network, address)
	if err != nil || !secure {
		return l, err
	}
	return listenTLS(l, cfg.TLS, cfg.Rejected), nil
}

// bindHandshakeTimeout bounds a TLS handshake on a listener opened by Bind.
const bindHandshakeTimeout = 10 * time.Second

// tlsListener completes the handshake before Accept returns a connection, because net/http cannot report failed
// handshakes in detail.
type tlsListener struct {
	*connQueue
	raw      net.Listener
	tls      *tls.Config
	rejected Rejected

	ctx     context.Context // cancels pending handshakes
	cancel  context.CancelFunc
	running sync.WaitGroup
	failed  chan error // the error that stopped accepting; capacity 1
}

func listenTLS(raw net.Listener, cfg *tls.Config, rejected Rejected) *tlsListener {
	l := &tlsListener{
		connQueue: newConnQueue(raw.Addr()), raw: raw, tls: cfg, rejected: rejected, failed: make(chan error, 1),
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.running.Go(func() {
		l.failed <- AcceptAll(raw, func(c net.Conn) { l.running.Go(func() { l.handshake(c) }) })
	})
	return l
}

func (l *tlsListener) handshake(c net.Conn) {
	secure := tls.Server(c, l.tls)
	ctx, cancel := context.WithTimeout(l.ctx, bindHandshakeTimeout)
	defer cancel()
	if err := secure.HandshakeContext(ctx); err != nil {
		if l.rejected != nil && l.ctx.Err() == nil {
			l.rejected(c, secure.ConnectionState(), err)
		}
		_ = c.Close()
		return
	}
	l.push(secure)
}

// Accept waits for the next connection that has completed its handshake.
func (l *tlsListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case err := <-l.failed:
		l.failed <- err
		return nil, err
	}
}

// Close unblocks Accept and aborts pending handshakes.
func (l *tlsListener) Close() error {
	err := l.raw.Close()
	l.cancel()
	_ = l.connQueue.Close()
	l.running.Wait()
	return err
}

// Rejected is called when a TLS handshake fails.
type Rejected func(c net.Conn, st tls.ConnectionState, err error)

// LogRejected logs failed handshakes in etcd's format. endpoint is "client" or "peer". A plain disconnect is logged
// at debug level.
func LogRejected(log *zap.Logger, endpoint string) Rejected {
	return func(c net.Conn, st tls.ConnectionState, err error) {
		fields := []zap.Field{
			zap.String("remote-addr", c.RemoteAddr().String()), zap.String("server-name", text.Clip(st.ServerName)),
		}
		if len(st.PeerCertificates) > 0 {
			cert := st.PeerCertificates[0]
			ips := make([]string, 0, len(cert.IPAddresses))
			for _, ip := range cert.IPAddresses {
				ips = append(ips, ip.String())
			}
			fields = append(fields, zap.Strings("ip-addresses", ips), zap.Strings("dns-names", cert.DNSNames))
		}
		fields = append(fields, zap.Error(err))
		level := zap.WarnLevel
		if errors.Is(err, io.EOF) {
			level = zap.DebugLevel
		}
		log.Log(level, "rejected connection on "+endpoint+" endpoint", fields...)
	}
}
