package daemon

import (
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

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
	if got.ValueCacheBytes != 8<<20 {
		t.Errorf("value cache has %d bytes", got.ValueCacheBytes)
	}
}

func TestStartLogShowsSizesDerivedFromTheMemoryLimit(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	logStart(config.Default(), map[string]int64{"read-budget-bytes": 5 << 20}, zap.New(core), false)
	got := logs.All()[0].ContextMap()
	if got["read-budget-bytes"] != int64(5<<20) || got["value-cache-bytes"] != int64(8<<20) {
		t.Errorf("read budget is %v, value cache is %v", got["read-budget-bytes"], got["value-cache-bytes"])
	}
}

func TestTraceRingsAreSmallerWithoutTracing(t *testing.T) {
	for flags, want := range map[string]int{
		"":                             256 << 10,
		"--trace-ring-bytes=0":         256 << 10,
		"--trace-ring-bytes=2MiB":      2 << 20,
		"--enable-distributed-tracing": tracing.TrailBytes,
		"--enable-distributed-tracing --trace-ring-bytes=4096": 4096,
	} {
		out := config.Parse(config.Input{Args: strings.Fields("sluice " + flags)})
		if got := memberConfig(out.Config, nil, nil).TrailBytes; got != want {
			t.Errorf("%q: rings have %d bytes, want %d", flags, got, want)
		}
	}
}
