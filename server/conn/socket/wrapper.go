package socket

import "net"

// Wrapper calls New for a package that cannot import this one.
type Wrapper struct{}

// Wrap returns New(tcp).
func (Wrapper) Wrap(tcp *net.TCPConn) net.Conn { return New(tcp) }
