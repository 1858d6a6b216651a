package daemon

import (
	"context"
	"net"
)

// DialMemory opens an in-process connection for plaintext gRPC. It blocks until the started daemon serves clients.
func (d *Daemon) DialMemory(ctx context.Context) (net.Conn, error) { return d.clients.DialMemory(ctx) }
