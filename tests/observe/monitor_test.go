//go:build long

package observe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// monitoring is Jaeger with the shipped configuration, and the Prometheus that it reads. All fields are addresses.
type monitoring struct{ collector, query, spanMetrics, prometheus string }

func startMonitoring(t *testing.T) monitoring {
	program, err := jaeger.Program()
	testkit.Check(t, err)
	m := monitoring{need.Address(t), need.Address(t), need.Address(t), need.Address(t)}
	collector := process.Command(program, []string{
		"--config=" + filepath.Join(programs.Root(), "deploy", "jaeger.yaml"),
		"--set=receivers.otlp.protocols.grpc.endpoint=" + m.collector,
		"--set=receivers.otlp.protocols.http.endpoint=" + need.Address(t),
		"--set=extensions.jaeger_query.http.endpoint=" + m.query,
		"--set=extensions.jaeger_query.grpc.endpoint=" + need.Address(t),
		"--set=exporters.prometheus.endpoint=" + m.spanMetrics, "--set=connectors.spanmetrics.metrics_flush_interval=1s",
	}, "http://"+m.query)
	collector.Env = []string{"OTEL_TRACES_SAMPLER=always_off", "PROMETHEUS_URL=http://" + m.prometheus}
	testkit.Check(t, collector.Spawn())
	t.Cleanup(collector.Kill)
	wait.Until(t, func(ctx context.Context) error {
		_, err := getJSON[struct{}](ctx, m.query+"/api/services")
		return err
	})
	return m
}

// scrape starts Prometheus with the features that docs/monitoring.md gives for its version.
func (m monitoring) scrape(t *testing.T, members []string) {
	program, err := exec.LookPath("prometheus")
	if err != nil {
		need.SkipMissing(t, err)
	}
	dir, targets := t.TempDir(), strings.ReplaceAll(strings.Join(append(members, m.spanMetrics), ", "), "http://", "")
	config := "scrape_configs: [{job_name: etcd, scrape_interval: 1s, static_configs: [{targets: [" + targets + "]}]}]"
	testkit.Check(t, os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(config), 0o600))
	server := process.Command(program, []string{
		"--config.file=" + filepath.Join(dir, "config.yaml"), "--storage.tsdb.path=" + filepath.Join(dir, "data"),
		"--web.listen-address=" + m.prometheus, "--enable-feature=exemplar-storage,native-histograms",
	}, "http://"+m.prometheus)
	testkit.Check(t, server.Spawn())
	t.Cleanup(server.Kill)
}

func getJSON[T any](ctx context.Context, address string) (body T, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)
	if err != nil {
		return body, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return body, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return body, fmt.Errorf("%s: %s", address, response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&body)
	return body, err
}

// medians makes the Monitor tab's query, and returns the recent median of each of a member's spans.
func (m monitoring) medians(ctx context.Context, member string) (map[string]time.Duration, error) {
	body, err := getJSON[struct {
		Metrics []struct {
			Labels       []struct{ Name, Value string }
			MetricPoints []struct {
				GaugeValue struct{ DoubleValue json.RawMessage } // milliseconds, or "NaN"
			}
		}
	}](ctx, m.query+"/api/metrics/latencies?quantile=0.5&groupByOperation=true&spanKind=internal&"+
		"lookback=1000&step=1000&ratePer=10000&service=sluice-"+member)
	medians := map[string]time.Duration{}
	for _, series := range body.Metrics {
		for _, label := range series.Labels {
			for _, point := range series.MetricPoints {
				ms, err := strconv.ParseFloat(string(point.GaugeValue.DoubleValue), 64)
				if err == nil && label.Name == "operation" {
					medians[label.Value] = time.Duration(ms * 1e6)
				}
			}
		}
	}
	return medians, err
}

func TestJaegersMonitorShowsASlowSyncAndExemplarsLeadToTraces(t *testing.T) {
	m := startMonitoring(t)
	c := start(t, false, []string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + m.collector,
		"--distributed-tracing-sampling-rate=1000000",
	}, func(p *process.Cluster) {
		if err := p.Members[0].DelaySyncs(t.Context(), fault); errors.Is(err, process.ErrCannotDelay) {
			need.SkipMissing(t, err)
		} else if err != nil {
			t.Fatal(err)
		}
		for _, d := range p.Members {
			d.Env = append(d.Env, "OTEL_SERVICE_NAME=sluice-"+d.Name)
		}
	})
	m.scrape(t, c.Endpoints())
	wait.Until(t, func(ctx context.Context) error {
		if _, err := c.clients[c.Members[0].Name].Put(ctx, "k", "v"); err != nil {
			return err
		}
		for i, d := range c.Members {
			got, err := m.medians(ctx, d.Name)
			if err != nil || got["fsync"] == 0 || (got["fsync"] >= fault) != (i == 0) || got["apply"] == 0 {
				return errors.Join(err, fmt.Errorf("the medians of %s are %v", d.Name, got))
			}
		}
		return nil
	})
	wait.Until(t, func(ctx context.Context) error {
		body, err := getJSON[struct {
			Data []struct {
				Exemplars []struct{ Labels map[string]string }
			}
		}](ctx, m.prometheus+"/api/v1/query_exemplars?query=sluice_request_seconds_bucket")
		if err != nil || len(body.Data) == 0 {
			return errors.Join(err, errors.New("no exemplars"))
		}
		_, err = getJSON[struct{}](ctx, m.query+"/api/traces/"+body.Data[0].Exemplars[0].Labels["trace_id"])
		return err
	})
}
