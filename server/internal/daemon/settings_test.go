package daemon

import (
	"testing"

	"sluice/server/config"
	"sluice/tracing"
)

func TestLocalAddressSkipsLoopback(t *testing.T) {
	out := config.Parse(config.Input{Args: []string{
		"sluice", "--feature-gates=SetMemberLocalAddr=true",
		"--initial-advertise-peer-urls=http://127.0.0.1:1,http://192.0.2.1:1",
	}})
	if got := localAddress(out.Config); got != "192.0.2.1" {
		t.Errorf("local address is %q, want 192.0.2.1", got)
	}
}

func TestDefaultSizesReachTheMember(t *testing.T) {
	got := memberConfig(config.Default(), nil, nil)
	if got.ValueCacheBytes != 8<<20 || got.TrailBytes != tracing.TrailBytes {
		t.Errorf("value cache has %d bytes, trace rings have %d", got.ValueCacheBytes, got.TrailBytes)
	}
}
