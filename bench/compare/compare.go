// Package compare has what the comparisons of Sluice with etcd share: the common flags, the servers, paired runs and
// the table of ratios. Each comparison is a package below it. The sluice program links none of them.
package compare

import (
	"context"
	"errors"
	"flag"
	"fmt"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/programs"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// Comparison is one invocation of a command.
type Comparison struct {
	host.Host
	// The common flags. Pairs may be given another default before Parse.
	Pairs                  int
	Alone                  bool
	Control, Dir, JSON     string
	SluiceFlags, EtcdFlags []string

	Out      *term.Writer
	Progress *term.Progress
	Results  Results
}

// Results is the saved form of a comparison.
type Results struct {
	Format int
	Began  time.Time
	Load   string
	CPUs   int
	Runs   []Run
}

// Run is one server's outcome in one pair.
type Run struct {
	Server  string
	Flags   []string `json:",omitempty"`
	Figures []Figure
	Fleet   any `json:",omitempty"` // the whole result of the fleet workload
}

// Figure is a number by which runs are compared. It is 0 if it was not measured.
type Figure struct {
	Name  string
	Value float64
}

// New returns a comparison and its empty set of flags. name follows "compare" on the command line.
func New(h host.Host, name, about string) (*Comparison, *flags.Set) {
	command := strings.TrimSpace(h.Bench + " compare " + name)
	c := &Comparison{Host: h, Pairs: 1, Out: term.NewWriter(h.Stdout), Progress: term.NewProgress(h.Stderr)}
	return c, flags.New(command, "Usage: "+command+" [flags]\n\n"+about)
}

// Parse adds the common flags to f, except the named ones, and reads the command line.
func (c *Comparison) Parse(f *flags.Set, args []string, without ...string) error {
	var common flag.FlagSet
	common.IntVar(&c.Pairs, "pairs", c.Pairs, "`number` of runs on each server, in alternating order")
	common.BoolVar(&c.Alone, "alone", false, "leave out etcd")
	common.StringVar(&c.Control, "control", "",
		"also measure this `program`: another build of Sluice, or \"self\" to see the noise")
	common.StringVar(&c.Dir, "dir", "", "create the temporary data directories in this `directory`")
	common.StringVar(&c.JSON, "json", "", "save the results to this `file`")
	etcdFlags := common.String("etcd-flags", "", "space-separated `flags` for etcd")
	common.VisitAll(func(one *flag.Flag) {
		if !slices.Contains(without, one.Name) {
			f.Var(one.Value, one.Name, one.Usage)
		}
	})
	sluiceFlags := f.Member()
	if err := f.Read(args, c.Stdout); err != nil {
		return err
	}
	if c.Pairs < 1 {
		return flags.Invalid(errors.New("--pairs must be at least 1"))
	}
	c.SluiceFlags, c.EtcdFlags = sluiceFlags(), strings.Fields(*etcdFlags)
	return saved.CheckWritable("", c.JSON)
}

// Servers returns "Sluice", then "etcd" unless --alone is given, and then "control" if --control is.
func (c *Comparison) Servers() ([]launch.Server, error) {
	sluice, err := c.Program()
	if err != nil {
		return nil, err
	}
	servers := []launch.Server{{Name: "Sluice", Program: sluice, Flags: c.SluiceFlags}}
	if !c.Alone {
		tools, err := programs.Oracle()
		if err != nil {
			return nil, err
		}
		servers = append(servers, launch.Server{Name: "etcd", Program: tools.Etcd, Flags: c.EtcdFlags})
	}
	if c.Control != "" {
		control := launch.Server{Name: "control", Program: c.Control, Flags: c.SluiceFlags}
		if c.Control == "self" {
			control.Program = sluice
		}
		servers = append(servers, control)
	}
	return servers, nil
}

// Config describes count members of a server under --dir. The server's flags override the given ones.
func (c *Comparison) Config(s launch.Server, count int, flags ...string) launch.Config {
	return launch.Config{Program: s.Program, Count: count, Parent: c.Dir, Flags: slices.Concat(flags, s.Flags)}
}

// Begin starts the results of the described load.
func (c *Comparison) Begin(load string) {
	c.Results = Results{Format: saved.Format, Began: time.Now().UTC(), Load: load, CPUs: goruntime.NumCPU()}
}

// Add appends a server's run to the results, and saves them.
func (c *Comparison) Add(s launch.Server, r Run) error {
	r.Server, r.Flags = s.Name, s.Flags
	c.Results.Runs = append(c.Results.Runs, r)
	return saved.Write(c.JSON, &c.Results)
}

// Each measures the servers in pairs, and prints the ratios. After a run that failed, the others still take place.
// After an interrupt, the table has the runs so far.
func (c *Comparison) Each(ctx context.Context, load string, measure func(launch.Server) (Run, error)) error {
	servers, err := c.Servers()
	if err != nil {
		return err
	}
	c.Begin(load)
	c.Out.Linef("%s", load)
	runs := term.Count(c.Pairs, "run")
rounds:
	for pair, order := range stats.Rounds(c.Pairs, servers...) {
		for _, server := range order {
			c.Out.Linef("\n%s, run %d of %d", server.Name, pair+1, c.Pairs)
			r, runErr := measure(server)
			c.Progress.Clear()
			switch {
			case ctx.Err() != nil:
				err, runs = errors.Join(err, ctx.Err()), "the runs so far"
				break rounds
			case runErr != nil:
				err = errors.Join(err, fmt.Errorf("%s: %w", server.Name, runErr))
			default:
				err = errors.Join(err, c.Add(server, r))
			}
		}
	}
	if len(c.Results.Runs) > 0 {
		c.Out.Linef("\n%s; medians of %s\n", load, runs)
		c.Out.Table(Ratios(c.Results.Runs))
	}
	return errors.Join(err, c.Out.Err())
}
