package rows

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"sluice/bench/process"
	"sluice/bench/stats"

	"golang.org/x/sys/unix"
)

// Work is what a run has done.
type Work struct {
	Ops     int
	Latency *stats.Histogram // nil if nothing was timed
}

// zeroedBytes is Sluice's count of the zeros that it writes ahead of its log: space being reserved, which
// etcd does without writing.
const zeroedBytes = "sluice_wal_zeroed_bytes_total"

// measure runs do and returns what it cost the member, all daemons of a cluster together, per operation.
func (m *Member) measure(ctx context.Context, do func() (Work, error)) (Sample, error) {
	// Scraped twice, to know what a scrape itself allocates.
	first, err := scrapeAll(ctx, m.cluster.Members)
	if err != nil {
		return nil, err
	}
	second, err := scrapeAll(ctx, m.cluster.Members)
	if err != nil {
		return nil, err
	}
	for _, d := range m.cluster.Members {
		process.ResetPeak(d.PID())
	}
	before, err := readAll(m.cluster.Members)
	if err != nil {
		return nil, err
	}
	began, machine := time.Now(), process.ReadTicks()
	work, err := do()
	elapsed, stolen := time.Since(began), process.ReadTicks().StolenPercentSince(machine)
	if err != nil {
		return nil, err
	}
	after, err := readAll(m.cluster.Members)
	if err != nil {
		return nil, err
	}
	last, err := scrapeAll(ctx, m.cluster.Members)
	if err != nil {
		return nil, err
	}
	if work.Ops == 0 {
		return nil, fmt.Errorf("%s: no operation ended in %v", m.Name, elapsed)
	}
	n := float64(work.Ops)
	zeroed := last[zeroedBytes] - second[zeroedBytes] // of etcd, which has no such metric, 0
	scraped := func(family string) float64 {
		return max(0, last[family]-second[family]-(second[family]-first[family])) / n
	}
	s := Sample{
		Ops: n, Rate: n / elapsed.Seconds(), CPU: micros(after.cpu-before.cpu) / n,
		Allocs: scraped("go_memstats_mallocs_total"), Bytes: scraped("go_memstats_alloc_bytes_total"),
		Fsyncs: scraped("etcd_disk_wal_fsync_duration_seconds_count"),
		Log:    scraped("etcd_disk_wal_write_bytes_total"),
		Reads:  float64(after.reads-before.reads) / n, Writes: float64(after.writes-before.writes) / n,
		Disk: max(0, float64(after.disk-before.disk)-zeroed) / n, Zeroed: zeroed / n, Switches: float64(after.switches-before.switches) / n,
		Peak: mebi(after.peak), Extra: mebi(after.peak - before.resident), Resident: mebi(after.resident),
		ClientCPU: micros(after.client-before.client) / n, Stolen: stolen,
	}
	if h := work.Latency; h != nil && h.Count() > 0 {
		s[P50], s[P99], s[P999] = quantile(h, 0.5), quantile(h, 0.99), quantile(h, 0.999)
	}
	return s, nil
}

func quantile(h *stats.Histogram, q float64) float64 { return float64(h.Quantile(q)) / 1000 }

func micros(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 }

func mebi(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// usage is what the kernel has counted for a process, or several together, so far.
type usage struct {
	cpu            time.Duration
	client         time.Duration // CPU of this process; set by readAll
	reads, writes  int64         // system calls
	disk           int64         // bytes
	switches       int64
	peak, resident int64 // bytes
}

// readAll reads what the daemons have used together, and what this process has. Their peaks need not have been at the
// same time.
func readAll(daemons []*process.Daemon) (usage, error) {
	var self unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &self); err != nil {
		return usage{}, fmt.Errorf("read our own CPU time: %w", err)
	}
	sum := usage{client: time.Duration(self.Utime.Nano() + self.Stime.Nano())}
	for _, d := range daemons {
		cpu, err := process.CPUTime(d.PID())
		if err != nil {
			return usage{}, err
		}
		io, ioErr := process.ReadIO(d.PID())
		memory, memoryErr := process.ReadMemory(d.PID())
		switches, switchesErr := process.Switches(d.PID())
		err = cmp.Or(ioErr, memoryErr, switchesErr)
		if err != nil {
			return usage{}, fmt.Errorf("read the server's counters: %w", err)
		}
		sum.cpu += cpu
		sum.reads += int64(io.SyscR)
		sum.writes += int64(io.SyscW)
		sum.disk += int64(io.WriteBytes)
		sum.switches += switches
		sum.peak += memory.Peak
		sum.resident += memory.Resident
	}
	return sum, nil
}

// scrapeAll reads the metrics of all daemons, added up.
func scrapeAll(ctx context.Context, daemons []*process.Daemon) (map[string]float64, error) {
	sum := map[string]float64{}
	for _, d := range daemons {
		r, err := d.Scrape(ctx)
		if err != nil {
			return nil, err
		}
		for name, v := range r {
			sum[name] += v
		}
	}
	return sum, nil
}
