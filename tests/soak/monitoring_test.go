//go:build integration || long

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const prometheusConfig = `
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: etcd
    scheme: https
    tls_config: {ca_file: %q, cert_file: %q, key_file: %q}
    static_configs: [{targets: ["%s"]}]
`

// startJaeger returns the members' flags for tracing 1 % of the requests.
func (s *site) startJaeger() []string {
	program, err := jaeger.Program()
	testkit.Check(s.t, err)
	s.jaeger, err = jaeger.Start(s.t.Context(), program)
	testkit.Check(s.t, err)
	s.t.Cleanup(s.jaeger.Kill)
	return []string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + s.jaeger.Collector,
		"--distributed-tracing-sampling-rate=10000",
	}
}

func (s *site) startPrometheus() {
	alerts, err := os.ReadFile(filepath.Join("..", "..", "deploy", "alerts.yaml"))
	testkit.Check(s.t, err)
	s.write("alerts.yaml", alerts)
	var targets []string
	for _, d := range s.Members {
		targets = append(targets, strings.TrimPrefix(d.Pages, "https://"))
	}
	own, address := s.issue(s.clientCA, "prometheus"), need.Address(s.t)
	config := fmt.Appendf(nil, prometheusConfig, s.write("client-ca.crt", s.clientCA.CertPEM),
		s.write("prometheus.crt", own.CertPEM), s.write("prometheus.key", own.KeyPEM), strings.Join(targets, `", "`))
	s.prometheus = process.Command("prometheus", []string{
		"--config.file=" + s.write("prometheus.yml", config), "--storage.tsdb.path=" + s.path("prometheus"),
		"--web.listen-address=" + address,
	}, "http://"+address)
	testkit.Check(s.t, s.prometheus.Spawn())
	s.t.Cleanup(s.prometheus.Kill)
}

// query returns one label of each series in the result.
func (s *site) query(ctx context.Context, expression, label string) (values []string, _ error) {
	body, err := page(ctx, s.prometheus, "/api/v1/query?query="+url.QueryEscape(expression))
	if err != nil {
		return nil, err
	}
	var response struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	err = json.Unmarshal(body, &response)
	for _, series := range response.Data.Result {
		values = append(values, series.Metric[label])
	}
	return values, err
}

// verifyMonitoring requires metrics and traces. It only logs the alerts, because they depend on the machine's speed.
func (s *site) verifyMonitoring() error {
	return s.retry(func(ctx context.Context) error {
		if up, err := s.query(ctx, "up == 1", "instance"); len(up) != len(s.Members) {
			return errors.Join(fmt.Errorf("only %v are scraped", up), err)
		}
		if spans, err := s.jaeger.Search(ctx, "etcd", "etcdserverpb.KV/Put"); len(spans) == 0 {
			return errors.Join(errors.New("the collector has no trace of a put"), err)
		}
		fired, err := s.query(ctx, `count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1y]))`, "alertname")
		s.t.Logf("alerts that fired: %v", fired)
		return err
	})
}

// verifyMaintenance requires that the survivor's background work goes on, and that it was never taken to be damaged.
func (s *site) verifyMaintenance() error {
	var metrics map[string]float64
	err := s.retry(func(ctx context.Context) (err error) {
		metrics, err = s.survivor.Scrape(ctx)
		return err
	})
	recently := float64(time.Now().Add(-max(*duration/4, 10**interval)).Unix())
	for name, least := range map[string]float64{
		"etcd_debugging_mvcc_compact_revision":         metrics["etcd_debugging_mvcc_current_revision"] / 2,
		"sluice_backup_last_success_timestamp_seconds": recently,
		"sluice_scrub_last_clean_timestamp_seconds":    recently,
	} {
		if metrics[name] <= least {
			err = errors.Join(err, fmt.Errorf("%s is %.0f, want more than %.0f", name, metrics[name], least))
		}
	}
	// Any member will do, because a manual defragmentation can forestall the survivor's.
	ran, queryErr := s.query(wait.Context(s.t), "max_over_time(sluice_defrag_runs_total[1y]) > 0", "instance")
	if len(ran) == 0 {
		err = errors.Join(err, errors.New("no member has defragmented by itself"), queryErr)
	}
	audit, auditErr := os.ReadFile(s.path(s.survivor.Name + ".audit"))
	if !strings.Contains(string(audit), "UserGrantRole") {
		err = errors.Join(err, errors.New("the audit log lacks UserGrantRole"))
	}
	log, logErr := os.ReadFile(s.survivor.Output.Name())
	for _, text := range []string{"fenced this member", "repaired the database"} {
		if strings.Contains(string(log), text) {
			err = errors.Join(err, fmt.Errorf("the survivor has logged %q", text))
		}
	}
	return errors.Join(err, auditErr, logErr)
}
