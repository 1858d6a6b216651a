package rows

import (
	"cmp"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/server/cli/tune"
)

const mailboxesAbout = `Measures what each mailbox size trades, under the loads where it should matter. See go doc ` +
	`./bench/compare/rows.`

// defaults is the name of the server that changes no size.
const defaults = "defaults"

// mailboxRows returns the situations in which some mailboxes could matter. The servers have only their sizes as names.
func mailboxRows() []compare.Row {
	row := func(name, about string, cluster compare.Cluster, script func(*compare.Trial), sizes ...string) compare.Row {
		cluster.Members = 3
		return compare.Row{Name: name, About: about, Cluster: &cluster, Script: script, Servers: withSizes(sizes)}
	}
	burst := keyCalls{valueBytes: 64 << 10}.closed(100, 10, 0)
	burst.calls = 1000
	plain, steady := compare.Cluster{}, smallPuts.closed(48, 8, time.Second).addWrites
	return []compare.Row{
		row("clients", "4,000 clients put on 500 connections", plain, smallPuts.closed(500, 8, time.Second).addWrites,
			extremes("propose", "replicate", "persist", "apply")...),
		row("flood", "4,000 puts in flight on one connection; latency is of one other client",
			compare.Cluster{SyncDelay: 2 * time.Millisecond}, flood, "mailbox-propose=64", "mailbox-propose=65536"),
		row("burst", "1,000 puts of 64 KiB at once", plain, burst.addWrites,
			"mailbox-propose-bytes=1MiB", "mailbox-propose-bytes=1GiB"),
		row("watchers", "every put reaches 5,000 watchers", plain, manyWatchers,
			append(extremes("watch"), "mailbox-watch-bytes=1KiB")...),
		row("expiry", "10,000 leases expire; writes are revocations, latency is of other puts",
			compare.Cluster{Flags: []string{"--revoke-rate=1000000"}}, massExpiry, extremes("expire", "system")...),
		row("disk", "384 clients put, and every sync takes 10 ms longer",
			compare.Cluster{SyncDelay: 10 * time.Millisecond}, steady, extremes("persist", "backend")...),
		row("link", "384 clients put, and a round trip between members takes 20 ms",
			compare.Cluster{RTT: 20 * time.Millisecond}, steady, extremes("peer-log", "peer-control")...),
	}
}

// extremes returns the smallest and a very large size of each mailbox.
func extremes(mailboxes ...string) (sizes []string) {
	for _, name := range mailboxes {
		sizes = append(sizes, "mailbox-"+name+"=1", "mailbox-"+name+"=65536")
	}
	return sizes
}

// withSizes returns the server with the defaults, and one for each size or other program.
func withSizes(sizes []string) []launch.Server {
	servers := []launch.Server{{Name: defaults}}
	for _, size := range sizes {
		server := launch.Server{Name: strings.TrimPrefix(size, "mailbox-"), Flags: []string{"--tune=" + size}}
		if program, ok := strings.CutPrefix(size, "program="); ok {
			server = launch.Server{Name: size, Program: program}
		}
		servers = append(servers, server)
	}
	return servers
}

func compareMailboxes(c *compare.Comparison) {
	only := c.Flags.String("only", "", "comma-separated `loads` (default all)")
	set := c.Flags.String("set", "", "`sizes` to try instead of each load's own: name=value,...; "+
		"program=PATH tries another program")
	c.Flags.IntVar(&c.Pairs, "rounds", 5, "`number` of runs per size")
	verbose := c.Flags.Bool("v", false, "print every run's advice")
	c.Check(c.Flags.Read(c.Args, c.Stdout))
	c.Validate(c.Pairs >= 1, "--rounds must be at least 1")
	c.Alone = true
	for _, row := range c.Select(mailboxRows(), *only, "load") {
		if *set != "" {
			row.Servers = withSizes(strings.Split(*set, ","))
		}
		for i, server := range row.Servers {
			row.Servers[i].Program = cmp.Or(server.Program, c.Servers()[0].Program)
		}
		load := row.Script
		row.Script = func(t *compare.Trial) {
			t.Within(time.Minute, func(t *compare.Trial) { adviseAfter(t, load, *verbose) })
		}
		r := c.Measure(row)
		for _, server := range row.Servers[1:] {
			r.Print(c.Out, server.Name, defaults)
		}
	}
}

// adviseAfter runs a load, and adds the highest peak of a member's memory and whether the advice names a mailbox.
func adviseAfter(t *compare.Trial, load func(*compare.Trial), verbose bool) {
	tuner, err := tune.NewClient(tune.Target{Endpoints: t.Cluster.URLs})
	t.Check(err)
	defer tuner.Close()
	mark, err := tuner.Mark(t)
	t.Check(err)
	load(t)
	var peak int64
	for _, d := range t.Cluster.Members {
		memory, err := process.ReadMemory(d.PID())
		t.Check(err)
		peak = max(peak, memory.Peak)
	}
	t.Add("peak memory, MiB", mebi(peak))
	advice, err := tuner.AdviseSince(t, mark)
	t.Check(err)
	t.AddCount("runs whose advice named a mailbox", oneIf(strings.HasPrefix(advice.Setting, "mailbox-")))
	if verbose {
		t.Notef("%s", advice.Text())
	}
}

func addWrites(t *compare.Trial, perSecond float64, timed *loop.Tally, failed int) {
	t.Add("writes a second", perSecond)
	t.Add("write p99, ms", compare.Milliseconds(&timed.Latency, 0.99))
	t.AddCount("failed", failed)
}

func (l traffic) addWrites(t *compare.Trial) {
	writes := l.tolerating().send(t)
	addWrites(t, writes.perSecond, &writes.Tally, writes.Failed)
}

// flood runs a large and a small client against the leader.
func flood(t *compare.Trial) {
	large, small := sendTogether(t,
		smallPuts.closed(1, 4000, time.Second).tolerating(), smallPuts.closed(1, 1, time.Second).tolerating())
	addWrites(t, large.perSecond, &small.Tally, large.Failed+small.Failed)
}

// manyWatchers measures how fast a fixed number of puts is written, and how fast it reaches the watchers of the leader.
func manyWatchers(t *compare.Trial) {
	load := keyCalls{valueBytes: 64}.closed(8, 4, 0)
	load.calls, t.Targets = 800, t.Targets[:1]
	writes, delays := load.sendWatched(t, 5000)
	addWrites(t, writes.perSecond, &writes.Tally, 0)
	t.Add("delivered a second", float64(load.calls)/time.Since(writes.began).Seconds())
	t.Add("event p99, ms", compare.Milliseconds(delays, 0.99))
}

// massExpiry grants leases as fast as it can and lets them expire, while one client puts. The leases expire as fast as
// they were granted, unless the revocations fall behind.
func massExpiry(t *compare.Trial) {
	const leases, ttl = 10_000, 2
	c, due := connect(t, t.Targets[leader]), time.Now().Add(ttl*time.Second)
	grantAll(t, 1000, leases, ttl)
	c.put("last", "", clientv3.WithLease(c.grant(0, ttl))) // the last lease to expire has the only leased key
	t.Sleep(time.Until(due))
	put := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version("last"), ">", 0)},
		[]clientv3.Op{clientv3.OpPut("other", "")}, nil)
	var puts loop.Tally
	for leased := true; leased; {
		began := time.Now()
		leased = c.do(put).Txn().Succeeded
		puts.Add(loop.Outcome{Call: loop.Call{Due: began}, Ended: time.Now()})
	}
	addWrites(t, leases/time.Since(due).Seconds(), &puts, 0)
}
