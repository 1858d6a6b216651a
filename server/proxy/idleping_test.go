package proxy

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// pingWithoutCalls returns how many of its pings are acknowledged before the connection ends.
func pingWithoutCalls(t *testing.T, address string, pings int) (acks int) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(patient(t), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	framer := http2.NewFramer(conn, conn)
	_, err = io.WriteString(conn, http2.ClientPreface)
	if err := errors.Join(err, framer.WriteSettings(), conn.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	for ; acks < pings && framer.WritePing(false, [8]byte{}) == nil; acks++ {
		for acknowledged := false; !acknowledged; {
			f, err := framer.ReadFrame()
			if err != nil || f.Header().Type == http2.FrameGoAway {
				return acks
			}
			acknowledged = f.Header().Type == http2.FramePing
		}
	}
	return acks
}

func TestMinimumPingIntervalAppliesWithoutCalls(t *testing.T) {
	const pings = 10
	member := startMember(t)
	for interval, allowed := range map[time.Duration]bool{time.Nanosecond: true, time.Hour: false} {
		_, address := startProxy(t, member, func(o *options) { o.pingPause = interval })
		if acks := pingWithoutCalls(t, address, pings); (acks == pings) != allowed {
			t.Errorf("minimum interval %v: %d of %d pings were acknowledged", interval, acks, pings)
		}
	}
}
