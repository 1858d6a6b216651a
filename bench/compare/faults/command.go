package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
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

const usage = `Usage: %s compare faults [flags]

Applies one fault at a time to a cluster under a steady load, and measures failed calls, latency, memory, peer ` +
	`traffic and CPU time. It fails if Sluice breaks one of the rules in go doc ./bench/compare/faults. Needs Linux.`

// Run is the command.
func Run(ctx context.Context, h host.Host, args []string) (err error) {
	plan := Plan{}
	f := flags.New(h.Bench+" compare faults", fmt.Sprintf(usage, h.Bench))
	pattern := f.String("run", "", "run only the rows whose name matches this regular `expression`")
	list := f.Bool("list", false, "print the names of the rows and exit")
	beside := f.String("beside", "etcd,baseline,untraced", "the `runs` to compare Sluice with, or none")
	limited := f.Bool("memory-limited", false, "give every member a memory limit of 256 MiB")
	f.IntVar(&plan.Members, "members", 3, "`number` of members: 3 or 5")
	f.IntVar(&plan.Count, "count", 1, "`number` of runs of each row")
	f.IntVar(&plan.Parallel, "parallel", 1, "`number` of clusters at a time; each takes up to 1 GiB of memory")
	f.StringVar(&plan.Logs, "logs", "", "keep the members' logs in this `directory`")
	if err := f.Read(args, h.Stdout); err != nil {
		return err
	}
	rows, errRows := selectRows(*pattern, *list)
	plan.Beside, err = parseSides(*beside)
	if plan.Count < 1 || plan.Parallel < 1 {
		err = errors.Join(err, errors.New("--count and --parallel must be at least 1"))
	}
	if plan.Members != 3 && plan.Members != 5 {
		err = errors.Join(err, errors.New("--members must be 3 or 5"))
	}
	if err = errors.Join(errRows, err); err != nil {
		return flags.Invalid(err)
	}
	for i := range rows {
		rows[i].load.memoryLimited = rows[i].load.memoryLimited || *limited
	}
	out := term.NewWriter(h.Stdout)
	if *list {
		for _, r := range rows {
			out.Linef("%s", r.Name)
		}
		return out.Err()
	}
	if status, isolated := machine.RunIsolated(ctx); isolated {
		return host.ExitStatus(status)
	}
	if plan.Dir, err = os.MkdirTemp("", "sluice-faults-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(plan.Dir)) }()
	if err := plan.complete(h); err != nil {
		return err
	}
	return errors.Join(plan.runAndReport(ctx, rows, out), out.Err())
}

// parseSides parses the value of --beside.
func parseSides(list string) (sides []Side, err error) {
	if list == "none" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(References(), Side(name)) {
			return nil, fmt.Errorf("--beside takes none, or some of %v with commas between them", References())
		}
		sides = append(sides, Side(name))
	}
	return sides, nil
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

// complete inspects the machine, and finds or builds the programs.
func (p *Plan) complete(h host.Host) error {
	p.Host, p.Logs = machine.Inspect(p.Dir), cmp.Or(p.Logs, filepath.Join(p.Dir, "logs"))
	c := compare.Comparison{Host: h, Alone: !slices.Contains(p.Beside, Etcd)}
	servers, err := c.Servers()
	if err != nil {
		return err
	}
	p.Etcd = servers[len(servers)-1].Program
	p.Sluice, err = exec.LookPath(servers[0].Program)
	return err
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
	err := ctx.Err()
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
