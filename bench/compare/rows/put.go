package rows

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
)

func (s settings) put() calls {
	return s.keyCalls("put 256 B", "put", keyCalls{keys: s.keys(), valueBytes: 256})
}

func (s settings) get() calls {
	return s.keyCalls("linearizable get", "get", keyCalls{keys: s.keys(), getShare: 1})
}

// W1: one client, one call at a time.
func putLatency(s settings) []cell {
	return on(member(nil), s.put().stock(1, 1, P50, CPU).headline(), s.put().lean(1, 1, P50, CPU))
}

// W2: many clients.
func puts(s settings) []cell {
	put := s.put()
	return on(member(nil),
		put.stock(8, 64, CPU, Rate, Allocs, Disk).headline(),
		put.lean(8, 64, CPU, Rate, Allocs, Disk),
		s.keyCalls("put 1 KB", "put", keyCalls{keys: s.keys(), valueBytes: 1024}).lean(8, 64, CPU, Rate),
		put.stock(100, 1000, CPU, Rate).long(),
		put.lean(100, 1000, CPU, Rate),
		put.amongWatches())
}

// W3: puts at a fixed rate.
func putRates(s settings) []cell {
	at := s.put().relative()
	return on(member(nil), at(40, "", P99, P999), at(70, "", P99, P999))
}

// W5: reads of one key.
func gets(s settings) []cell {
	get, at := s.get(), s.get().relative()
	serializable := s.keyCalls("serializable get", "get", keyCalls{keys: s.keys(), getShare: 1, serializable: true})
	return on(member(filled(s.keys(), 256)),
		get.stock(1, 1, P50),
		get.lean(1, 1, P50),
		get.stock(8, 64, CPU, Allocs).headline(),
		get.lean(8, 64, CPU, Allocs),
		serializable.stock(8, 64, CPU, Allocs).long(),
		serializable.lean(8, 64, CPU, Allocs),
		get.lean(100, 1000, CPU),
		get.amongWatches(),
		at(40, ""),
		at(70, ""))
}

// W6: reads and writes together, and with a long read beside them.
func mixes(s settings) []cell {
	most := s.keyCalls("9 gets to a put, 256 B", "call", keyCalls{keys: s.keys(), valueBytes: 256, getShare: 0.9})
	half := s.keyCalls("1 get to a put, 256 B", "call", keyCalls{keys: s.keys(), valueBytes: 256, getShare: 0.5})
	listing := traffic{leanCalls: repeated(methodRange, firstKeys(s.keys())), conns: 1, inFlight: 1}
	return on(member(filled(s.keys(), 256)),
		most.lean(8, 64),
		half.lean(8, 64),
		most.named("9 gets to a put").relative()(25, ", LIST of all keys looping", P99).after(listing.beside))
}

// W14: three members, what they cost together.
func clusters(s settings) []cell {
	put, get := s.put(), s.get()
	return on(s.three(filled(s.keys(), 256)),
		put.stock(1, 1, P50).at(leader),
		put.lean(1, 1, P50).at(leader),
		put.stock(8, 64, CPU).at(leader).headline(),
		put.lean(8, 64, CPU).at(leader),
		get.lean(1, 1).at(leader),
		get.lean(1, 1).at(follower),
		get.lean(8, 64).at(leader),
		get.lean(8, 64).at(follower),
		get.named("linearizable get, spread").stock(9, 64, CPU).headline())
}

// W15: the same with TLS.
func secured(s settings) []cell {
	put, get, some := s.put(), s.get(), s.size(10_000)
	with := func(name string, mutual bool, fill func(*compare.Trial), cells ...cell) []cell {
		for i := range cells {
			cells[i].Name = name + ": " + cells[i].Name
		}
		return on(member(fill, withTLS(mutual)), cells...)
	}
	small := func(name string, mutual bool) []cell {
		return with(name, mutual, filled(s.keys(), 256),
			put.lean(8, 64, CPU), get.lean(8, 64, CPU), put.stock(8, 64, CPU).long(), get.stock(8, 64, CPU).long())
	}
	large := with("TLS", false, filled(some, 1024),
		s.list(some, "1 KB", unary).lean(1, 1), s.list(some, "1 KB", stream).lean(1, 1),
		fan{watchers: 1000, perStream: 10, size: 1024, rate: 20}.cell(s), watchUnderReads(s))
	return slices.Concat(small("TLS", false), large, small("mTLS", true))
}

// kubernetesMix is W17: the kubernetes workload of sluice bench, on three members with mutual TLS on both ports.
func kubernetesMix(s settings) []cell {
	cluster := s.three(nil)
	cluster.Prepare = func(_ launch.Server, c *launch.Cluster) error {
		return process.RequireCertificates(c.Cluster, filepath.Join(c.Dir, "certificates"))
	}
	spec := builtin.Spec{Clients: 64, Ops: cmp.Or(s.ops, s.size(20_000)), Size: 1300, Keys: s.size(10_000)}
	return on(cluster, newCell("Kubernetes mix, 9x64, stock client, spread", "request", func(t *compare.Trial) {
		workloads, err := builtin.ParseWorkloads("kubernetes")
		t.Check(err)
		seed := uint64(time.Now().UnixNano())
		session := builtin.Session{Prefix: fmt.Sprintf("/%x/", seed), Timeout: time.Minute}
		for _, c := range connectAll(t, 9) {
			session.Conns = append(session.Conns, c.Client)
		}
		session.Cluster = session.Conns[0]
		job, err := session.Prepare(t, workloads[0], spec)
		t.Check(err)
		defer job.Close()
		t.Add(Rate, measure(t, func() int {
			result, err := job.Run(seed)
			t.Check(err)
			addLatency(t, result.Latency)
			return result.Ops
		}))
	}, CPU).headline())
}

// connections is W18: the same puts in flight on few and on many connections. A limit that is shared between clients
// shows here, above all over long links.
func connections(s settings) (cells []cell) {
	const inFlight = 64
	largePut := s.keyCalls("put 256 KiB", "put", keyCalls{keys: inFlight, valueBytes: 256 << 10})
	for _, conns := range []int{1, 2, 64} {
		// The lean client cannot send a request that exceeds the window of its stream.
		large := largePut.stock(conns, inFlight, Rate).then(func(t *compare.Trial) { // the history would fill the quota
			c := connect(t, t.Targets[0])
			c.compact(c.put(key(0), ""))
		})
		cells = append(cells, s.put().lean(conns, 8*inFlight, Rate).at(follower).long(), large.at(follower).long())
	}
	return on(s.three(nil), cells...)
}

// FSYNC: puts on a disk that is slow to make things durable. The same delay lies below both members.
func slowDisks(s settings) (cells []cell) {
	for _, delay := range []time.Duration{time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond} {
		put := s.put().named(fmt.Sprintf("put 256 B, syncs %v longer", delay))
		for _, c := range on(slowMember(delay),
			put.lean(8, 64, Rate), put.lean(100, 1000, Rate).long(), put.stock(8, 64, Rate).long()) {
			cells = append(cells, c.then(func(t *compare.Trial) {
				// No put is answered before a sync that began after it has ended.
				median := compare.Result{Runs: []compare.Run{*t.Run}}.Value(t.Server.Name, P50)
				t.Require(median >= micros(delay), "half of the puts took %.0f us or less: syncs are not delayed", median)
			}))
		}
	}
	return cells
}
