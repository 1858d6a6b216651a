// Package shapes has the command that looks for performance cliffs: it runs unusual loads at two sizes on Sluice and
// on etcd, and compares the servers' CPU time per operation.
//
// It takes the server's CPU time per operation at N and 10 N, with background work and without the setup. A shape
// is COSTLIER if it costs more than on etcd, and GROWS if its cost more than doubles although the operation does not
// grow. Ratios move by a third between runs, so one near 1 is a tie. In the proxy shapes, each server
// runs its own gRPC proxy, whose CPU time and memory are added.
package shapes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/report/term"
)

const about = `Runs unusual loads at the sizes N and 10 N on one member of Sluice and one of etcd 3.7.4. A shape ` +
	`is marked if Sluice uses more CPU than etcd, or if its cost per operation more than doubles although the ` +
	`operation itself does not grow. Needs Linux. --list describes the shapes.`

type shape = flags.Scenario[load]

// load has a size of one number, N. Its shape describes the operation, and what N counts.
type load struct {
	n int
	// grows is set if an operation has more to do at a larger N, so that its cost may grow.
	grows bool
	// run sets the member up and calls s.measure once.
	run func(ctx context.Context, s *session, n int) error
}

// constant returns a shape whose operation has the same work to do at any N.
func constant(name, about string, n int, run func(context.Context, *session, int) error) shape {
	return shape{Name: name, About: about, Load: load{n: n, run: run}}
}

func growing(name, about string, n int, run func(context.Context, *session, int) error) shape {
	return shape{Name: name, About: about, Load: load{n: n, grows: true, run: run}}
}

func allShapes() []shape {
	return slices.Concat(keyShapes(), leaseShapes(), authShapes(), watchShapes(), connectionShapes(), webShapes(),
		proxyShapes())
}

type options struct {
	*compare.Comparison
	shapes      []shape
	factor      float64
	attempts    int
	list, check bool
}

func parse(h host.Host, args []string) (o options, err error) {
	c, f := compare.New(h, "shapes", about)
	o.Comparison = c
	only := f.String("only", "", "comma-separated `shapes` to run; watch selects all watch-* (default all)")
	f.Float64Var(&o.factor, "factor", 1, "multiply N and the number of repeated operations by this `number`")
	f.IntVar(&o.attempts, "attempts", 2, "measure a marked shape up to this `number` of times; the lowest costs count")
	f.BoolVar(&o.list, "list", false, "describe the shapes and exit")
	f.BoolVar(&o.check, "check", false, "exit with status 1 if a shape is marked")
	if err := c.Parse(f, args, "pairs", "alone", "control", "json"); err != nil {
		return o, err
	}
	if !(o.factor > 0 && o.factor <= 100) {
		return o, errors.New("--factor must be above 0 and at most 100")
	}
	if o.attempts < 1 {
		return o, errors.New("--attempts must be at least 1")
	}
	o.shapes, err = flags.Select(allShapes(), *only, "shape")
	return o, err
}

// scaled returns n times factor, and at least 1.
func scaled(n int, factor float64) int { return max(1, int(float64(n)*factor)) }

// Run is the command compare shapes.
func Run(ctx context.Context, h host.Host, args []string) error {
	o, err := parse(h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	out := o.Out
	if o.list {
		t := term.Table{Head: []string{"shape", "N", "operation"}, Keys: 1, Text: []int{2}}
		for _, s := range o.shapes {
			t.Rows = append(t.Rows, []string{s.Name, fmt.Sprint(scaled(s.Load.n, o.factor)), s.About})
		}
		out.Table(t)
		return out.Err()
	}
	servers, err := o.Servers()
	if err != nil {
		return err
	}
	printRow := startTable(out)
	var failures error
	marked, failed := 0, 0
	for _, s := range o.shapes {
		r, err := o.compare(ctx, s, servers[0], servers[1])
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", s.Name, err))
			failed++
		} else {
			printRow(r.cells()...)
			if len(r.marks()) > 0 {
				marked++
			}
		}
		if ctx.Err() != nil || out.Err() != nil {
			return errors.Join(failures, out.Err())
		}
	}
	total := fmt.Sprintf("%d of %s marked", marked, term.Count(len(o.shapes)-failed, "shape"))
	if failed > 0 {
		total += fmt.Sprintf("; %d could not be measured", failed)
	}
	out.Linef("\n%s.\n%s", total, legend)
	if o.check && marked > 0 {
		failures = errors.Join(failures, fmt.Errorf("%s marked", term.Count(marked, "shape")))
	}
	return errors.Join(failures, out.Err())
}

// compare measures a shape at both sizes on both servers. It repeats a marked one, because a garbage collection or a
// busy machine can raise a cost by chance.
func (o options) compare(ctx context.Context, s shape, sluice, etcd launch.Server) (result, error) {
	r := result{shape: s}
	for range o.attempts {
		for size, times := range [sizes]int{1, sizeRatio} {
			n := scaled(s.Load.n, o.factor) * times
			ours, err := o.runOnce(ctx, sluice, s, n)
			if err != nil {
				return r, err
			}
			theirs, err := o.runOnce(ctx, etcd, s, n)
			if err != nil {
				return r, err
			}
			r.sluice[size], r.etcd[size] = r.sluice[size].cheaper(ours), r.etcd[size].cheaper(theirs)
		}
		if len(r.marks()) == 0 {
			break
		}
	}
	return r, nil
}
