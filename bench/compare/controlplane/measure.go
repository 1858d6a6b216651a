package controlplane

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const planeName, workloadName = "control plane", "workload"

// store is the running members. Their directory also holds their certificates.
type store struct{ *launch.Cluster }

// driver is a kind of load. Its run function prepares the load, passes the part to be measured to timed, and cleans up.
type driver struct {
	name string
	run  func(ctx context.Context, s store, timed func(work func() error) error) error
}

// result is what a run cost, summed over the members.
type result struct {
	elapsed, cpu time.Duration
	requests     float64 // unary calls of the KV and Lease services
	revisions    int64
	peak         int64 // resident bytes, since the members started
	anonymous    int64 // resident bytes at the end that are not mapped files
}

func (r result) rate() float64 { return r.requests / r.elapsed.Seconds() }

// measure runs a load on new members. It writes their profiles to the given directory, unless that is empty.
func measure(ctx context.Context, cfg launch.Config, l driver, profiles string) (r result, err error) {
	if profiles != "" {
		cfg.Flags = append(slices.Clone(cfg.Flags), "--enable-pprof")
	}
	err = withStore(ctx, cfg, func(st store) error {
		return l.run(ctx, st, func(work func() error) (err error) {
			r, err = st.observe(ctx, work, profiles)
			return err
		})
	})
	return r, err
}

// withStore calls use with new members that are configured as kubeadm would.
func withStore(ctx context.Context, cfg launch.Config, use func(store) error) error {
	c, err := launch.Start(ctx, cfg, func(c *launch.Cluster) error {
		err := process.RequireCertificates(c.Cluster, c.Dir)
		for _, d := range c.Members {
			err = errors.Join(err, d.UseKubeadmFlags())
		}
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(use(store{c}), c.Stop())
}

// observe returns what the members used during work.
func (s store) observe(ctx context.Context, work func() error, profiles string) (result, error) {
	before, err := s.totals(ctx)
	if err != nil {
		return before, err
	}
	background, stop := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop()
	for _, d := range s.Members {
		probes.Go(func() { probeReadiness(background, d) })
	}
	began := time.Now()
	if profiles != "" {
		err = s.profile(ctx, work, profiles)
	} else {
		err = work()
	}
	if err != nil {
		return before, err
	}
	elapsed := time.Since(began)
	r, err := s.totals(ctx)
	r.elapsed, r.cpu = elapsed, r.cpu-before.cpu
	r.requests, r.revisions = r.requests-before.requests, r.revisions-before.revisions
	return r, err
}

// totals returns the members' usage since they started.
func (s store) totals(ctx context.Context) (r result, err error) {
	for _, d := range s.Members {
		cpu, cpuErr := process.CPUTime(d.PID())
		memory, memoryErr := process.ReadMemory(d.PID())
		metrics, err := d.Scrape(ctx)
		if err = errors.Join(cpuErr, memoryErr, err); err != nil {
			return r, launch.Explain(d, err)
		}
		r.cpu, r.peak, r.anonymous = r.cpu+cpu, r.peak+memory.Peak, r.anonymous+memory.Anonymous
		r.revisions = max(r.revisions, int64(metrics["etcd_debugging_mvcc_current_revision"]))
		for name, value := range metrics {
			if strings.HasPrefix(name, "grpc_server_started_total{") && strings.Contains(name, `"unary"`) &&
				(strings.Contains(name, `"etcdserverpb.KV"`) || strings.Contains(name, `"etcdserverpb.Lease"`)) {
				r.requests += value
			}
		}
	}
	return r, nil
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
func (s store) profile(ctx context.Context, work func() error, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var ends []func() error
	var daemons []*process.Daemon
	profilers := make([]process.Profiler, len(s.Members))
	for i, d := range s.Members {
		d = &process.Daemon{Name: d.Name, Client: d.Client, TLS: d.TLS} // the metrics port serves no profiles
		daemons, ends = append(daemons, d), append(ends, profilers[i].Begin(ctx, d))
	}
	err := work()
	for i, d := range daemons {
		err = errors.Join(err, saveHeapProfile(ctx, d, filepath.Join(dir, d.Name+".heap")), ends[i](),
			profilers[i].WriteFile(filepath.Join(dir, d.Name+".cpu")))
	}
	return err
}

func saveHeapProfile(ctx context.Context, d *process.Daemon, file string) error {
	page, err := d.Page(ctx, "/debug/pprof/heap")
	if err != nil {
		return err
	}
	profile, err := io.ReadAll(page)
	return errors.Join(err, page.Close(), os.WriteFile(file, profile, 0o644))
}

// apiServerWorkload is the apiserver workload of sluice bench at a fixed rate.
func apiServerWorkload(requests int, rate float64) driver {
	return driver{workloadName, func(ctx context.Context, s store, timed func(func() error) error) error {
		workloads, err := builtin.ParseWorkloads("apiserver")
		if err != nil {
			return err
		}
		session := &builtin.Session{
			Prefix: "/registry/", Timeout: time.Minute, Dial: s.Connect, CompactEvery: builtin.CompactionInterval,
		}
		defer session.Close()
		if session.Cluster, err = s.Connect(); err != nil {
			return err
		}
		session.Conns = append(session.Conns, session.Cluster)
		job, err := session.Prepare(ctx, workloads[0], builtin.Spec{Clients: 64, Ops: requests, Rate: rate})
		if err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
		defer job.Close()
		return timed(func() error {
			_, err := job.Run(1)
			return err
		})
	}}
}
