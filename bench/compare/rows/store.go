package rows

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/command/flags"
	"sluice/bench/compare"
	"sluice/bench/compare/store/life"
	"sluice/bench/launch"
	"sluice/bench/launch/machine"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/stages/wire"
)

const storeAbout = `Restarts and compacts one large member on Sluice and on etcd 3.7.4, and prints the ratios. The ` +
	`keys are written directly into the database. The defaults give about 8 GB. Needs Linux. ` +
	`The reads are those of the whole block device, and 0 on a file system without one.

With --life, it runs more steps, and the reads are those of the member. See go doc ./bench/compare/store/life.`

const (
	// restMax is how long a restarted member is observed at rest. Sluice refills its value cache meanwhile.
	restMax = 20 * time.Second
	// baselineMax is how long the puts are measured without a compaction.
	baselineMax = 5 * time.Second
)

// storeTrial takes one server at a time through all steps.
type storeTrial struct {
	store
	orderly bool // after the fill, the server starts and stops once more
	history int  // keys that are overwritten before the compaction
	cgroup  machine.Cgroup

	fillTime time.Duration // of the latest run
}

func compareStore(c *compare.Comparison) {
	var s storeTrial
	c.Flags.IntVar(&s.keys, "keys", 5_000_000, "`number` of keys")
	c.Flags.IntVar(&s.valueBytes, "value-bytes", 1100, "mean size of a value in `bytes`")
	c.Flags.IntVar(&s.history, "revisions", 100_000, "`number` of old revisions to compact")
	c.Flags.BoolVar(&s.orderly, "orderly", false, "restart after an orderly stop, not as after a crash")
	cgroup := c.Flags.String("cgroup", "", "restart with a cold page cache in the cgroup with this `directory`")
	var o lifeOptions
	o.add(c.Flags)
	c.Parse()
	o.checkFlags(c)
	if o.enabled {
		o.Keys, o.Cgroup, o.Dir = lifeKeys, *cgroup, c.Dir
		if c.Flags.Given("keys") {
			o.Keys = s.keys
		}
		o.compare(c)
		return
	}
	c.Validate(s.keys >= 1 && s.keys <= 1e9, "--keys must be between 1 and 1000000000")
	c.Validate(s.valueBytes >= 0 && s.valueBytes <= 32<<10, "--value-bytes must be between 0 and 32768")
	c.Validate(s.history >= 1 && s.history <= s.keys, "--revisions must be between 1 and --keys")
	s.cgroup = machine.Cgroup(*cgroup)
	if err := s.cgroup.CheckAccess(); err != nil {
		c.Check(flags.Invalid(fmt.Errorf("--cgroup: %w", err)))
	}
	c.Check(life.CheckDisk(cmp.Or(c.Dir, os.TempDir()), 3*s.databaseBytes()/2+512<<20))
	quota := fmt.Sprint("--quota-backend-bytes=", max(3*s.databaseBytes(), 2<<30))
	c.Compare(compare.Row{
		Name:    fmt.Sprintf("%d keys with values of about %d bytes", s.keys, s.valueBytes),
		Cluster: &compare.Cluster{Members: 1, Flags: []string{quota}},
		Script: func(t *compare.Trial) {
			// This allows 2 ms for each key or lease, and a disk of 5 MB a second.
			limit := time.Minute + time.Duration(s.keys+s.leases())*2*time.Millisecond +
				time.Duration(s.databaseBytes()/5e6)*time.Second
			t.Within(limit, s.fill)
			t.Within(limit, s.restart)
			// Sluice paces a compaction by its deadline, so changing this limit changes the results.
			t.Within(time.Minute+20*s.fillTime, s.compact)
		},
	})
}

// fill grants the leases, stops the member and writes the keys into its database.
func (s *storeTrial) fill(t *compare.Trial) {
	d, began := t.Targets[0], time.Now()
	grantAll(t, 256, s.leases(), 24*60*60)
	t.Check(life.PadLog(t, d))
	t.Check(d.Stop())
	size := s.writeRecords(t, d.Database())
	s.fillTime = time.Since(began)
	t.Notef("database %.2f GB, written directly in %.0f s", float64(size)/1e9, s.fillTime.Seconds())
	if s.orderly {
		t.Check(d.Spawn())
		t.Check(launch.AwaitRevision(t, d, 1))
		t.Check(d.Stop())
	}
}

// step observes the member during work, and adds its figures.
func step(t *compare.Trial, name, note string, work func(*compare.Script)) (seconds float64) {
	used := observe(t, work)
	t.Notef("%.2f s %s", used.Wall.Seconds(), note)
	t.Add(name+", s", used.Wall.Seconds())
	t.Add(name+", CPU s", used.CPU.Seconds())
	t.Add(name+", resident MiB", mebi(used.Resident))
	t.Add(name+", anonymous MiB", mebi(used.Anonymous))
	return used.Wall.Seconds()
}

func (s *storeTrial) restart(t *compare.Trial) {
	d := t.Targets[0]
	if s.cgroup != "" {
		d.Under = s.cgroup.Enter()
		t.Check(process.Evict(d.Dir)) // pages that another cgroup has cached would not count against the limit
	}
	before := process.DeviceIO(d.Dir)
	t.Check(d.Spawn())
	step(t, "restart", "until the first linearizable read", func(w *compare.Script) {
		w.Check(launch.AwaitRevision(w, d, 1))
	})
	after := process.DeviceIO(d.Dir)
	t.Add("restart, reads", float64(after.ReadIOs-before.ReadIOs))
	t.Add("restart, MB read", float64(after.ReadSectors-before.ReadSectors)*process.SectorBytes/1e6)
	step(t, "idle", "at rest after the restart", func(w *compare.Script) { w.Sleep(min(s.fillTime, restMax)) })
	s.verify(connect(t, d))
}

// verify checks that the member has every key.
func (s *storeTrial) verify(c client) {
	expect(c.t, "the number of keys", c.count(prefix, clientv3.WithSerializable()), s.keys)
}

// compact overwrites keys that are evenly spread over the order of filling. It compares one client's puts before and
// during the compaction of that history. The CPU time includes those puts.
func (s *storeTrial) compact(t *compare.Trial) {
	at := s.puts()
	putAll(t, 32, s.history, s.putsPerTxn(), func(i int) *wire.PutRequest { return at(i * s.keys / s.history) })
	c, value := connect(t, t.Targets[0]), string(make([]byte, s.valueBytes))
	revision := c.put("pause", "")
	underPuts := func(name, note string, work func(*compare.Script)) {
		var seconds float64
		puts := during(t, loop.Plan{}, func(context.Context, loop.Call) error {
			c.put("pause", value)
			return nil
		}, func() { seconds = step(t, name, note, work) })
		t.Add(name+", puts a second", float64(puts.Succeeded)/seconds)
		t.Add(name+", put p50 ms", compare.Milliseconds(&puts.Latency, 0.5))
		t.Add(name+", put p99 ms", compare.Milliseconds(&puts.Latency, 0.99))
		t.Add(name+", longest put ms", compare.Milliseconds(&puts.Latency, 1))
	}
	underPuts("baseline", "of puts with no compaction", func(w *compare.Script) { w.Sleep(min(s.fillTime, baselineMax)) })
	underPuts("compaction", fmt.Sprint("to compact ", s.history, " old revisions"), func(w *compare.Script) {
		_, err := c.Compact(w, revision, clientv3.WithCompactPhysical())
		w.Check(err)
	})
	s.verify(c)
}
