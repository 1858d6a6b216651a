//go:build !linux

package clientconn

import "net"

func receivedBytes(net.Conn) int64 { return 0 }
