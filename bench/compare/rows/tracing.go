package rows

import (
	"context"
	"slices"
	"time"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/launch/collector"
)

const tracingAbout = `Compares Sluice with every request traced to Sluice and etcd 3.7.4 without tracing. Each has ` +
	`three members, and gets requests of 1 KB through all of them. CPU time is that of the members, until a second ` +
	`after the load. The share of whole traces is the lowest of the runs. A failed call ends the comparison.`

// traced is the name of a Sluice that traces every request.
const traced = "traced"

// withTraced starts a collector, and returns it with the traced server and the usual ones.
func withTraced(c *compare.Comparison) (*collector.Collector, []launch.Server) {
	servers := c.Servers()
	sink, err := collector.Counting()
	c.Check(err)
	context.AfterFunc(c, sink.Stop)
	first := launch.Server{Name: traced, Program: c.Sluice.Program, Flags: sink.TraceAll(c.Sluice.Flags)}
	return sink, slices.Insert(servers, 0, first)
}

// largeCluster describes members whose quota stays out of the measurement.
func largeCluster(members int) *compare.Cluster {
	return &compare.Cluster{Members: members, Flags: []string{launch.LargeQuota}}
}

func compareTracing(c *compare.Comparison) {
	const members = 3
	only := c.Flags.String("only", "200,1500,puts,reads,slow", "the `loads` to run")
	duration := c.Flags.Duration("duration", 4*time.Second, "length of a run")
	c.Parse()
	c.Validate(*duration >= time.Second, "--duration must be at least 1s")
	var sink *collector.Collector
	// send returns the calls, and the members' CPU time until their traces have arrived.
	send := func(t *compare.Trial, l traffic, exportDelay time.Duration) (*sent, time.Duration) {
		sink.Reset(exportDelay)
		before, calls := t.Totals(), l.send(t)
		t.Sleep(time.Second)
		t.Check(sink.Drain(t))
		return calls, t.Totals().CPU - before.CPU
	}
	load := func(name, about string, rate, getShare float64, exportDelay time.Duration) compare.Row {
		l := keyCalls{valueBytes: 1000, getShare: getShare}.closed(members, 22, *duration)
		l.rate = rate
		return compare.Row{Name: name, Script: func(t *compare.Trial) {
			calls, cpu := send(t, l, exportDelay)
			n := float64(calls.Succeeded)
			t.Add(about+": CPU per request, µs", micros(cpu)/n)
			t.Add(about+": per second", calls.perSecond)
			if whole, spans, bytes := sink.Totals(members); t.Server.Name == traced {
				t.AddCount(about+": requests without a whole trace", calls.Succeeded-int(whole))
				t.AddPooled(about+": share of whole traces", whole/n, slices.Min)
				t.Add(about+": spans per request", spans/n)
				t.Add(about+": bytes per request", bytes/n)
			}
		}}
	}
	loads := c.Select([]compare.Row{
		load("200", "200 puts a second", 200, 0, 0),
		load("1500", "1,500 puts a second", 1500, 0, 0),
		load("puts", "puts at saturation", 0, 0, 0),
		load("reads", "linearizable reads at saturation", 0, 1, 0),
		load("slow", "200 puts a second, exports of 800 ms", 200, 0, 800*time.Millisecond),
	}, *only, "load")
	sink, servers := withTraced(c)
	c.Compare(compare.Row{
		Name: "Every request traced", Cluster: largeCluster(members), Servers: servers,
		Script: func(t *compare.Trial) {
			send(t, keyCalls{valueBytes: 1000}.closed(members, 22, time.Second), 0) // creates the keys
			for _, l := range loads {
				l.Script(t)
			}
		},
	})
}
