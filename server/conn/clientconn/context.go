package clientconn

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"sluice/server/h2"
)

// connKey is the context key of a connection that net/http serves.
type connKey struct{}

// NewContext returns a context in which FromContext finds c. It is the ConnContext of an http.Server.
func NewContext(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return context.WithValue(ctx, connKey{}, c)
}

// FromContext returns the connection of the call that ctx belongs to, or nil.
func FromContext(ctx context.Context) *Conn {
	if c, ok := ctx.Value(connKey{}).(*Conn); ok {
		return c
	}
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(authInfo); ok {
			return info.conn
		}
	}
	return nil
}

// Peer describes the connection for the contexts of its calls.
func (c *Conn) Peer() peer.Peer {
	return peer.Peer{Addr: c.RemoteAddr(), LocalAddr: c.LocalAddr(), AuthInfo: authInfoOf(c)}
}

// authInfo carries the connection in a call's peer information.
type authInfo struct {
	credentials.CommonAuthInfo
	conn *Conn
}

func authInfoOf(c *Conn) authInfo {
	level := credentials.NoSecurity
	if c.TLS != nil {
		level = credentials.PrivacyAndIntegrity
	}
	return authInfo{CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: level}, conn: c}
}

// AuthType is "tls" or "insecure".
func (a authInfo) AuthType() string {
	if a.conn.TLS != nil {
		return "tls"
	}
	return "insecure"
}

// serverCredentials perform no handshake. The listener has already done it, because it chooses a server by the
// protocols that the client offers.
type serverCredentials struct{ tracker *Tracker }

// Credentials returns grpc-go server credentials that make FromContext work. Connections that are not yet a Conn
// are wrapped and registered with t.
func Credentials(t *Tracker) credentials.TransportCredentials { return serverCredentials{t} }

// ServerHandshake attaches the connection to every call on it.
func (h serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c := Below(raw)
	if c == nil { // from the local listener
		c = New(raw, h.tracker)
		raw = c
	}
	return raw, authInfoOf(c), nil
}

// ClientHandshake is never called: these are a server's credentials.
func (serverCredentials) ClientHandshake(
	_ context.Context, _ string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return raw, nil, nil
}

// Info describes the protocol.
func (serverCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone returns the receiver, which has no state.
func (h serverCredentials) Clone() credentials.TransportCredentials { return h }

// OverrideServerName does nothing.
func (serverCredentials) OverrideServerName(string) error { return nil }

// Caller identifies the recipient of a response, so that a stalled call can be aborted.
type Caller struct {
	Conn   *Conn // nil if the call has no connection
	Native bool  // package h2 serves the call
	call   h2.Call
}

// CallerOf returns the Caller of the call that ctx belongs to.
func CallerOf(ctx context.Context) Caller {
	c := Caller{Conn: FromContext(ctx)}
	c.call, c.Native = h2.CallOf(ctx)
	return c
}

// Abort resets the call and reports whether it had to close the connection instead. That happens with grpc-go,
// which cannot reset a single call, and when the client does not even read the reset. Conn must not be nil.
func (c Caller) Abort() (closed bool) {
	if c.Native {
		return c.call.Reset()
	}
	_ = c.Conn.Close()
	return true
}
