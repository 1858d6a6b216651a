package controlplane

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// The figures that the comparison uses again.
const (
	requests, requestRate     = "requests", "requests a second"
	cpuPerRequest, peakMemory = "CPU per request, µs", "peak memory, MiB"
)

// kubeadm describes members that are configured as kubeadm would. Their directory also holds their certificates.
func kubeadm(members int) *compare.Cluster {
	return &compare.Cluster{Members: members, Prepare: func(_ launch.Server, c *launch.Cluster) error {
		err := process.RequireCertificates(c.Cluster, c.Dir)
		for _, d := range c.Members {
			err = errors.Join(err, d.UseKubeadmFlags())
		}
		return err
	}}
}

// observe adds what the members use during work. It writes Sluice's profiles to a directory, unless that is empty.
func observe(t *compare.Trial, work func(), profiles string) {
	before := t.Totals()
	callsBefore, revisionBefore := served(t)
	for _, d := range t.Cluster.Members {
		t.Go(func() { probeReadiness(t, d) })
	}
	began := time.Now()
	if profiles != "" && t.Server.Name == compare.Sluice {
		profile(t, work, profiles)
	} else {
		work()
	}
	seconds, after := time.Since(began).Seconds(), t.Totals()
	calls, revision := served(t)
	calls, cpu := calls-callsBefore, (after.CPU - before.CPU).Seconds()
	t.Add("seconds", seconds)
	t.Add(requests, calls)
	t.Add(requestRate, calls/seconds)
	t.Add("revisions", revision-revisionBefore)
	t.Add("CPU, s", cpu)
	t.Add(cpuPerRequest, 1e6*cpu/calls)
	t.Add(peakMemory, float64(after.Peak)/(1<<20))
	t.Add("anonymous memory at the end, MiB", float64(after.Anonymous)/(1<<20))
}

// served returns the unary calls of the KV and Lease services since the members started, and their mean revision.
func served(t *compare.Trial) (calls, revision float64) {
	metrics := t.Scrape()
	for name, value := range metrics {
		if strings.HasPrefix(name, "grpc_server_started_total{") && strings.Contains(name, `"unary"`) &&
			(strings.Contains(name, `"etcdserverpb.KV"`) || strings.Contains(name, `"etcdserverpb.Lease"`)) {
			calls += value
		}
	}
	return calls, metrics["etcd_debugging_mvcc_current_revision"] / float64(len(t.Cluster.Members))
}

// probeReadiness sends the readiness probe of kubeadm's manifest until ctx ends. A failed probe stops nothing.
func probeReadiness(ctx context.Context, d *process.Daemon) {
	for sleep.For(ctx, time.Second) {
		if page, err := d.Page(ctx, "/readyz"); err == nil {
			_ = page.Close() // only the member's work matters
		}
	}
}

// profile writes each member's CPU profile of work to dir, and its heap profile at the end.
func profile(t *compare.Trial, work func(), dir string) {
	t.Check(os.MkdirAll(dir, 0o755))
	var ends []func() error
	var daemons []*process.Daemon
	profilers := make([]process.Profiler, len(t.Cluster.Members))
	for i, d := range t.Cluster.Members {
		d = &process.Daemon{Name: d.Name, Client: d.Client, TLS: d.TLS} // the metrics port serves no profiles
		daemons, ends = append(daemons, d), append(ends, profilers[i].Begin(t, d))
	}
	work()
	for i, d := range daemons {
		t.Check(errors.Join(saveHeapProfile(t, d, filepath.Join(dir, d.Name+".heap")), ends[i](),
			profilers[i].WriteFile(filepath.Join(dir, d.Name+".cpu"))))
	}
}

func saveHeapProfile(ctx context.Context, d *process.Daemon, file string) error {
	page, err := d.Page(ctx, "/debug/pprof/heap")
	if err != nil {
		return err
	}
	profile, err := io.ReadAll(page)
	return errors.Join(err, page.Close(), os.WriteFile(file, profile, 0o644))
}

// runWorkload measures the apiserver workload of sluice bench at a fixed rate.
func runWorkload(t *compare.Trial, calls int, rate float64) {
	workloads, err := builtin.ParseWorkloads("apiserver")
	t.Check(err)
	session := &builtin.Session{
		Prefix: "/registry/", Timeout: time.Minute, Dial: t.Cluster.Connect, CompactEvery: builtin.CompactionInterval,
	}
	defer session.Close()
	session.Cluster, err = t.Cluster.Connect()
	t.Check(err)
	session.Conns = append(session.Conns, session.Cluster)
	job, err := session.Prepare(t, workloads[0], builtin.Spec{Clients: 64, Ops: calls, Rate: rate})
	t.Check(err)
	defer job.Close()
	observe(t, func() {
		_, err := job.Run(1)
		t.Check(err)
	}, "")
}
