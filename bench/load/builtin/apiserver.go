package builtin

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/sleep"
)

// The shape of kube-apiserver 1.34's traffic.
const (
	// Each kind of resource has its own client and watch. Kind 0 is events, and the next busyKinds get all other writes.
	kinds, busyKinds = 56, 6
	initialObjects   = 300

	updateBytes, createBytes, eventBytes = 2900, 1400, 700
	// One create in largeEvery has largeBytes.
	largeEvery, largeBytes = 100, 100_000

	// EventTTL and CompactionInterval are shorter than Kubernetes' defaults, so that a short run includes their cost.
	EventTTL           = 30 * time.Second
	CompactionInterval = 20 * time.Second
	// leaseReuse is how long new events share a lease.
	leaseReuse = EventTTL / 20
)

// object is a key that exists.
type object struct {
	kind     int
	key      string
	revision atomic.Int64
}

// apiServer is the state of the apiserver workload.
type apiServer struct {
	*Job
	values string

	objectsMu sync.Mutex
	objects   []*object // without those that a request is using, so that requests do not conflict

	leaseMu  sync.Mutex // also guards the session's leases during the run
	leaseID  clientv3.LeaseID
	leasedAt time.Time
}

// prepareAPIServer opens the connections and watches, and creates the first objects.
func prepareAPIServer(ctx context.Context, j *Job) error {
	a := &apiServer{Job: j, values: string(Noise(largeBytes))}
	for kind := range kinds {
		c, err := j.session.Dial()
		if err != nil {
			return err
		}
		j.dialed = append(j.dialed, c)
		err = j.watch(ctx, c, kindName(kind), func(*clientv3.Event) {}, clientv3.WithPrevKV(),
			clientv3.WithProgressNotify())
		if err != nil {
			return err
		}
	}
	g := rand.New(rand.NewPCG(0, 0))
	for range min(initialObjects, j.spec.Ops) {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		call, cancel := j.session.Request(ctx)
		err := a.create(call, g)
		cancel()
		if err != nil {
			return fmt.Errorf("create the first objects: %w", err)
		}
	}
	if j.session.CompactEvery > 0 {
		j.background.Go(func() { j.stop(a.compact(ctx)) })
	}
	j.operate = a.send
	return nil
}

func kindName(kind int) string { return fmt.Sprintf("kind-%02d", kind) }

// send performs one operation, on the client of its kind.
func (a *apiServer) send(ctx context.Context, _ *clientv3.Client, g *rand.Rand, _ time.Time) error {
	perMille := g.IntN(1000)
	switch {
	case perMille < 1:
		return a.list(ctx, g.IntN(kinds))
	case perMille < 155:
		return a.createEvent(ctx, g)
	case perMille < 338:
		return a.create(ctx, g)
	}
	o := a.take(g)
	if o == nil {
		return a.create(ctx, g)
	}
	c := a.dialed[o.kind]
	if perMille < 409 {
		_, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(o.key), "=", o.revision.Load())).
			Then(clientv3.OpDelete(o.key)).Else(clientv3.OpGet(o.key)).Commit()
		return err
	}
	defer a.release(o)
	if perMille < 582 {
		_, err := c.Get(ctx, o.key)
		return err
	}
	return update(ctx, c, o.key, a.around(updateBytes, g), &o.revision)
}

// around returns a value of half to one and a half times the given size.
func (a *apiServer) around(size int, g *rand.Rand) string { return a.values[:size/2+g.IntN(size)] }

// newObject returns an object whose name is unique even among runs with the same seed.
func (a *apiServer) newObject(kind int) *object {
	return &object{kind: kind, key: fmt.Sprintf("%s%016x", a.session.namespace(kindName(kind), kind), rand.Uint64())}
}

func (a *apiServer) create(ctx context.Context, g *rand.Rand) error {
	o, value := a.newObject(1+g.IntN(busyKinds)), a.around(createBytes, g)
	if g.IntN(largeEvery) == 0 {
		value = a.values
	}
	defer a.release(o)
	return update(ctx, a.dialed[o.kind], o.key, value, &o.revision)
}

func (a *apiServer) createEvent(ctx context.Context, g *rand.Rand) error {
	lease, err := a.eventLease(ctx)
	if err != nil {
		return err
	}
	o := a.newObject(0)
	return update(ctx, a.dialed[0], o.key, a.around(eventBytes, g), &o.revision, clientv3.WithLease(lease))
}

// eventLease returns a recent lease. Leases are never renewed. Session.Clean revokes those that have not expired.
func (a *apiServer) eventLease(ctx context.Context) (clientv3.LeaseID, error) {
	a.leaseMu.Lock()
	defer a.leaseMu.Unlock()
	if time.Since(a.leasedAt) > leaseReuse {
		granted, err := a.dialed[0].Grant(ctx, int64((EventTTL + leaseReuse).Seconds()))
		if err != nil {
			return 0, fmt.Errorf("grant a lease: %w", err)
		}
		a.leaseID, a.leasedAt = granted.ID, time.Now()
		a.session.leases = append(a.session.leases, granted.ID)
	}
	return a.leaseID, nil
}

// list does what a list from the API server's cache needs: it reads the revision, and asks for the watch's progress.
func (a *apiServer) list(ctx context.Context, kind int) error {
	c, prefix := a.dialed[kind], a.session.Prefix+kindName(kind)+"/"
	if _, err := c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithLimit(1)); err != nil {
		return err
	}
	return c.RequestProgress(ctx)
}

// take removes a random object from the pool, or returns nil if it is empty.
func (a *apiServer) take(g *rand.Rand) *object {
	a.objectsMu.Lock()
	defer a.objectsMu.Unlock()
	if len(a.objects) == 0 {
		return nil
	}
	i, last := g.IntN(len(a.objects)), len(a.objects)-1
	o := a.objects[i]
	a.objects[i], a.objects = a.objects[last], a.objects[:last]
	return o
}

func (a *apiServer) release(o *object) {
	a.objectsMu.Lock()
	defer a.objectsMu.Unlock()
	a.objects = append(a.objects, o)
}

// compact periodically compacts the history up to the revision of the period before. It returns when ctx ends or a
// request fails.
func (a *apiServer) compact(ctx context.Context) error {
	c := a.session.Cluster
	for compacted := int64(0); ; {
		now, err := c.Get(ctx, a.session.Prefix)
		if err != nil {
			return fmt.Errorf("read the revision: %w", err)
		}
		if err := sleep.OrError(ctx, a.session.CompactEvery); err != nil {
			return err
		}
		if revision := now.Header.Revision; revision > compacted {
			if _, err := c.Compact(ctx, revision); err != nil {
				return fmt.Errorf("compact: %w", err)
			}
			compacted = revision
		}
	}
}
