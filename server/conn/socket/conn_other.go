//go:build !linux

package socket

import "net"

// Conn is a TCP connection. Only Linux has the cheaper reads and writes.
type Conn struct{ *net.TCPConn }

// New wraps tcp.
func New(tcp *net.TCPConn) *Conn { return &Conn{tcp} }
