package rows

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const lifecycleAbout = `Starts empty members at once, and fills them. Under 500 puts of 1 KB a second, it stops a ` +
	`follower for --absence, and times it from its start until it serves a linearizable read. It then replaces a ` +
	`follower while a client writes through all endpoints. The manual replacement is member remove, add and promote ` +
	`without pauses. Sluice replaces the member again with --initial-cluster-state=auto, which etcd cannot.`

const (
	// beforeReplacement keeps the strict check from delaying the manual replacement.
	beforeReplacement = 6 * time.Second
	// writeTimeout is etcdctl's default.
	writeTimeout, writePause = 5 * time.Second, 5 * time.Millisecond
	catchUpMax               = 10 * time.Minute
)

func compareLifecycle(c *compare.Comparison) {
	members := c.Flags.Int("members", 3, "`number` of members")
	keys := c.Flags.Int("keys", 250_000, "`number` of keys")
	size := c.Flags.Int("value-bytes", 4000, "`size` of their values")
	absence := c.Flags.Duration("absence", time.Minute, "`time` for which a follower is down")
	c.Parse()
	// A transaction of the fill must fit into a request.
	c.Validate(*members >= 3 && *members <= 7 && *keys >= 1 && *size >= 1 && *size <= 100_000,
		"--members must be 3 to 7, --keys at least 1, and --value-bytes 1 to 100000")
	name := fmt.Sprintf("%d members with %d keys and %d MB of values", *members, *keys, *keys**size/1e6)
	c.Compare(compare.Row{Name: name, Script: func(t *compare.Trial) {
		cluster, auto := largeCluster(*members), t.Server.Name != compare.Etcd
		if auto {
			cluster.Flags = append(cluster.Flags, launch.AutoState)
		}
		began := time.Now()
		t.Start(cluster)
		t.Add("founding, s", time.Since(began).Seconds())
		lead, d := connect(t, t.Targets[leader]), t.Targets[follower]
		t.Check(launch.Fill(t, lead, *keys, 16, 10, func(i int) clientv3.Op {
			return randomPut(fmt.Sprintf("key/%08d", i), *size)
		}))
		measureReturn(lead, d, *absence)
		manual := measureReplacement(t, "manual", d, func(s *compare.Script) { replaceByHand(s, t.Cluster, lead.Client, d) })
		if auto {
			automatic := measureReplacement(t, "automatic", d, func(s *compare.Script) { s.Check(d.Start(s)) })
			t.Add("automatic / manual", automatic/manual)
		}
	}})
}

func randomPut(key string, valueBytes int) clientv3.Op {
	value := make([]byte, valueBytes)
	_, _ = rand.Read(value) // never fails
	return clientv3.OpPut(key, string(value))
}

// tryWrite makes a write that may fail.
func tryWrite(ctx context.Context, kv clientv3.KV, op clientv3.Op) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := kv.Do(ctx, op)
	return err
}

// measureReturn restarts a follower after an absence, while the leader takes puts.
func measureReturn(lead client, d *process.Daemon, absence time.Duration) {
	t := lead.t
	t.Check(launch.AwaitRevision(t, d, 1))
	t.Check(d.Stop())
	puts := during(t, loop.Plan{Rate: 500, Tolerant: true}, func(ctx context.Context, call loop.Call) error {
		return tryWrite(ctx, lead, randomPut(fmt.Sprint("missed/", call.N), 1000))
	}, func() {
		t.Sleep(absence)
		t.Within(catchUpMax, func(t *compare.Trial) {
			began := time.Now()
			t.Check(d.Spawn())
			t.Check(launch.AwaitRevision(t, d, 1))
			t.Add("return, s", time.Since(began).Seconds())
		})
		samples, err := d.Scrape(t)
		t.Check(err)
		t.Add("return, MB from peers", process.SumSamples(samples, "etcd_network_peer_received_bytes_total")/1e6)
	})
	t.Add("return, failed writes", float64(puts.Failed))
}

// measureReplacement deletes a follower's data, and times replace until that member is a healthy voter.
func measureReplacement(t *compare.Trial, name string, d *process.Daemon, replace func(*compare.Script)) float64 {
	d.Kill()
	t.Check(os.RemoveAll(d.Dir))
	usual, _ := writeDuring(t, func(s *compare.Script) { s.Sleep(beforeReplacement) })
	used, failed := writeDuring(t, func(s *compare.Script) {
		replace(s)
		s.Check(launch.AwaitVoter(s, d))
	})
	seconds := used.Wall.Seconds()
	t.Add(name+" replacement, s", seconds)
	t.Add(name+" replacement, failed writes", float64(failed))
	// Otherwise a slower replacement would be charged for more of the client's writes.
	t.Add(name+" replacement, leader's extra CPU s", used.CPU.Seconds()-usual.CPU.Seconds()*seconds/usual.Wall.Seconds())
	return seconds
}

// writeDuring observes the leader during work, while a client writes through all endpoints.
func writeDuring(t *compare.Trial, work func(*compare.Script)) (used launch.Usage, failed int) {
	all, err := t.Cluster.Connect()
	t.Check(err)
	defer func() { _ = all.Close() }() // all its calls have returned
	writes := during(t, loop.Plan{Tolerant: true}, func(ctx context.Context, _ loop.Call) error {
		sleep.For(ctx, writePause)
		return tryWrite(ctx, all, clientv3.OpPut("probe", "v"))
	}, func() { used = observe(t, work) })
	return used, writes.Failed
}

// observe returns what the first leader uses during work. If that member exits, the work is canceled.
func observe(t *compare.Trial, work func(*compare.Script)) launch.Usage {
	used, err := launch.Measure(t, t.Cluster.FirstLeader, func(ctx context.Context) error {
		return compare.Play(ctx, work)
	})
	t.Check(err)
	return used
}

func replaceByHand(s *compare.Script, c *launch.Cluster, lead *clientv3.Client, d *process.Daemon) {
	old, err := c.ID(s, d)
	s.Check(err)
	_, err = lead.MemberRemove(s, old)
	s.Check(err)
	_, err = lead.MemberAddAsLearner(s, []string{d.Peer})
	s.Check(err)
	usual := d.Extra
	d.Extra = slices.Concat(usual, []string{"--initial-cluster-state=existing"})
	s.Check(d.Spawn())
	d.Extra = usual
	ctx, cancel := context.WithTimeout(s, catchUpMax)
	defer cancel()
	s.Check(c.Promote(ctx, d))
}
