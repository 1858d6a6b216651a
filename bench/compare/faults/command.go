package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch/machine"
	"sluice/bench/report/term"
)

// About is the help text of the command.
const About = `Applies one fault at a time to a cluster under a steady load, and measures failed calls, latency, ` +
	`memory, peer traffic and CPU time. It fails if Sluice breaks one of the rules in go doc ./bench/compare/faults. ` +
	`Needs Linux.`

// Run is the command.
func Run(c *compare.Comparison) {
	plan, f := Plan{}, c.Flags
	pattern := f.String("run", "", "run only the rows whose name matches this regular `expression`")
	list := f.Bool("list", false, "print the names of the rows and exit")
	beside := f.String("beside", "etcd,baseline,untraced", "the `runs` to compare Sluice with, or none")
	limited := f.Bool("memory-limited", false, "give every member a memory limit of 256 MiB")
	f.IntVar(&plan.Members, "members", 3, "`number` of members: 3 or 5")
	f.IntVar(&plan.Count, "count", 1, "`number` of runs of each row")
	f.IntVar(&plan.Parallel, "parallel", 1, "`number` of clusters at a time; each takes up to 1 GiB of memory")
	f.StringVar(&plan.Logs, "logs", "", "keep the members' logs in this `directory`")
	c.Check(f.Read(c.Args, c.Stdout))
	c.Validate(plan.Count >= 1 && plan.Parallel >= 1, "--count and --parallel must be at least 1")
	c.Validate(plan.Members == 3 || plan.Members == 5, "--members must be 3 or 5")
	for name := range strings.SplitSeq(*beside, ",") {
		c.Validate(*beside == "none" || slices.Contains(References(), Side(name)),
			fmt.Sprintf("--beside takes none, or some of %v with commas between them", References()))
		plan.Beside = append(plan.Beside, Side(name))
	}
	rows, err := selectRows(*pattern, *list)
	c.Check(flags.Invalid(err))
	if *list {
		for _, r := range rows {
			c.Out.Linef("%s", r.Name)
		}
		return
	}
	for i := range rows {
		rows[i].load.memoryLimited = rows[i].load.memoryLimited || *limited
	}
	if status, isolated := machine.RunIsolated(c); isolated {
		c.Fail(host.ExitStatus(status))
		return
	}
	plan.Dir, c.Alone = tempDir(c.Script, ""), !slices.Contains(plan.Beside, Etcd)
	plan.Host, plan.Logs = machine.Inspect(plan.Dir), cmp.Or(plan.Logs, filepath.Join(plan.Dir, "logs"))
	plan.Sluice, err = exec.LookPath(c.Servers()[0].Program)
	c.Check(err)
	plan.Etcd = c.Etcd.Program
	c.Fail(plan.runAndReport(c, rows, c.Out))
}

// selectRows returns the rows that match pattern. It must mention the long ones, unless they are only listed.
func selectRows(pattern string, listed bool) ([]Row, error) {
	filter, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("--run: %w", err)
	}
	long := listed || strings.Contains(pattern, LongPrefix)
	rows := slices.DeleteFunc(Rows(), func(r Row) bool {
		return !filter.MatchString(r.Name) || strings.HasPrefix(r.Name, LongPrefix) && !long
	})
	if len(rows) == 0 {
		return nil, errors.New("no row matches --run; see --list")
	}
	return rows, nil
}

// runAndReport runs the rows that this machine can run. It returns an error if there is a finding or a failed run.
func (p Plan) runAndReport(ctx context.Context, rows []Row, out *term.Writer) error {
	var skipped strings.Builder
	rows = slices.DeleteFunc(rows, func(r Row) bool {
		reason := p.Lacks(r)
		if reason != nil {
			fmt.Fprintf(&skipped, "\nNOT RUN: %s: %v", r.Name, reason)
		}
		return reason != nil
	})
	out.Linef("measuring %d rows, %d clusters at a time", len(rows), p.Parallel)
	stopMeter := machine.StartMeter()
	comparisons := p.Run(ctx, rows, func(line string) { out.Linef("%s", line) })
	report(out, comparisons)
	out.Linef("\n%s%s", stopMeter(), skipped.String())
	var err error
	for _, c := range comparisons {
		for _, finding := range c.Findings() {
			err = errors.Join(err, fmt.Errorf("FINDING: %s: %s", c.Row.Name, finding))
		}
		if c.Err != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", c.Row.Name, c.Err))
		}
	}
	return err
}
