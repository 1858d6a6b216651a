package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/semaphore"

	"sluice/bench/load/loop"
	"sluice/bench/load/recording"
)

// ReplayName is the name of the workload of a recording.
const ReplayName = "replay"

const (
	// replayBacklog bounds the requests that are due and wait for a client. Further ones count as failed.
	replayBacklog = 20_000
	// replayBytesMax bounds the values in flight. Further writes wait, which counts in their latency.
	replayBytesMax = 64 << 20
	// replayOvertime is how long after the end of a run a request may still begin. Later ones count as failed.
	replayOvertime = 5 * time.Second
	// The leases of keys outlast a run, because the recording has their deletions. Those that only stand for grants end soon.
	keptTTL, grantedTTL = 2 * recording.DurationMax, 5 * time.Second
)

// Traffic is what a replay has written, and what its watchers have received.
type Traffic struct{ Writes, Bytes, Events float64 }

// replay is the state of one run of a recording.
type replay struct {
	*Job
	r        *recording.Recording
	model    recording.Model
	values   string
	readable []int32 // the keys that a read of one key chooses from
	renewers []renewer

	writes, bytes, events atomic.Int64
}

// Replay returns the workload of a recording. With Spec.Speed, its requests are due at that multiple of the recorded
// pace. Without, the clients send them in order and without a pause. It begins again when the recording ends.
func Replay(r *recording.Recording) (Workload, error) {
	model := r.Model()
	requests := OpsPerSecond(r) * r.Seconds
	if requests < 0.5 {
		return Workload{}, errors.New("the recording has no requests to replay")
	}
	readable := r.SmallestKeys(model.ReadBytes)
	return Workload{
		Name: ReplayName, writeShare: float64(len(r.Writes)) / requests, recorded: r,
		valueBytes: int(r.WrittenBytes)/max(len(r.Writes), 1) + 1,
		prepare: func(ctx context.Context, j *Job) error {
			return (&replay{Job: j, r: r, model: model, readable: readable, values: string(Noise(r.ValueMax))}).prepare(ctx)
		},
	}, nil
}

// burstBytes returns how far any stretch of a replay's requests can write more than their mean suggests.
func burstBytes(r *recording.Recording) float64 {
	rate := OpsPerSecond(r)
	mean := float64(r.WrittenBytes+keyOverhead*int64(len(r.Writes))) / (rate * r.Seconds)
	modelled := rate - float64(r.Revisions)/r.Seconds
	var written, revisions, least, most float64
	for _, w := range r.Writes {
		if !w.Joined {
			revisions++
		}
		expected := mean * (revisions + modelled*w.At.Seconds())
		least = min(least, written-expected)
		written += float64(len(r.Keys[w.Key].Name) + int(w.Size) + keyOverhead)
		most = max(most, written-expected)
	}
	return most - least
}

// OpsPerSecond returns the rate of a replay's requests at the recorded pace.
func OpsPerSecond(r *recording.Recording) float64 {
	m := r.Model()
	return float64(r.Revisions)/max(r.Seconds, 1e-3) + m.Reads + m.FailedTxns + m.Grants + m.Renewals
}

func (p *replay) key(i int32) string { return p.session.Prefix + p.r.Keys[i].Name }

func (p *replay) op(w recording.Write) clientv3.Op {
	switch {
	case w.Deleted:
		return clientv3.OpDelete(p.key(w.Key))
	case w.Lease > 0:
		return clientv3.OpPut(p.key(w.Key), p.values[:w.Size], clientv3.WithLease(p.lease(int(w.Lease))))
	}
	return clientv3.OpPut(p.key(w.Key), p.values[:w.Size])
}

func (p *replay) lease(n int) clientv3.LeaseID { return p.session.leases[n%len(p.session.leases)] }

func (p *replay) prepare(ctx context.Context) error {
	if p.session.exists == nil {
		if err := p.fill(ctx); err != nil {
			return err
		}
	}
	if err := p.startWatchers(ctx); err != nil {
		return err
	}
	p.startRenewers(ctx)
	m := p.model
	schedule := &replaySchedule{
		r: p.r, exists: p.session.exists, speed: cmp.Or(p.spec.Speed, 1), left: p.spec.Ops,
		rates: [replayKinds]float64{0, m.Reads, m.FailedTxns, m.Grants, m.Renewals},
	}
	p.traffic = func() Traffic {
		return Traffic{float64(p.writes.Load()), float64(p.bytes.Load()), float64(p.events.Load())}
	}
	if p.spec.Speed > 0 {
		if part := p.spec.Speed * p.spec.Duration.Seconds(); part < 0.99*p.r.Seconds {
			schedule.skipToBusiest(time.Duration(part * float64(time.Second)))
		}
		p.paced = func() { p.sendPaced(schedule) }
		return nil
	}
	var taking sync.Mutex
	p.operate = func(ctx context.Context, c *clientv3.Client, _ *rand.Rand, _ time.Time) error {
		taking.Lock()
		next := schedule.Take()
		taking.Unlock()
		return p.send(ctx, c, next)
	}
	return nil
}

// fill grants the leases, and writes the keys that existed.
func (p *replay) fill(ctx context.Context) error {
	for range min(p.r.Leases+1, recording.LeasesMax) {
		call, cancel := p.session.Request(ctx)
		lease, err := p.session.Cluster.Grant(call, int64(keptTTL.Seconds()))
		cancel()
		if err != nil {
			return fmt.Errorf("grant a lease: %w", err)
		}
		p.session.NoteLease(int64(lease.ID))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	exists := make([]bool, len(p.r.Keys))
	var existing []int32
	for i, k := range p.r.Keys {
		exists[i] = k.Exists
		if k.Exists {
			existing = append(existing, int32(i))
		}
	}
	err := p.session.putAll(ctx, len(existing), func(n int) clientv3.Op {
		k := p.r.Keys[existing[n]]
		return p.op(recording.Write{Key: existing[n], Size: k.Size, Lease: k.Lease})
	}, func(int, int64) {})
	p.session.exists = exists
	return err
}

func (p *replay) sendPaced(schedule *replaySchedule) {
	schedule.began, schedule.until = p.began, p.began.Add(p.spec.Duration)
	sending, cancel := context.WithDeadline(p.running, schedule.until.Add(replayOvertime))
	defer cancel()
	open := loop.Open[replayed]{Schedule: schedule, Done: sending.Done(), InFlight: p.spec.Clients, Backlog: replayBacklog}
	open.Refuse = func(next replayed) {
		p.count(loop.Outcome{Call: loop.Call{Due: next.due}, Ended: time.Now(), Err: errors.New("too many requests are due")})
	}
	inFlight := semaphore.NewWeighted(replayBytesMax)
	open.Run(p.running, func(slot int, next replayed) {
		bytes := min(next.valueBytes(), replayBytesMax)
		if sending.Err() != nil || bytes > 0 && inFlight.Acquire(sending, bytes) != nil {
			open.Refuse(next)
			return
		}
		defer inFlight.Release(bytes)
		c := p.session.Conns[slot%len(p.session.Conns)]
		err := p.step(p.running, c, func(ctx context.Context) error { return p.send(ctx, c, next) })
		p.count(loop.Outcome{Call: loop.Call{Slot: slot, Due: next.due}, Ended: time.Now(), Err: err})
	})
	if schedule.left > 0 { // the recording may end quietly
		select {
		case <-time.After(time.Until(schedule.until)):
		case <-p.running.Done():
		}
	}
}

func (p *replay) send(ctx context.Context, c *clientv3.Client, next replayed) (err error) {
	switch {
	case next.kind == replayWrite:
		return p.write(ctx, c, next.writes)
	case next.kind == replayGrant:
		_, err = c.Grant(ctx, int64(grantedTTL.Seconds()))
	case next.kind == replayRenewal:
		return p.renewers[rand.IntN(len(p.renewers))].renew(ctx, p.lease(rand.Int()))
	case len(p.r.Keys) == 0:
		_, err = c.Get(ctx, p.session.Prefix)
	case next.kind == replayFailedTxn:
		key := p.key(rand.Int32N(int32(len(p.r.Keys))))
		_, err = c.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "<", 0)).Then(clientv3.OpDelete(key)).Commit()
	default:
		n := min(int32(p.model.KeysPerRead+rand.Float64()), int32(len(p.r.Keys)))
		if n <= 1 {
			_, err = c.Get(ctx, p.key(p.readable[rand.IntN(len(p.readable))]))
			break
		}
		first := rand.Int32N(int32(len(p.r.Keys)) - n + 1)
		_, err = c.Get(ctx, p.key(first), clientv3.WithRange(p.key(first+n-1)+"\x00"))
	}
	return err
}

// write sends the writes of one revision. Its comparison always holds, because requests can overtake each other.
func (p *replay) write(ctx context.Context, c *clientv3.Client, writes []recording.Write) (err error) {
	ops, bytes := make([]clientv3.Op, len(writes)), 0
	for i, w := range writes {
		ops[i], bytes = p.op(w), bytes+len(p.r.Keys[w.Key].Name)+int(w.Size)
	}
	switch {
	case p.model.Conditional:
		holds := clientv3.Compare(clientv3.ModRevision(p.key(writes[0].Key)), "<", int64(math.MaxInt64))
		_, err = c.Txn(ctx).If(holds).Then(ops...).Commit()
	case len(ops) > 1:
		_, err = c.Txn(ctx).Then(ops...).Commit()
	default:
		_, err = c.Do(ctx, ops[0])
	}
	if err == nil {
		p.writes.Add(int64(len(writes)))
		p.bytes.Add(int64(bytes))
	}
	return err
}

// startWatchers gives each write to FanOut watchers. The last of them has only a part of the keys, and the remaining
// watchers have none.
func (p *replay) startWatchers(ctx context.Context) error {
	whole, part := math.Modf(p.model.FanOut)
	var options []clientv3.OpOption
	if p.model.PrevKV {
		options = append(options, clientv3.WithPrevKV())
	}
	for i := range max(p.model.Watchers, int(math.Ceil(p.model.FanOut))) {
		key, keys := p.session.Prefix, clientv3.WithPrefix()
		switch {
		case i == int(whole) && part > 0:
			keys = clientv3.WithRange(p.endOfShare(part))
		case i >= int(whole):
			key += fmt.Sprintf("\xff\xffidle/%d/", i)
		}
		c := p.session.Conns[i%len(p.session.Conns)]
		err := p.watchKeys(ctx, c, key, func(*clientv3.Event) { p.events.Add(1) }, append(slices.Clip(options), keys)...)
		if err != nil {
			return err
		}
	}
	return nil
}

// endOfShare returns the end of the range from the first key on whose share of the writes is nearest to share.
func (p *replay) endOfShare(share float64) string {
	counts := make([]float64, len(p.r.Keys))
	for _, w := range p.r.Writes {
		counts[w.Key]++
	}
	wanted := share * float64(len(p.r.Writes))
	for i, n := range counts {
		if wanted < n/2 {
			return p.key(int32(i))
		}
		wanted -= n
	}
	return clientv3.GetPrefixRangeEnd(p.session.Prefix)
}
