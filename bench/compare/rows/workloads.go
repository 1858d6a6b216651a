package rows

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/compare"
	"sluice/bench/process"
	"sluice/bench/report/saved"
)

// workload is a family of cells. Its ID is an alias of its name.
type workload struct {
	id, name, summary string
	cells             func(settings) []cell
}

var workloads = []workload{
	{"W1", "put-latency", "puts from a single client", putLatency},
	{"W2", "put", "puts from many clients", puts},
	{"W3", "put-fixed-rate", "puts at 40 % and 70 % of etcd's throughput", putRates},
	{"W4", "kubernetes", "conditional updates, as Kubernetes sends them", txns},
	{"W5", "get", "linearizable and serializable gets", gets},
	{"W6", "mixed", "gets and puts together", mixes},
	{"W7", "list", "large range reads", lists},
	{"W8", "watch", "events for many watchers", fanOuts},
	{"W10", "leases", "lease renewal and expiry, and locks", leases},
	{"W14", "cluster", "puts and gets on three members, with costs summed", clusters},
	{"W15", "tls", "requests over TLS and mutual TLS", secured},
	{"W16", "memory", "memory of keys, connections and watchers", memory},
	{"W17", "kubernetes-mix", "kube-apiserver's requests on three members, with mutual TLS on both ports", kubernetesMix},
	{"W18", "connections", "small and large puts on 1, 2 and 64 connections to a follower; try --rtt", connections},
	{"FSYNC", "slow-disk", "puts with every fsync delayed (needs strace)", slowDisks},
}

func workloadsAbout() string {
	text := `Runs the same workloads against Sluice and etcd 3.7.4, and ends with a table of ratios. All workloads ` +
		`take over an hour. etcd is built on first use, which needs Sluice's source and Go, unless SLUICE_ETCD names a ` +
		"directory that contains etcd, etcdctl and etcdutl.\n\nWorkloads, with their aliases:"
	for _, w := range workloads {
		text += fmt.Sprintf("\n  %-16s%-7s%s", w.name, w.id, w.summary)
	}
	return text
}

// findWorkload returns the position of the workload with a name or ID, or -1.
func findWorkload(name string) int {
	return slices.IndexFunc(workloads, func(w workload) bool {
		return strings.EqualFold(name, w.name) || strings.EqualFold(name, w.id)
	})
}

// workloadOptions are the flags of the command compare.
type workloadOptions struct {
	settings
	quick, headline, details bool
	only, match              string
	against, report, profile string // files

	slowPairs int
	pause     time.Duration // before each run
	profiler  process.Profiler
}

func (o *workloadOptions) parse(c *compare.Comparison) {
	f := c.Flags
	f.BoolVar(&o.quick, "quick", false, "short runs, two pairs and a fifth of the keys: about five minutes")
	f.BoolVar(&o.headline, "headline", false, "run six cases of equal work with the standard client: about eight minutes")
	f.BoolVar(&o.details, "details", false, "show every metric of every case")
	pairs := f.Int("pairs", 0, "`number` of pairs of runs for each case (default 7, or 2 with --quick)")
	f.DurationVar(&o.duration, "duration", 0, "length of a run (default 3s, or 500ms with --quick)")
	f.IntVar(&o.ops, "ops", 0, "maximum `number` of requests in a run (default unlimited)")
	f.IntVar(&o.divide, "divide", 0,
		"divide the numbers of keys, watchers and leases by this `factor` (default 1, or 5 with --quick)")
	f.RTT(&o.rtt)
	f.StringVar(&o.only, "only", "", "comma-separated `workloads` to run, such as put,get (default all)")
	f.StringVar(&o.match, "match", "", "run only the cases whose name contains this `text`")
	f.StringVar(&o.against, "against", "", "compare with the results that --json saved in this `file`")
	f.StringVar(&o.report, "report", "", "write charts to this `file`, as HTML, or as SVG if it ends in .svg")
	f.StringVar(&o.profile, "cpuprofile", "",
		"write Sluice's CPU profile to this `file`, leaving out runs that start or stop members")
	etcdEnv := f.String("etcd-env", "", "space-separated `variables` for etcd, such as GOGC=300")
	sluiceEnv := f.String("sluice-env", "", "space-separated `variables` for Sluice")
	c.Parse("pairs", "control")
	c.Validate(min(*pairs, o.divide, o.ops) >= 0 && o.duration >= 0,
		"--pairs, --divide, --duration and --ops must not be negative")
	c.Sluice.Env, c.Etcd.Env = strings.Fields(*sluiceEnv), strings.Fields(*etcdEnv)
	if o.profile != "" {
		c.Sluice.Flags = append(c.Sluice.Flags, "--enable-pprof")
	}
	usual := settings{duration: 3 * time.Second, divide: 1}
	c.Pairs, o.slowPairs, o.pause = 7, 3, 200*time.Millisecond
	if o.quick {
		usual = settings{duration: 500 * time.Millisecond, divide: 5}
		c.Pairs, o.slowPairs, o.pause = 2, 1, 50*time.Millisecond
	} else if o.headline && o.duration == 0 && o.ops == 0 {
		// Memory is comparable only if both servers do the same work.
		o.ops, o.opsPerClient, o.duration = 20_000, 2000, time.Minute
	}
	if *pairs > 0 {
		c.Pairs, o.slowPairs = *pairs, min(*pairs, 3)
	}
	o.duration, o.divide = cmp.Or(o.duration, usual.duration), cmp.Or(o.divide, usual.divide)
	c.Results.Load = fmt.Sprintf("--duration %v --ops %d --divide %d --rtt %v", o.duration, o.ops, o.divide, o.rtt)
}

// cells returns the selected cells, named after their workloads.
func (o *workloadOptions) cells(c *compare.Comparison) (chosen []cell) {
	only := map[int]bool{}
	for name := range strings.FieldsFuncSeq(o.only, func(r rune) bool { return r == ',' }) {
		i := findWorkload(name)
		c.Validate(i >= 0, fmt.Sprintf("unknown workload %q; '%s compare --help' lists them", name, c.Bench))
		only[i] = true
	}
	for i, w := range workloads {
		for _, cell := range w.cells(o.settings) {
			left := len(only) > 0 && !only[i] || o.quick && cell.isLong || o.headline && !cell.isHeadline
			if !left && strings.Contains(cell.Name, o.match) {
				cell.Name, cell.workload = w.name+": "+cell.Name, w.name
				chosen = append(chosen, cell)
			}
		}
	}
	c.Require(chosen != nil, "no case matches --only and --match")
	return chosen
}

// row completes the row of a cell.
func (o *workloadOptions) row(c cell) compare.Row {
	row := c.Row
	if c.isSlow {
		row.Pairs = o.slowPairs
	}
	if !o.details {
		row.Figures = c.shown()
	}
	row.Script = func(t *compare.Trial) {
		unix.Sync() // lets the disk finish what the last run has left
		t.Sleep(o.pause)
		if o.profile != "" && t.Server.Name == compare.Sluice && t.Pair >= 0 && !c.isSlow {
			end := o.profiler.Begin(t, t.Cluster.Members...)
			defer func() { t.Check(end()) }()
		}
		c.Script(t)
	}
	return row
}

func compareWorkloads(c *compare.Comparison) {
	var o workloadOptions
	o.parse(c)
	cells := o.cells(c)
	c.Check(saved.CheckWritable(o.against, "", o.report, o.profile))
	before, err := readEarlier(o.against)
	c.Check(err)
	var results []measured
	for i, cell := range cells {
		row := o.row(cell)
		row.Warm = !cell.isSlow && (i == 0 || cell.Cluster != cells[i-1].Cluster)
		r := c.Measure(row)
		r.Print(c.Out)
		if r.Err == nil {
			results = append(results, measured{r, cell})
		}
	}
	if o.profile != "" {
		c.Check(o.profiler.WriteFile(o.profile))
	}
	if before != nil {
		printAgainst(c.Out, before, c.Results.Load, results)
	}
	printSummary(c.Out, results)
	c.Check(drawing(c.Results, c.Pairs, results).Store(o.report))
}
