package connlimit

import (
	"errors"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

func TestListenersShareALimit(t *testing.T) {
	warned := make(chan struct{}, 1)
	log := zap.NewExample(zap.Hooks(func(zapcore.Entry) error { warned <- struct{}{}; return nil }))
	limit := New("client", 1, log)
	listenAndDial := func(network, address string) net.Listener {
		l, err := net.Listen(network, address)
		if err != nil {
			t.Fatal(err)
		}
		c, err := net.Dial(network, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = l.Close(), c.Close() })
		return limit.Wrap(l)
	}
	accept := func(l net.Listener) <-chan error {
		result := make(chan error, 1)
		go func() {
			c, err := l.Accept()
			if err == nil {
				t.Cleanup(func() { _ = c.Close() })
			}
			result <- err
		}()
		return result
	}

	first, err := listenAndDial("tcp", "127.0.0.1:0").Accept()
	if err != nil {
		t.Fatal(err)
	}
	second := accept(listenAndDial("unix", filepath.Join(t.TempDir(), "s")))
	select {
	case <-warned:
	case err := <-second:
		t.Fatalf("Accept above the limit returned %v", err)
	}
	metrics := prometheus.NewPedanticRegistry()
	metrics.MustRegister(Limits{limit, New("peer", 2, log), New("metrics", 3, log)})
	wantClientMetrics(t, metrics, map[string]float64{"open": 1, "limit": 1, "delayed_total": 1})
	_, _ = first.Close(), first.Close() // the second Close must not free another slot
	if err := <-second; err != nil {
		t.Fatal(err)
	}
	wantClientMetrics(t, metrics, map[string]float64{"open": 1, "limit": 1, "delayed_total": 1})

	l := listenAndDial("tcp", "127.0.0.1:0")
	third := accept(l)
	_ = l.Close()
	if err := <-third; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept on a closed listener returned %v", err)
	}
}

func TestAFullLimitWarnsOnceAMinute(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	limit, start := New("client", 1, zap.New(core)), time.Now()
	for _, step := range []struct{ second, warnings int }{{0, 1}, {0, 1}, {59, 1}, {60, 2}, {119, 2}, {500, 3}} {
		limit.warn(start.Add(time.Duration(step.second) * time.Second))
		if logs.Len() != step.warnings {
			t.Errorf("%d warnings after %d s, want %d", logs.Len(), step.second, step.warnings)
		}
	}
}

func wantClientMetrics(t *testing.T, metrics prometheus.Gatherer, want map[string]float64) {
	t.Helper()
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		client := f.Metric[0] // sorted by label
		name := strings.TrimPrefix(f.GetName(), "sluice_connections_")
		got[name] = client.GetGauge().GetValue() + client.GetCounter().GetValue()
	}
	if !maps.Equal(got, want) {
		t.Errorf("metrics are %v, want %v", got, want)
	}
}

func TestBudgetLeavesAReserve(t *testing.T) {
	for _, descriptors := range []int64{160, 256, 1024, 65536, 1 << 20} {
		b := divide(descriptors)
		if left := descriptors - b.client - b.peer - b.metrics; left < 88 || min(b.client, b.peer, b.metrics) < 1 {
			t.Errorf("%d descriptors: %+v leaves %d", descriptors, b, left)
		}
	}
}
