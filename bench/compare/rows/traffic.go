package rows

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/stages/wire"
)

// openInFlight is how many calls of an open loop may be under way: more than a member that stalls for a
// second collects.
const openInFlight = 20000

// traffic is a load of unary calls, by one of the two clients.
type traffic struct {
	// leanCalls returns the Next and Answer of one connection. If it is nil, the stock client makes stockCall.
	leanCalls func(conn int) lean.Load
	stockCall func(client)

	conns    int
	inFlight int           // over all connections
	rate     float64       // calls per second in an open loop; 0 is a closed loop
	duration time.Duration // 0 is no limit
	calls    int           // over all connections; 0 is no limit
	tolerant bool          // failed calls are only counted
}

// sent is what the clients of a traffic saw.
type sent struct {
	loop.Tally
	began     time.Time
	perSecond float64 // successful calls
}

// plan returns the share of the n-th of some connections.
func (l traffic) plan(start time.Time, conns, n int) loop.Plan {
	p := loop.Plan{InFlight: share(l.inFlight, conns, n), Tolerant: l.tolerant}
	if l.duration > 0 {
		p.Until = start.Add(l.duration)
	}
	if l.calls > 0 {
		p.Calls = share(l.calls, conns, n)
	}
	if l.rate > 0 {
		p.Rate, p.Start = l.rate/float64(conns), start.Add(time.Duration(float64(n)/l.rate*1e9))
	}
	return p
}

// share is the n-th of so many nearly equal parts of a whole, at least 1.
func share(whole, parts, n int) int {
	size := whole / parts
	if n < whole%parts {
		size++
	}
	return max(size, 1)
}

// open connects to the trial's targets, and returns a function that sends the load.
func (l traffic) open(t *compare.Trial) (send func() *sent) {
	var run func(*sent)
	if l.leanCalls == nil {
		clients := connectAll(t, l.conns)
		run = func(s *sent) {
			t.Check(l.plan(s.began, 1, 0).Run(t, func(_ context.Context, c loop.Call) error {
				l.stockCall(clients[c.Slot%l.conns])
				return nil
			}, s.Add))
		}
	} else {
		conns, loads := dial(t, t.Targets, l.conns), make([]lean.Load, l.conns)
		for n := range loads {
			loads[n] = l.leanCalls(n)
		}
		run = func(s *sent) {
			t.Parallel(l.conns, l.conns, func(n int) {
				loads[n].Plan, loads[n].Tally = l.plan(s.began.Add(time.Millisecond), l.conns, n), &s.Tally
				_, err := conns[n].Run(t, loads[n])
				t.Check(err)
			})
		}
	}
	return func() *sent {
		s := &sent{began: time.Now()}
		run(s)
		s.perSecond = float64(s.Succeeded) / time.Since(s.began).Seconds()
		return s
	}
}

func (l traffic) tolerating() traffic { l.tolerant = true; return l }

func (l traffic) send(t *compare.Trial) *sent { return l.open(t)() }

// beside sends the load in the background, until the trial ends.
func (l traffic) beside(t *compare.Trial) { t.Go(func() { l.send(t) }) }

// sendTogether sends two loads at once.
func sendTogether(t *compare.Trial, a, b traffic) (first, second *sent) {
	wait := t.Go(func() { first = a.send(t) })
	second = b.send(t)
	wait()
	return first, second
}

// dial spreads n lean connections over the members.
func dial(t *compare.Trial, members []*process.Daemon, n int) (conns []*lean.Conn) {
	for i := range n {
		d := members[i%len(members)]
		conn, err := lean.Dial(t, launch.Address(d), d.TLS, nil)
		t.Check(err)
		t.CloseAtEnd(conn)
		conns = append(conns, conn)
	}
	return conns
}

// ownPrefix starts the keys that belong to one connection.
const ownPrefix = "puts/"

// keyCalls are puts and gets of single keys. Values need room for a stamp.
type keyCalls struct {
	// The keys are random, from the key first on. If keys is 0, each connection takes 1,000 of its own in turn.
	first, keys  int
	valueBytes   int
	getShare     float64
	serializable bool
}

func (k keyCalls) lean(conn int) lean.Load {
	var key []byte
	value, made := builtin.Noise(k.valueBytes), 0
	return lean.Load{Next: func(_ int, due time.Time, dst []byte) (string, []byte) {
		made++
		if k.keys == 0 {
			key = fmt.Appendf(key[:0], ownPrefix+"%d/%d", conn, made%1000)
		} else {
			key = appendKey(key[:0], k.first+rand.IntN(k.keys))
		}
		if rand.Float64() < k.getShare {
			return methodRange, (&wire.RangeRequest{Key: key, Serializable: k.serializable}).Append(dst)
		}
		return methodPut, (&wire.PutRequest{Key: key, Value: stamp(value, due)}).Append(dst)
	}}
}

func (k keyCalls) stock() func(client) {
	value := string(builtin.Noise(k.valueBytes))
	var opts []clientv3.OpOption
	if k.serializable {
		opts = append(opts, clientv3.WithSerializable())
	}
	return func(c client) {
		if key := key(k.first + rand.IntN(k.keys)); rand.Float64() < k.getShare {
			c.get(key, opts...)
		} else {
			c.put(key, value)
		}
	}
}

// closed returns a closed loop of the lean client, with the given number of calls in flight on each connection.
func (k keyCalls) closed(conns, each int, duration time.Duration) traffic {
	return traffic{leanCalls: k.lean, conns: conns, inFlight: conns * each, duration: duration}
}

// steady returns an open loop of the lean client.
func (k keyCalls) steady(conns int, rate float64) traffic {
	return traffic{leanCalls: k.lean, conns: conns, inFlight: openInFlight, rate: rate}
}

// sendAll makes n calls on a lean connection of its own. message appends the i-th request.
func sendAll(t *compare.Trial, inFlight, n int, method string, message func(dst []byte, i int) []byte) {
	if n == 0 {
		return
	}
	d, made := t.Targets[0], 0
	t.Check(lean.Run(t, launch.Address(d), d.TLS, lean.Load{
		Plan: loop.Plan{InFlight: inFlight, Calls: n},
		Next: func(_ int, _ time.Time, dst []byte) (string, []byte) {
			made++
			return method, message(dst, made-1)
		},
	}))
}

// putAll makes n puts, in transactions that must fit into the window of a stream.
func putAll(t *compare.Trial, inFlight, n, perTxn int, put func(i int) *wire.PutRequest) {
	sendAll(t, inFlight, (n+perTxn-1)/perTxn, methodTxn, func(dst []byte, txn int) []byte {
		for i := txn * perTxn; i < min((txn+1)*perTxn, n); i++ {
			dst = (&wire.TxnRequest{Success: []wire.RequestOp{{Put: put(i)}}}).Append(dst) // repeated fields add up
		}
		return dst
	})
}

// grantAll creates the leases with the IDs 1 to n.
func grantAll(t *compare.Trial, inFlight, n int, ttl int64) {
	sendAll(t, inFlight, n, methodGrant, func(dst []byte, i int) []byte {
		return wire.AppendIntField(wire.AppendIntField(dst, 1, ttl), 2, leaseID(i))
	})
}

func leaseID(i int) int64 { return int64(i) + 1 }
