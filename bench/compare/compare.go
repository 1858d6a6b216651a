package compare

import (
	"context"
	"errors"
	"flag"
	"slices"
	"strings"
	"time"

	goruntime "runtime"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/programs"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
)

// The names of the usual servers.
const (
	Sluice  = "Sluice"
	Etcd    = "etcd"
	Control = "control"
)

// Suite is a command that runs some rows.
type Suite struct {
	Name, Summary, About string
	// Script adds the command's own flags, calls Parse, and measures the rows.
	Script func(*Comparison)
}

// Comparison is one invocation of a suite.
type Comparison struct {
	*Script
	host.Host
	Args     []string
	Flags    *flags.Set
	Out      *term.Writer
	Progress *term.Progress

	// The common flags. Pairs may be given another default before Parse.
	Pairs              int
	Alone              bool
	Control, Dir, JSON string
	Sluice, Etcd       launch.Server // without their programs, which Servers finds

	Together bool // the runs of a pair take place at once
	Results  Results

	kept     map[string]*launch.Cluster // by server
	keptFor  *Cluster
	failures error
}

// Run runs the suite with a command line.
func (s Suite) Run(ctx context.Context, h host.Host, args []string) error {
	name := h.Bench + " " + s.Name
	c := &Comparison{
		Host: h, Args: args, Flags: flags.New(name, "Usage: "+name+" [flags]\n\n"+s.About),
		Out: term.NewWriter(h.Stdout), Progress: term.NewProgress(h.Stderr),
		Pairs: 1, Sluice: launch.Server{Name: Sluice}, Etcd: launch.Server{Name: Etcd},
		Results: Results{Format: saved.Format, Began: time.Now().UTC(), CPUs: goruntime.NumCPU(), Go: goruntime.Version()},
		kept:    map[string]*launch.Cluster{},
	}
	c.Flags.Commands = h.Listed(s.Name + " ")
	err := Play(ctx, func(script *Script) {
		c.Script = script
		s.Script(c)
	})
	return errors.Join(c.failures, err, c.Out.Err())
}

// Parse adds the common flags, except the named ones, and reads the command line.
func (c *Comparison) Parse(without ...string) {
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
			c.Flags.Var(one.Value, one.Name, one.Usage)
		}
	})
	sluiceFlags := c.Flags.Member()
	c.Check(c.Flags.Read(c.Args, c.Stdout))
	c.Validate(c.Pairs >= 1, "--pairs must be at least 1")
	c.Sluice.Flags, c.Etcd.Flags = sluiceFlags(), strings.Fields(*etcdFlags)
	c.Check(saved.CheckWritable("", c.JSON))
}

// Fail makes the command end with err, unless that is nil. Unlike Check, it lets the command continue, and also counts
// after an interrupt.
func (c *Comparison) Fail(err error) { c.failures = errors.Join(c.failures, err) }

// Validate ends the command with a usage error unless ok.
func (c *Comparison) Validate(ok bool, message string) {
	if !ok {
		c.Check(flags.Invalid(errors.New(message)))
	}
}

// Select returns the rows that the value of --only names, as flags.Select does.
func (c *Comparison) Select(rows []Row, only, noun string) (selected []Row) {
	var all []flags.Scenario[Row]
	for _, row := range rows {
		all = append(all, flags.Scenario[Row]{Name: row.Name, Load: row})
	}
	chosen, err := flags.Select(all, only, noun)
	c.Check(flags.Invalid(err))
	for _, s := range chosen {
		selected = append(selected, s.Load)
	}
	return selected
}

// Servers returns Sluice, then etcd unless --alone is given, and then the control if --control is. It builds them if
// necessary.
func (c *Comparison) Servers() []launch.Server {
	var err error
	c.Sluice.Program, err = c.Program()
	c.Check(err)
	servers := []launch.Server{c.Sluice}
	if !c.Alone {
		tools, err := programs.Oracle()
		c.Check(err)
		c.Etcd.Program = tools.Etcd
		servers = append(servers, c.Etcd)
	}
	if c.Control != "" {
		control := c.Sluice
		control.Name = Control
		if c.Control != "self" {
			control.Program = c.Control
		}
		servers = append(servers, control)
	}
	return servers
}
