package clientconn

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// originKey is the metadata in which the JSON gateway names its client. The gateway appends its values after any that
// the client has sent, and only an in-process connection is believed.
const originKey = "sluice-origin-bin"

// Origin is where a call really comes from. For a call of the JSON gateway, that is the gateway's HTTP client.
type Origin struct {
	Address     string // with the port
	Host        string // the IP address, "unix" for a socket, or "local" for a client in this process
	Certificate string // the common name of a verified client certificate, or ""
	JSON        bool
}

// OriginOf returns the origin of the call that ctx belongs to. It is zero for a call without a connection.
func OriginOf(ctx context.Context) Origin { return FromContext(ctx).Origin(ctx) }

// Origin returns the origin of a call on c, which may be nil. It allocates only for an in-process connection.
func (c *Conn) Origin(ctx context.Context) Origin {
	if c == nil {
		return Origin{}
	}
	if c.inProcess {
		if v := metadata.ValueFromIncomingContext(ctx, originKey); len(v) >= 3 {
			v = v[len(v)-3:]
			return Origin{Address: v[0], Host: v[1], Certificate: v[2], JSON: true}
		}
	}
	o := Origin{Address: c.remote, Host: c.host}
	if c.TLS != nil && len(c.TLS.VerifiedChains) > 0 && len(c.TLS.VerifiedChains[0]) > 0 {
		o.Certificate = c.TLS.VerifiedChains[0][0].Subject.CommonName
	}
	return o
}

// GatewayConn makes the calls on next carry the origin of the HTTP request whose context they have.
func GatewayConn(next grpc.ClientConnInterface) grpc.ClientConnInterface { return gatewayConn{next} }

type gatewayConn struct{ next grpc.ClientConnInterface }

func (c gatewayConn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	return c.next.Invoke(withOrigin(ctx), method, request, reply, opts...)
}

func (c gatewayConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.next.NewStream(withOrigin(ctx), desc, method, opts...)
}

func withOrigin(ctx context.Context) context.Context {
	o := OriginOf(ctx)
	return metadata.AppendToOutgoingContext(ctx, originKey, o.Address, originKey, o.Host, originKey, o.Certificate)
}

// Pipe returns both ends of an in-process connection.
func Pipe() (client, server net.Conn) {
	client, server = net.Pipe()
	return client, memoryConn{server}
}

type memoryConn struct{ net.Conn }

func (memoryConn) RemoteAddr() net.Addr { return MemoryAddr{} }
