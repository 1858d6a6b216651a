package rows

import (
	"context"
	"encoding/binary"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/load/loop"
	"sluice/bench/process"
)

// client is etcd's client in a trial. Its own methods fail the trial if a call fails.
type client struct {
	*clientv3.Client
	t *compare.Trial
}

func connect(t *compare.Trial, d *process.Daemon) client {
	c, err := d.Connect()
	t.Check(err)
	t.CloseAtEnd(c)
	return client{c, t}
}

// connectAll spreads n clients over the trial's targets.
func connectAll(t *compare.Trial, n int) (all []client) {
	for i := range n {
		all = append(all, connect(t, t.Targets[i%len(t.Targets)]))
	}
	return all
}

func (c client) do(op clientv3.Op) clientv3.OpResponse {
	response, err := c.Do(c.t, op)
	c.t.Check(err)
	return response
}

func (c client) get(key string, opts ...clientv3.OpOption) *clientv3.GetResponse {
	return c.do(clientv3.OpGet(key, opts...)).Get()
}

func (c client) put(key, value string, opts ...clientv3.OpOption) (revision int64) {
	return c.do(clientv3.OpPut(key, value, opts...)).Put().Header.Revision
}

// count returns the number of keys with a prefix.
func (c client) count(prefix string, opts ...clientv3.OpOption) int {
	return int(c.get(prefix, append(opts, clientv3.WithPrefix(), clientv3.WithCountOnly())...).Count)
}

// compact returns when the history is removed.
func (c client) compact(revision int64) {
	_, err := c.Compact(c.t, revision, clientv3.WithCompactPhysical())
	c.t.Check(err)
}

// grant creates a lease. If id is 0, the server chooses one.
func (c client) grant(id, ttl int64) clientv3.LeaseID {
	lease, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseGrant(c.t, &pb.LeaseGrantRequest{ID: id, TTL: ttl})
	c.t.Check(err)
	return clientv3.LeaseID(lease.ID)
}

// renewer returns a function that renews leases on one stream. KeepAliveOnce opens a stream and logs in for each call.
func (c client) renewer() func(clientv3.LeaseID) (ttl int64) {
	stream, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(c.t)
	c.t.Check(err)
	return func(id clientv3.LeaseID) int64 {
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}) // Recv returns the error
		response, err := stream.Recv()
		c.t.Check(err)
		return response.TTL
	}
}

// watch creates a watcher of a prefix, and returns a function that waits for its next events.
func (c client) watch(prefix string) (next func() []*clientv3.Event) {
	responses := c.Watch(c.t, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	next = func() []*clientv3.Event {
		response, open := <-responses
		c.t.Check(response.Err())
		c.t.Require(open, "a watch ended early")
		return response.Events
	}
	next()
	return next
}

// timeEvents records the delay of each stamped put under a prefix, in the background. A put of the prefix itself ends
// that.
func (c client) timeEvents(prefix string, record func(loop.Outcome)) (wait func()) {
	next := c.watch(prefix)
	return c.t.Go(func() {
		for {
			for _, e := range next() {
				if string(e.Kv.Key) == prefix {
					return
				}
				record(loop.Outcome{Call: loop.Call{Due: stampOf(e.Kv.Value)}, Ended: time.Now()})
			}
		}
	})
}

// stamp writes the time at which a put is due into the first eight bytes of its value.
func stamp(value []byte, due time.Time) []byte {
	binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
	return value
}

func stampOf(value []byte) time.Time { return time.Unix(0, int64(binary.BigEndian.Uint64(value))) }

// during runs a loop of calls while an event takes place, and returns their tally.
func during(t *compare.Trial, plan loop.Plan, call func(context.Context, loop.Call) error, event func()) *loop.Tally {
	var tally loop.Tally
	done := make(chan struct{})
	plan.Done = done
	wait := t.Go(func() { t.Check(plan.Run(t, call, tally.Add)) })
	event()
	close(done)
	wait()
	return &tally
}

// expect fails the trial if a response differs from what its row relies on.
func expect[T comparable](t *compare.Trial, what string, got, want T) {
	t.Require(got == want, "%s is %v, want %v", what, got, want)
}
