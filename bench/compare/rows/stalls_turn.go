package rows

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/launch/volumes"
	"sluice/bench/load/loop"
)

const (
	// recoveryMax is how long the calls and events of a turn may outlast it.
	recoveryMax = time.Minute
	// waitedMin is the latency from which a call counts as having waited for a stall.
	waitedMin = 100 * time.Millisecond
)

// What a turn times.
const (
	kindPut = iota
	kindRead
	kindRenewal
	kindEvent
	kinds
)

var kindNames = [kinds]string{"put", "read", "renewal", "watch delay"}

// cadences has the time of the first call of each kind, and its calls per second.
var cadences = [...]struct {
	first time.Duration
	rate  float64
}{kindPut: {0, 100}, kindRead: {5 * time.Millisecond, 100}, kindRenewal: {2 * time.Millisecond, 30}}

// turn is one schedule on one cluster.
type turn struct {
	schedule
	began     atomic.Pointer[time.Time] // set before the first call, and read by the watchers
	newLeader bool
	// With a single stall, the calls through the stalled member come first, and then the others. Otherwise all are first.
	tallies [2][kinds]struct {
		loop.Tally
		waited atomic.Int64
	}
}

// record counts a call through the member with a role. With a single stall, it must have been due so early in that
// stall that waiting for its end would count as having waited.
func (u *turn) record(kind, role int, o loop.Outcome) {
	through := 0
	if len(u.stalls) == 1 {
		st := u.stalls[0]
		if due := o.Due.Sub(*u.began.Load()); due < st.at || due >= st.at+st.length-waitedMin {
			return
		}
		through = oneIf(role != st.role)
	}
	tally := &u.tallies[through][kind]
	tally.Add(o)
	tally.waited.Add(int64(oneIf(o.Latency() >= waitedMin)))
}

func (u *turn) addFigures(t *compare.Trial) {
	groups := []string{""}
	if len(u.stalls) == 1 {
		groups = []string{" through it", " through the others"}
	}
	for through, group := range groups {
		for kind, name := range kindNames {
			name, tally := name+group+": ", &u.tallies[through][kind]
			if group == "" {
				t.AddQuantile(name+medianMillis, &tally.Latency, 0.5)
				t.AddQuantile(name+tailMillis, &tally.Latency, 0.99)
			} else {
				t.AddQuantile(name+"longest, ms", &tally.Latency, 1)
			}
			t.AddCount(name+"all", tally.Latency.Count())
			t.AddCount(name+"waited", int(tally.waited.Load()))
			t.AddCount(name+"failed", tally.Failed)
		}
	}
	t.AddCount("turns that ended with a new leader", oneIf(u.newLeader))
}

// runTurn sends the load through every member while their volumes stall.
func runTurn(t *compare.Trial, model *volumes.Model, s schedule) *turn {
	u := &turn{schedule: s}
	t.Within(s.length+recoveryMax, func(t *compare.Trial) {
		t.Check(t.Cluster.Await(t))
		first, clients := t.FindLeader(), connectAll(t, stallingMembers)
		prefix := fmt.Sprintf("stalls/%08x/", rand.Uint32()) // so that a late put is not taken for one of the next turn
		var waits []func()
		for role, c := range clients {
			c.get("ready")
			waits = append(waits, c.timeEvents(prefix, func(o loop.Outcome) { u.record(kindEvent, role, o) }))
		}
		began := time.Now()
		u.began.Store(&began)
		waits = append(waits, t.Go(func() {
			for _, st := range s.stalls {
				t.Sleep(time.Until(began.Add(st.at)))
				t.Check(model.Stall(slices.Index(t.Cluster.Members, t.Targets[st.role]), st.length))
			}
		}))
		t.Parallel(len(cadences), len(cadences), func(kind int) {
			plan := loop.Plan{
				Rate: cadences[kind].rate, Start: began.Add(cadences[kind].first), Until: began.Add(s.length), Tolerant: true,
			}
			t.Check(plan.Run(t, func(_ context.Context, c loop.Call) error {
				return clients[c.N%stallingMembers].call(kind, prefix, c)
			}, func(o loop.Outcome) { u.record(kind, o.N%stallingMembers, o) }))
		})
		t.Retry("end the watches", func(ctx context.Context) error { // a member may still refuse calls after a long stall
			_, err := clients[leader].Put(ctx, prefix, "")
			return err
		})
		for _, wait := range waits {
			wait()
		}
		t.Check(t.Cluster.Await(t))
		u.newLeader = t.FindLeader() != first
	})
	return u
}

// call makes a call of a turn.
func (c client) call(kind int, prefix string, call loop.Call) (err error) {
	switch key := fmt.Sprint(prefix, call.N%1000); kind {
	case kindPut:
		_, err = c.Put(c.t, key, string(stamp(make([]byte, 1500), call.Due)))
	case kindRead:
		_, err = c.Get(c.t, key)
	case kindRenewal:
		_, err = c.KeepAliveOnce(c.t, clientv3.LeaseID(leaseID(call.N%stallingMembers)))
	}
	return err
}
