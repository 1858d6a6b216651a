package rows

import (
	"fmt"
	"strconv"
	"time"

	"sluice/bench/compare"
	"sluice/bench/load/lean"
)

// settings are what all workloads share.
type settings struct {
	duration time.Duration // of one run of a loop
	ops      int           // calls of one run at most; 0 is as many as fit
	divide   int           // key spaces and crowds are this much smaller than planned; 1 is the plan
	// opsPerClient ends a run of the stock client after so many calls for each concurrent one; 0 is no limit.
	opsPerClient int
	rtt          time.Duration // between the members of every cluster
}

// size is the planned number n, made smaller as the settings say.
func (s settings) size(n int) int { return max(1, n/s.divide) }

// keys is the size of the usual key space.
func (s settings) keys() int { return s.size(100_000) }

// limit gives a traffic the length of a run.
func (s settings) limit(l traffic) traffic {
	l.duration, l.calls = s.duration, s.ops
	if most := s.opsPerClient * l.inFlight; l.leanCalls == nil && most > 0 && (s.ops == 0 || s.ops > most) {
		l.calls = most
	}
	return l
}

// cell is a row of a workload.
type cell struct {
	compare.Row
	workload   string   // its name, once the cell is selected
	main       []string // the figures that the cell is about; the report draws these
	isLong     bool     // left out of the quick form
	isHeadline bool
	isSlow     bool // a run takes long, so it has fewer pairs and no warm-up
}

// newCell returns a cell whose costs are per op.
func newCell(name, op string, script func(*compare.Trial), main ...string) cell {
	return cell{Row: compare.Row{Name: name, About: "per " + op, Script: script}, main: main}
}

func (c cell) long() cell     { c.isLong = true; return c }
func (c cell) headline() cell { c.isHeadline = true; return c }
func (c cell) slow() cell     { c.isSlow = true; return c }

// after makes each run of the cell begin with setup.
func (c cell) after(setup func(*compare.Trial)) cell {
	c.Script = inTurn(setup, c.Script)
	return c
}

// then makes each run of the cell end with finish.
func (c cell) then(finish func(*compare.Trial)) cell {
	c.Script = inTurn(c.Script, finish)
	return c
}

func inTurn(first, second func(*compare.Trial)) func(*compare.Trial) {
	return func(t *compare.Trial) {
		first(t)
		second(t)
	}
}

// on gives the cells a cluster.
func on(cluster *compare.Cluster, cells ...cell) []cell {
	for i := range cells {
		cells[i].Cluster = cluster
	}
	return cells
}

// calls is a kind of call, from which cells are made for either client and any number of connections.
type calls struct {
	settings
	name, op  string
	leanCalls func(conn int) lean.Load
	stockCall func(client)
}

func (s settings) keyCalls(name, op string, k keyCalls) calls {
	return calls{s, name, op, k.lean, k.stock()}
}

func (c calls) named(name string) calls { c.name = name; return c }

func (c calls) cell(l traffic, client string, main []string) cell {
	name := fmt.Sprintf("%s, %dx%d, %s client", c.name, l.conns, l.inFlight, client)
	return newCell(name, c.op, c.limit(l).measure, main...)
}

func (c calls) lean(conns, inFlight int, main ...string) cell {
	return c.cell(traffic{leanCalls: c.leanCalls, conns: conns, inFlight: inFlight}, "lean", main)
}

func (c calls) stock(conns, inFlight int, main ...string) cell {
	return c.cell(traffic{stockCall: c.stockCall, conns: conns, inFlight: inFlight}, "stock", main)
}

// amongWatches is 64 calls on 8 lean connections, beside watch streams that get no event.
func (c calls) amongWatches() cell {
	idle := watch{conns: 20, streams: c.size(2000), perStream: 1}
	c.name += fmt.Sprintf(", %d idle watches", idle.streams)
	return c.lean(8, 64, CPU, Allocs).after(func(t *compare.Trial) { idle.join(t) })
}

// relative returns a function that makes open loops at a percentage of etcd's rate. That is measured once, with 64
// calls on 8 connections.
func (c calls) relative() func(percent float64, suffix string, main ...string) cell {
	closed, reference := c.limit(traffic{leanCalls: c.leanCalls, conns: 8, inFlight: 64}), 0.0
	return func(percent float64, suffix string, main ...string) cell {
		name := fmt.Sprintf("%s at %g %% of etcd's rate%s, lean client", c.name, percent, suffix)
		open := newCell(name, "call", func(t *compare.Trial) {
			l := closed
			l.inFlight, l.rate = openInFlight, reference*percent/100
			l.measure(t)
		}, main...)
		open.Calibrate = func(t *compare.Trial) {
			if reference == 0 {
				reference = closed.send(t).perSecond
			}
		}
		return open
	}
}

// thousands writes n as people say it: 10k.
func thousands(n int) string {
	if n >= 1000 && n%1000 == 0 {
		return strconv.Itoa(n/1000) + "k"
	}
	return strconv.Itoa(n)
}
