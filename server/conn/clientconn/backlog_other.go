//go:build !linux

package clientconn

import "net"

func receivedBytes(net.Conn) (n int64, closed bool) { return 0, false }

func sendStateOf(net.Conn) sendState { return sendState{} }
