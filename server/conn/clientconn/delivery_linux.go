package clientconn

import (
	"net"

	"golang.org/x/sys/unix"
)

// sendStateOf counts unsent bytes too, because a local route or filter can refuse them. Before Linux 5.4, the window is
// unknown and reads as closed.
func sendStateOf(c net.Conn) sendState {
	info, closed := tcpInfoOf(c)
	if closed || info == nil || info.State == unix.BPF_TCP_CLOSE {
		return sendState{closed: true}
	}
	pending := info.Unacked > 0 || info.Notsent_bytes > 0
	open := info.Snd_wnd > 0 && (info.Unacked > 0 || info.Snd_wnd >= min(info.Notsent_bytes, info.Snd_mss))
	return sendState{
		waiting: pending && open, blocked: pending && !open, ackedBytes: info.Bytes_acked, segmentsIn: info.Segs_in,
	}
}
