package rows

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/compare/controlplane"
	"sluice/bench/process"
	"sluice/bench/stats"
)

const distanceAbout = `Starts three members behind proxies that delay their links. The clients are next to the ` +
	`member that they call. Each scenario has a cluster of its own:

  regions     60 ms apart: the median of each kind of call, one at a time, from etcd's Go client. Then 1,000 puts ` +
	`and 1,000 gets a second through the followers.
  zones       2 ms apart, and each sync takes 1 ms longer. Use --dir /dev/shm for syncs of 1 ms.
  kubernetes  20 ms apart: kube-apiserver on a follower creates config maps, and reads them from the store.
  loopback    no delay: the CPU time of all members for a put, at 200 a second and at saturation.

Use --control with the previous release to see what has changed.`

const distantKey = "distance"

var (
	distantValue = strings.Repeat("v", 256)
	distantGet   = clientv3.OpGet(distantKey)
	distantPut   = clientv3.OpPut(distantKey, distantValue)
)

func distanceRows() []compare.Row {
	return []compare.Row{
		apart("regions", 60*time.Millisecond, 0, measureRegions),
		apart("zones", 2*time.Millisecond, time.Millisecond, measureZones),
		apart("kubernetes", 20*time.Millisecond, 0, measureKubernetes),
		apart("loopback", 0, 0, measureLoopback),
	}
}

func compareDistance(c *compare.Comparison) {
	only := c.Flags.String("only", "", "comma-separated `scenarios` to run (default all)")
	c.Parse()
	c.Compare(c.Select(distanceRows(), *only, "scenario")...)
}

// apart returns a row on three members at a distance. It fails if the leader changes.
func apart(name string, rtt, syncDelay time.Duration, script func(*compare.Trial)) compare.Row {
	cluster := largeCluster(3)
	cluster.RTT, cluster.SyncDelay = rtt, syncDelay
	return compare.Row{Name: name, About: fmt.Sprint(rtt, " apart"), Cluster: cluster, Script: func(t *compare.Trial) {
		t.Sleep(time.Second) // until all streams are up
		script(t)
		t.Require(t.FindLeader() == t.Cluster.FirstLeader, "the leader has changed")
	}}
}

// timer adds the median time of single calls. The random pause before each one lets the previous call's messages
// arrive, and keeps the calls out of step with the heartbeats.
type timer struct {
	t     *compare.Trial
	calls int
	pause time.Duration
}

// time measures do. prepare, unless nil, precedes each call and is not timed.
func (m timer) time(name string, prepare, do func()) {
	var times []float64
	for range m.calls {
		if prepare != nil {
			prepare()
		}
		m.t.Sleep(m.pause + rand.N(m.pause))
		began := time.Now()
		do()
		times = append(times, micros(time.Since(began))/1000)
	}
	m.t.Add(name+", ms", stats.Median(times))
}

// getAndPut times both calls through a client.
func (m timer) getAndPut(through string, c client) {
	m.time("get through "+through, nil, c.doing(distantGet))
	m.time("put through "+through, nil, c.doing(distantPut))
}

func (c client) doing(op clientv3.Op) func() { return func() { c.do(op) } }

func measureZones(t *compare.Trial) {
	m, clients := timer{t, 301, 2 * time.Millisecond}, connectAll(t, 2)
	m.getAndPut("a follower", clients[follower])
	m.getAndPut("the leader", clients[leader])
}

func measureRegions(t *compare.Trial) {
	m, near, far := timer{t, 11, 40 * time.Millisecond}, connect(t, t.Targets[leader]), connect(t, t.Targets[follower])
	lease, renew := near.grant(0, 600), far.renewer()
	always := []clientv3.Cmp{clientv3.Compare(clientv3.Version(distantKey), "!=", -1)}
	m.getAndPut("a follower", far)
	m.time("delete through a follower", near.doing(distantPut), far.doing(clientv3.OpDelete(distantKey)))
	m.time("Txn through a follower", nil, far.doing(clientv3.OpTxn(always, []clientv3.Op{distantPut}, nil)))
	m.time("renewal through a follower", nil, func() { renew(lease) })
	m.getAndPut("the leader", near)

	next, waitForPut := far.watch("watched"), func() {}
	m.time("a follower's event", func() { waitForPut() }, func() { // from the start of a put through the leader
		waitForPut = t.Go(near.doing(clientv3.OpPut("watched", distantValue)))
		next()
	})
	waitForPut()

	members := t.Targets
	measureLoad(t, "followers", members[follower:])
	measureLoad(t, "the leader", members[:follower])
}

// measureLoad sends puts and gets at the same time.
func measureLoad(t *compare.Trial, through string, members []*process.Daemon) {
	t.Targets = members
	add := func(kind string, calls *sent) {
		name := "1,000 " + kind + " a second through " + through + ": "
		t.Add(name+medianMillis, compare.Milliseconds(&calls.Latency, 0.5))
		t.Add(name+tailMillis, compare.Milliseconds(&calls.Latency, 0.99))
	}
	puts, gets := sendTogether(t, smallPuts.atRate(1000, 5*time.Second), keyCalls{getShare: 1}.atRate(1000, 5*time.Second))
	add("puts", puts)
	add("gets", gets)
}

func measureLoopback(t *compare.Trial) {
	add := func(name string, l traffic) {
		before, calls := t.Totals(), l.send(t)
		t.Add("CPU time of a put at "+name+", µs", micros(t.Totals().CPU-before.CPU)/float64(calls.Succeeded))
	}
	add("200 a second", smallPuts.atRate(200, 4*time.Second))
	add("saturation", smallPuts.closed(openConns, 16, 4*time.Second))
}

func measureKubernetes(t *compare.Trial) {
	const configMaps = "/api/v1/namespaces/kube-system/configmaps"
	m, send, created := timer{t, 51, 15 * time.Millisecond}, controlplane.StartAPIServer(t, t.Targets[follower]), 0
	m.time("creating an object", nil, func() {
		created++
		object := fmt.Sprintf(`{"metadata":{"name":"c%d"},"data":{"k":%q}}`, created, distantValue)
		t.Check(send(t, "POST", configMaps, object))
	})
	m.time("reading one from the store", nil, func() {
		t.Check(send(t, "GET", configMaps+"/c1", "")) // without a resourceVersion, it bypasses the cache
	})
}
