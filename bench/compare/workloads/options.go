package workloads

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	workload "sluice/bench/compare/rows"
)

const about = `Runs the same workloads against Sluice and etcd 3.7.4, and ends with a table of ratios. All ` +
	`workloads take over an hour. etcd is built on first use, which needs Sluice's source and Go, unless ` +
	`SLUICE_ETCD names a directory that contains etcd, etcdctl and etcdutl.

Workloads, with their aliases:`

type compareOptions struct {
	*compare.Comparison
	settings   workload.Settings
	pairs      int
	pairsAlone int // of cells that take long
	quick      bool
	headline   bool
	details    bool
	only       []string // IDs of families; empty is all
	match      string   // part of a cell's name
	against    string   // file
	report     string   // file
	profile    string   // file for Sluice's CPU profile
	sluiceEnv  []string
	etcdEnv    []string
}

func (o *compareOptions) register(f *flags.Set) {
	f.BoolVar(&o.quick, "quick", false, "short runs, two pairs and a fifth of the keys: about five minutes")
	f.BoolVar(&o.headline, "headline", false, "run six cases of equal work with the standard client: about eight minutes")
	f.BoolVar(&o.details, "details", false, "show every metric of every case")
	f.IntVar(&o.pairs, "pairs", 0, "`number` of pairs of runs for each case (default 7, or 2 with --quick)")
	f.DurationVar(&o.settings.Duration, "duration", 0, "length of a run (default 3s, or 500ms with --quick)")
	f.IntVar(&o.settings.Ops, "ops", 0, "maximum `number` of requests in a run (default unlimited)")
	f.IntVar(&o.settings.Divide, "divide", 0,
		"divide the numbers of keys, watchers and leases by this `factor` (default 1, or 5 with --quick)")
	f.RTT(&o.settings.RTT)
	f.StringVar(&o.match, "match", "", "run only the cases whose name contains this `text`")
	f.StringVar(&o.against, "against", "", "compare with the results that --json saved in this `file`")
	f.StringVar(&o.report, "report", "", "write charts to this `file`, as HTML, or as SVG if it ends in .svg")
	f.StringVar(&o.profile, "cpuprofile", "",
		"write Sluice's CPU profile to this `file`, leaving out runs that start or stop members")
}

func parseCompare(h host.Host, args []string) (compareOptions, error) {
	c, f := compare.New(h, "", about+workloadHelp())
	f.Commands = h.Listed("compare ")
	o := compareOptions{Comparison: c}
	o.register(f)
	only := f.String("only", "", "comma-separated `workloads` to run, such as put,get (default all)")
	etcdEnv := f.String("etcd-env", "", "space-separated `variables` for etcd, such as GOGC=300")
	sluiceEnv := f.String("sluice-env", "", "space-separated `variables` for Sluice")
	if err := c.Parse(f, args, "pairs", "control"); err != nil {
		return o, err
	}
	o.sluiceEnv, o.etcdEnv = strings.Fields(*sluiceEnv), strings.Fields(*etcdEnv)
	if o.profile != "" {
		o.SluiceFlags = append(o.SluiceFlags, "--enable-pprof")
	}
	o.fillDefaults()
	if min(o.pairs, o.settings.Divide) < 1 || o.settings.Duration < 0 || o.settings.Ops < 0 {
		return o, flags.Invalid(errors.New("--pairs, --divide, --duration and --ops must not be negative"))
	}
	for name := range strings.FieldsFuncSeq(*only, func(r rune) bool { return r == ',' }) {
		i := slices.IndexFunc(workloadNames(), func(w workloadName) bool {
			return strings.EqualFold(name, w.name) || strings.EqualFold(name, w.id)
		})
		if i < 0 {
			return o, flags.Invalid(fmt.Errorf("unknown workload %q; '%s --help' lists them", name, f.Name()))
		}
		o.only = append(o.only, workloadNames()[i].id)
	}
	return o, nil
}

func (o *compareOptions) fillDefaults() {
	few := o.quick && o.pairs == 0
	pairs, divide, duration := 7, 1, 3*time.Second
	if o.quick {
		pairs, divide, duration = 2, 5, 500*time.Millisecond
	}
	o.pairs, o.settings.Divide = cmp.Or(o.pairs, pairs), cmp.Or(o.settings.Divide, divide)
	o.pairsAlone = min(o.pairs, 3)
	if few {
		o.pairsAlone = 1
	}
	if o.headline && !o.quick && o.settings.Duration == 0 && o.settings.Ops == 0 {
		// Memory is comparable only if both servers do the same work.
		o.settings.Ops, o.settings.OpsPerClient, o.settings.Duration = 20_000, 2000, time.Minute
	}
	o.settings.Duration = cmp.Or(o.settings.Duration, duration)
}

// selects reports whether a cell of a chosen family is to be run.
func (o *compareOptions) selects(family workload.Family, cell workload.Cell) bool {
	headline := slices.Contains(headlineCells(family.ID), cell.Name)
	if o.quick && cell.Long || o.headline && !headline {
		return false
	}
	return strings.Contains(cell.Name, o.match)
}
