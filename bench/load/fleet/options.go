package fleet

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/process"
)

const periodMin = time.Second

// Options say what a Runner measures.
type Options struct {
	Nodes  int // with Search, the size of the first trial
	Search bool
	Period time.Duration
	Phases []string
	// Compact allows compactions. Start sets it.
	Compact bool

	// Extended, if set before Register, allows the optional phases, counts the writes of a local device, and confirms
	// the result of a search.
	Extended bool
	// CachedGets selects the reads and watches of Kubernetes 1.38.
	CachedGets bool
	// StopNodes, if set, is the largest size that a search tries.
	StopNodes int
	// History, if set, ages the store with two compactions of that much load, and is what the compaction removes.
	History time.Duration

	// BeforeRestart, if set, is called with the data directory of the stopped member in the member-restart phase.
	BeforeRestart func(dir string) error
	// Progress receives a line about once a second.
	Progress func(line string)
	// Profile, if set, is called with the first member when the load starts, and its result when the load has ended.
	Profile func(first *process.Daemon) (end func() error)
}

// FlagNames returns the flags that Register adds.
func FlagNames() []string { return []string{"nodes", "start-nodes", "period", "phases"} }

// Register adds the workload's flags. The returned function validates them after parsing.
func (o *Options) Register(f *flags.Set) (finish func() error) {
	nodes := f.String("nodes", "1000", "fleet: `number` of Kubernetes nodes, or max to find the most that pass")
	start := f.Int("start-nodes", 1000, "fleet: `number` of nodes in the first trial of --nodes max")
	f.DurationVar(&o.Period, "period", Period, "fleet: length of the steady phase, whose history is compacted. "+
		"The burst takes two fifths of it")
	known := PhaseNames()
	if o.Extended {
		known = append(known, optionalPhases()...)
	}
	phases := f.String("phases", "", "fleet: run only these comma-separated `phases` after fill and steady: "+
		strings.Join(known[1:], ", "))
	return func() (err error) {
		o.Phases = PhaseNames()
		if f.Given("phases") {
			o.Phases = strings.Split(*phases, ",")
		}
		o.Nodes, o.Search = *start, *nodes == "max"
		if !o.Search {
			o.Nodes, err = strconv.Atoi(*nodes)
		}
		switch outside := o.Nodes < 1 || o.Nodes > NodesMax; {
		case !o.Search && (err != nil || outside):
			return fmt.Errorf("invalid --nodes %q: expected a number from 1 to %d, or max", *nodes, NodesMax)
		case outside:
			return fmt.Errorf("--start-nodes must be between 1 and %d", NodesMax)
		case !o.Search && f.Given("start-nodes"):
			return errors.New("--start-nodes requires --nodes max")
		case o.Period < periodMin || o.Period > Period:
			return fmt.Errorf("--period must be between %v and %v", periodMin, Period)
		}
		return checkPhaseNames(o.Phases, known)
	}
}

func (o Options) runs(phase string) bool { return slices.Contains(o.Phases, phase) }

// String describes the load.
func (o Options) String() string {
	if o.Search {
		return fmt.Sprintf("fleet, the most nodes that pass, a period of %v", o.Period)
	}
	m := ForNodes(o.Nodes)
	return fmt.Sprintf("fleet, %d nodes (%.0f writes/s, %.0f MB of objects), a period of %v",
		o.Nodes, m.load(steadyPace).writes, m.liveBytes()/1e6, o.Period)
}
