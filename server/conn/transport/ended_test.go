package transport

import (
	"net"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestOnlyManyResetsAreLoggedAndOnlyOnce(t *testing.T) {
	core, lines := observer.New(zap.WarnLevel)
	r := resets{log: zap.New(core)}
	for n := 1; n <= 30; n++ {
		r.record(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 9), Port: n})
		if want := min(n/10, 1); lines.Len() != want {
			t.Fatalf("%d lines after %d resets, want %d", lines.Len(), n, want)
		}
	}
}
