package rows

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/report/term"
)

const shapesAbout = `Runs unusual loads at the sizes N and 10 N on one member of Sluice and one of etcd 3.7.4. A ` +
	`shape is marked if Sluice uses more CPU than etcd, or if its cost per operation more than doubles although the ` +
	`operation itself does not grow. The peak of memory includes the setup. Needs Linux. --list describes the shapes.`

// The figures of a shape, and its marks.
const (
	costAtN, costAt10N      = "CPU per operation at N, µs", "CPU per operation at 10 N, µs"
	markCostlier, markGrows = "COSTLIER", "GROWS"
)

const (
	growthMax   = 2           // inclusive
	shapeRunMax = time.Minute // of one size, at a factor of 1
)

type shape = flags.Scenario[sized]

// sized is a load whose size is one number, N. Its shape describes the operation, and what N counts.
type sized struct {
	n int
	// grows is set if an operation has more to do at a larger N, so that its cost may grow.
	grows bool
	// run sets the member up and calls s.measure once.
	run func(s *session, n int)
}

// constant returns a shape whose operation has the same work to do at any N.
func constant(name, about string, n int, run func(*session, int)) shape {
	return shape{Name: name, About: about, Load: sized{n: n, run: run}}
}

func growing(name, about string, n int, run func(*session, int)) shape {
	return shape{Name: name, About: about, Load: sized{n: n, grows: true, run: run}}
}

func allShapes() []shape {
	return slices.Concat(keyShapes(), leaseShapes(), authShapes(), watchShapes(), clientShapes())
}

// factor multiplies N and the number of repeated operations.
type factor float64

func (f factor) scale(n int) int { return max(1, int(float64(n)*float64(f))) }

func (f factor) lengthen(d time.Duration) time.Duration {
	return time.Duration(float64(max(1, f)) * float64(d))
}

func compareShapes(c *compare.Comparison) {
	only := c.Flags.String("only", "", "comma-separated `shapes` to run; watch selects all watch-* (default all)")
	times := c.Flags.Float64("factor", 1, "multiply N and the number of repeated operations by this `number`")
	attempts := c.Flags.Int("attempts", 2, "measure a marked shape up to this `number` of times; the lowest costs count")
	list := c.Flags.Bool("list", false, "describe the shapes and exit")
	check := c.Flags.Bool("check", false, "exit with status 1 if a shape is marked")
	c.Parse("pairs")
	c.Validate(*times > 0 && *times <= 100, "--factor must be above 0 and at most 100")
	c.Validate(*attempts >= 1, "--attempts must be at least 1")
	shapes, err := flags.Select(allShapes(), *only, "shape")
	c.Check(flags.Invalid(err))
	c.Pairs = *attempts
	if *list {
		t := term.Table{Head: []string{"shape", "N", "operation"}, Keys: 1, Text: []int{2}}
		for _, s := range shapes {
			t.Rows = append(t.Rows, []string{s.Name, fmt.Sprint(factor(*times).scale(s.Load.n)), s.About})
		}
		c.Out.Table(t)
		return
	}
	var marked []string
	failed := 0
	for _, s := range shapes {
		r := c.Measure(shapeRow(s, factor(*times)))
		r.Print(c.Out)
		if r.Err != nil {
			failed++
			continue
		}
		c.Out.Linef("Growth from N to 10 N: Sluice %s, etcd %s.",
			compare.Number(growth(r, compare.Sluice)), compare.Number(growth(r, compare.Etcd)))
		if marks := s.Load.marks(r); marks != nil {
			marked = append(marked, s.Name+": "+strings.Join(marks, " ")+"\n")
		}
	}
	c.Out.Linef("\n%s%d of %s marked; %d could not be measured.",
		strings.Join(marked, ""), len(marked), term.Count(len(shapes)-failed, "shape"), failed)
	c.Require(!*check || marked == nil, "%s marked", term.Count(len(marked), "shape"))
}

// shapeRow measures a shape at both sizes, each on a new member. It repeats a marked one, because a garbage collection
// or a busy machine can raise a cost by chance.
func shapeRow(s shape, f factor) compare.Row {
	at := func(t *compare.Trial, n int, figure string) (peak int64) {
		t.Within(f.lengthen(shapeRunMax), func(t *compare.Trial) {
			t.Start(&compare.Cluster{Members: 1, Flags: []string{launch.LargeQuota, "--bcrypt-cost=4"}})
			s.Load.run(&session{client: connect(t, t.Targets[0]), factor: f, figure: figure}, n)
			peak = t.Totals().Peak
		})
		return peak
	}
	return compare.Row{
		Name: s.Name, About: s.About,
		Script: func(t *compare.Trial) {
			at(t, f.scale(s.Load.n), costAtN)
			t.AddPooled("peak resident at 10 N, MiB", mebi(at(t, 10*f.scale(s.Load.n), costAt10N)), slices.Min)
		},
		Order: func(sofar compare.Result, usual []launch.Server) []launch.Server {
			if sofar.Runs != nil && s.Load.marks(sofar) == nil {
				return nil
			}
			return usual
		},
	}
}

func growth(r compare.Result, server string) float64 {
	return r.Value(server, costAt10N) / r.Value(server, costAtN)
}

// marks returns the rules that Sluice breaks.
func (l sized) marks(r compare.Result) (marks []string) {
	costlier := func(name string) bool { return r.Value(compare.Sluice, name) > r.Value(compare.Etcd, name) }
	if costlier(costAtN) || costlier(costAt10N) {
		marks = append(marks, markCostlier)
	}
	if !l.grows && growth(r, compare.Sluice) > growthMax {
		marks = append(marks, markGrows)
	}
	return marks
}
