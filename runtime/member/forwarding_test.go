package member

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/runtime/workers/leases"
	"sluice/stages/expire"
	"sluice/stages/replicate/peer"
)

const longRoundTrip = 70 * time.Millisecond

// leaderKind is what the leader understands of a follower's lease requests.
type leaderKind string

const (
	currentLeader     leaderKind = "Sluice"
	burstsOnlyLeader  leaderKind = "Sluice with bursts only"
	etcdProtocolsOnly leaderKind = "etcd"
)

// longLink delays lease requests, and counts the connections that they would take.
type longLink struct {
	kind       leaderKind
	mu         sync.Mutex
	open, peak int
}

func (l *longLink) connect() (done func()) {
	l.mu.Lock()
	l.open++
	l.peak = max(l.peak, l.open)
	l.mu.Unlock()
	time.Sleep(longRoundTrip)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open--
	}
}

type longNetwork struct {
	Network
	link *longLink
}

func (n longNetwork) Sluice(uint64) bool { return n.link.kind != etcdProtocolsOnly }

func (n longNetwork) Call(ctx context.Context, to uint64, name string, request []byte) ([]byte, error) {
	batch := name == leases.CallRenewals || name == leases.CallQueries
	if batch || name == leases.CallRenew {
		defer n.link.connect()()
	}
	if batch && n.link.kind != currentLeader {
		return nil, peer.ErrCall
	}
	return n.Network.Call(ctx, to, name, request)
}

type distantPeers struct {
	Neighbours
	link *longLink
}

func (n distantPeers) Renew(ctx context.Context, urls []string, id int64) (int64, error) {
	defer n.link.connect()()
	return n.Neighbours.Renew(ctx, urls, id)
}

func (n distantPeers) TimeToLive(ctx context.Context, urls []string, id int64) (int64, int64, error) {
	defer n.link.connect()()
	return n.Neighbours.TimeToLive(ctx, urls, id)
}

// overLongLinks runs test once for each kind of leader, and checks how many connections the followers took.
func overLongLinks(t *testing.T, test func(*testing.T, *cluster, leaderKind)) {
	limits := map[leaderKind]int{currentLeader: 8, burstsOnlyLeader: 40, etcdProtocolsOnly: 1024}
	for kind, connectionsMax := range limits {
		link := &longLink{kind: kind}
		change := func(c *Config) {
			join := c.Network
			c.Neighbours = distantPeers{c.Neighbours, link}
			c.Network = func(n NetworkConfig) (Network, error) {
				network, err := join(n)
				return longNetwork{network, link}, err
			}
		}
		inClusterSized(t, map[string]Mailboxes{string(kind): {}}, 3, change, func(t *testing.T, c *cluster) {
			test(t, c, kind)
			if link.peak > connectionsMax {
				t.Errorf("the followers took %d connections, want at most %d", link.peak, connectionsMax)
			}
		})
	}
}

// eachLease runs fn for 1 to n concurrently, and reports how many calls returned false.
func eachLease(t *testing.T, n int64, fn func(id int64) bool) {
	t.Helper()
	var all sync.WaitGroup
	var failed atomic.Int64
	for id := range n {
		all.Go(func() {
			if !fn(id + 1) {
				failed.Add(1)
			}
		})
	}
	all.Wait()
	if failed.Load() > 0 {
		t.Errorf("%d of %d requests failed", failed.Load(), n)
	}
}

func grantLeases(t *testing.T, m *Member, n, ttl int64) {
	const workers = 500
	eachLease(t, workers, func(first int64) bool {
		for id := first; id <= n; id += workers {
			grant(t, m, id, ttl)
		}
		return true
	})
}

func TestLeaseQueriesAndUnknownLeasesDoNotHoldUpRenewals(t *testing.T) {
	const n, ttl = 400, 60
	overLongLinks(t, func(t *testing.T, c *cluster, kind leaderKind) {
		follower := c.members[c.followers()[0]]
		grantLeases(t, follower, n/2, ttl)
		eachLease(t, 2*n, func(i int64) bool {
			id, began := (i+1)/2, time.Now()
			var granted int64
			var err error
			if i%2 == 0 {
				granted, _, err = follower.TimeToLive(t.Context(), id)
			} else {
				granted, err = follower.Renew(t.Context(), id)
			}
			urgent := kind != burstsOnlyLeader || i%2 == 1 && id <= n/2
			if urgent && time.Since(began) > 8*longRoundTrip {
				return false
			}
			return id <= n/2 && granted == ttl && err == nil || id > n/2 && errors.Is(err, expire.ErrNotFound)
		})
	})
}
