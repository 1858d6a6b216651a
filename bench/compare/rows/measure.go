package rows

import (
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/compare"
	"sluice/bench/process"
	"sluice/bench/stats"
)

// The figures of the workloads. Latencies are in microseconds, sizes in bytes or MiB as the name says.
const (
	Ops       = "ops" // in the run
	Rate      = "ops/s"
	P50       = "p50 us"
	P99       = "p99 us"
	P999      = "p99.9 us"
	Wall      = "wall ms"
	Quiet     = "quiet p99 us"  // of the same writer with nothing beside it
	Writer    = "writer p99 us" // where the other latencies are those of delivery
	Slowdown  = "p99 to quiet"  // Writer to Quiet
	CPU       = "CPU us/op"     // of the server, user and system
	Allocs    = "allocs/op"
	Bytes     = "B/op" // allocated
	Fsyncs    = "fsyncs/op"
	Reads     = "reads/op"    // system calls
	Writes    = "writes/op"   // system calls
	Log       = "log B/op"    // appended to the write-ahead log
	Disk      = "disk B/op"   // written, without the next
	Zeroed    = "zeroed B/op" // written as zeros ahead of the log
	Switches  = "switches/op" // of the server's threads
	Peak      = "peak MiB"    // resident, during the run
	Extra     = "extra MiB"   // Peak beyond what was resident before the run
	Resident  = "RSS MiB"     // after the run
	Each      = "B each"      // resident bytes per idle thing
	ClientCPU = "client us/op"
	Stolen    = "stolen %" // of the processors' time: the host of a virtual machine kept it from running
)

// zeroedBytes is Sluice's count of the zeros that it writes ahead of its log: space being reserved, which
// etcd does without writing.
const zeroedBytes = "sluice_wal_zeroed_bytes_total"

// measure runs do, adds what it cost all members together per operation, and returns the operations per second.
func measure(t *compare.Trial, do func() (ops int)) (perSecond float64) {
	first, second := t.Scrape(), t.Scrape() // twice, to know what a scrape itself allocates
	for _, d := range t.Cluster.Members {
		process.ResetPeak(d.PID())
	}
	before, client, machine, began := t.Totals(), ownCPU(t), process.ReadTicks(), time.Now()
	n := float64(do())
	elapsed, stolen := time.Since(began), process.ReadTicks().StolenPercentSince(machine)
	client, after, last := ownCPU(t)-client, t.Totals(), t.Scrape()
	t.Require(n > 0, "no operation ended in %v", elapsed)
	zeroed := last[zeroedBytes] - second[zeroedBytes] // of etcd, which has no such metric, 0
	scraped := func(family string) float64 {
		return max(0, last[family]-second[family]-(second[family]-first[family])) / n
	}
	t.Add(Ops, n)
	t.Add(CPU, micros(after.CPU-before.CPU)/n)
	t.Add(Allocs, scraped("go_memstats_mallocs_total"))
	t.Add(Bytes, scraped("go_memstats_alloc_bytes_total"))
	t.Add(Fsyncs, scraped("etcd_disk_wal_fsync_duration_seconds_count"))
	t.Add(Reads, float64(after.Reads-before.Reads)/n)
	t.Add(Writes, float64(after.Writes-before.Writes)/n)
	t.Add(Log, scraped("etcd_disk_wal_write_bytes_total"))
	t.Add(Disk, max(0, float64(after.WrittenBytes-before.WrittenBytes)-zeroed)/n)
	t.Add(Zeroed, zeroed/n)
	t.Add(Switches, float64(after.Switches-before.Switches)/n)
	t.Add(Peak, mebi(after.Peak))
	t.Add(Extra, mebi(after.Peak-before.Resident))
	t.Add(Resident, mebi(after.Resident))
	t.Add(ClientCPU, micros(client)/n)
	t.Add(Stolen, stolen)
	return n / elapsed.Seconds()
}

// measureCalls is like measure, and also adds the rate and the latency of the calls.
func measureCalls(t *compare.Trial, send func() *sent) (calls *sent) {
	t.Add(Rate, measure(t, func() int {
		calls = send()
		return calls.Succeeded
	}))
	addLatency(t, &calls.Latency)
	return calls
}

func (l traffic) measure(t *compare.Trial) { measureCalls(t, l.open(t)) }

func addLatency(t *compare.Trial, h *stats.Histogram) {
	t.Add(P50, quantile(h, 0.5))
	t.Add(P99, quantile(h, 0.99))
	t.Add(P999, quantile(h, 0.999))
}

func ownCPU(t *compare.Trial) time.Duration {
	var self unix.Rusage
	t.Check(unix.Getrusage(unix.RUSAGE_SELF, &self))
	return time.Duration(self.Utime.Nano() + self.Stime.Nano())
}

func quantile(h *stats.Histogram, q float64) float64 { return float64(h.Quantile(q)) / 1000 }

func micros(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 }

func mebi(bytes int64) float64 { return float64(bytes) / (1 << 20) }
