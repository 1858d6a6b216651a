package workload

import (
	"context"
	"time"
)

// Settings are what all workloads share.
type Settings struct {
	Duration time.Duration // of one run of a loop
	Ops      int           // calls of one run at most; 0 is as many as fit
	Divide   int           // key spaces and crowds are this much smaller than planned; 1 is the plan
	Trials   int           // runs of a cell that is about single events, for each kind of member

	// OpsPerClient ends a run of the stock client after so many calls for each concurrent one; 0 is no limit.
	OpsPerClient int `json:",omitempty"`
	// RTT is the round trip between the members of every cluster.
	RTT time.Duration `json:",omitempty"`
}

// Size is the planned number n, made smaller as the settings say.
func (s Settings) Size(n int) int { return max(1, n/s.Divide) }

// Family is one workload of the plan.
type Family struct {
	ID, Title string
	Asked     bool // left out of the quick form unless it was asked for by name
	Groups    []Group
}

// Group is a row of cells that share members and data.
type Group struct {
	Security Security
	Members  int                                        // of one cluster; 0 and 1 are one alone
	Delay    time.Duration                              // of every sync of the disk of one alone; 0 is none
	RTT      time.Duration                              // between the members
	Fill     func(ctx context.Context, m *Member) error // writes the data; nil for none
	Cells    []Cell
}

// Cell is one load.
type Cell struct {
	Name  string
	Op    string // what one operation is
	Gates []Gate
	Long  bool // left out of the quick form
	Alone bool // starts from fresh members of its own accord, and takes long: fewer pairs do
	// Event says that a run is one event, such as the loss of a leader: there are as many runs as Trials of the
	// settings, and the worst one is of interest, too.
	Event bool
	// Prepare is called once, before the runs, with the reference; nil for none. Fixed rates come from it.
	Prepare func(ctx context.Context, reference *Member) error
	Run     func(ctx context.Context, m *Member) (Sample, error)
}

// Gate is what a metric's ratio has to reach, and with Goal set what it shall reach in the end; with Absolute
// set, what our own value may not exceed: its median, or with Worst also set that of any run.
type Gate struct {
	Metric   Metric
	Limit    float64
	Goal     float64 // 0 is none
	Absolute bool
	Worst    bool
}

// Sample is one run of a cell: what was measured, per operation where the metric says so.
type Sample map[Metric]float64

// Metric names one measured value; the constants are all there are, in the order of the tables.
type Metric string

// The metrics. Latencies are in microseconds, sizes in bytes or MiB as the name says.
const (
	Ops       Metric = "ops" // in the run; not in tables
	Rate      Metric = "ops/s"
	P50       Metric = "p50 us"
	P99       Metric = "p99 us"
	P999      Metric = "p99.9 us"
	Wall      Metric = "wall ms"
	Quiet     Metric = "quiet p99 us"  // of the same writer with nothing beside it
	Writer    Metric = "writer p99 us" // where the other latencies are those of delivery
	Slowdown  Metric = "p99 to quiet"  // Writer to Quiet
	CPU       Metric = "CPU us/op"     // of the server, user and system
	Allocs    Metric = "allocs/op"
	Bytes     Metric = "B/op" // allocated
	Fsyncs    Metric = "fsyncs/op"
	Reads     Metric = "reads/op"    // system calls
	Writes    Metric = "writes/op"   // system calls
	Log       Metric = "log B/op"    // appended to the write-ahead log
	Disk      Metric = "disk B/op"   // written, without the next
	Zeroed    Metric = "zeroed B/op" // written as zeros ahead of the log
	Switches  Metric = "switches/op" // of the server's threads
	Peak      Metric = "peak MiB"    // resident, during the run
	Extra     Metric = "extra MiB"   // Peak beyond what was resident before the run
	Resident  Metric = "RSS MiB"     // after the run
	Each      Metric = "B each"      // resident bytes per idle thing
	ClientCPU Metric = "client us/op"
	Stolen    Metric = "stolen %" // of the processors' time: the host of a virtual machine kept it from running
	Failures  Metric = "failed calls"

	// Of writes while a cluster loses its leader.
	Gap      Metric = "write gap ms" // the longest time without an acknowledged write
	GapQuiet Metric = "quiet gap ms" // the same before the loss
	Early    Metric = "leases early" // revoked before their time
	Recorded Metric = "writes"       // acknowledged in the whole run

	// Of short calls at a fixed rate beside long work, and, Quiet, with nothing beside them.
	PutQuiet99  Metric = "put quiet p99 us"
	PutBeside99 Metric = "put p99 us"
	PutSlower99 Metric = "put p99 to quiet"
	PutSlower3  Metric = "put p99.9 to quiet"
	GetQuiet99  Metric = "get quiet p99 us"
	GetBeside99 Metric = "get p99 us"
	GetSlower99 Metric = "get p99 to quiet"
	GetSlower3  Metric = "get p99.9 to quiet"
)

// Metrics returns all metrics that tables show, in their order.
func Metrics() []Metric {
	return []Metric{Rate, P50, P99, P999, Writer, Quiet, Slowdown, Wall, CPU, Allocs, Bytes, Fsyncs, Reads, Writes,
		Log, Disk, Zeroed, Switches, Peak, Extra, Resident, Each, ClientCPU, Stolen, Failures, PutQuiet99, PutBeside99,
		PutSlower99, PutSlower3, GetQuiet99, GetBeside99, GetSlower99, GetSlower3, Gap, GapQuiet, Early, Recorded}
}

// Inverse says that the metric's ratio is the reference's value to ours, so that more is better: what an
// operation costs the server. The others are ours to the reference's.
func (m Metric) Inverse() bool {
	switch m {
	case CPU, Allocs, Bytes:
		return true
	default:
		return false
	}
}

// More says that the more of the metric's ratio, the better.
func (m Metric) More() bool { return m == Rate || m.Inverse() }

// All returns every family, in order.
func All(s Settings) []Family {
	return []Family{
		putLatency(s), puts(s), putRates(s), txns(s), gets(s), mixes(s), lists(s), fanOut(s), catchUp(s), leases(s),
		compactions(s), restarts(s), recoveries(s), clusters(s), secured(s), memory(s), securedClusters(s),
		connections(s), slowDisks(s), longWork(s),
	}
}
