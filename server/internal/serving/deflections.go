package serving

import (
	"context"
	"hash/maphash"
	"net"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/server/h2"
	"sluice/server/internal/clientconn"
)

const (
	// deflectionsMax is how often one call is refused. With three endpoints, about one call in a hundred comes back so
	// often by chance. A client with one endpoint loses 100 ms, and then waits for a leader as it would in etcd.
	deflectionsMax = 4
	// attemptGapMax separates two attempts at one call. It allows for a reconnection.
	attemptGapMax = time.Second
	// deadlinePrecision tells apart calls with equal requests. The attempts at one call have nearly the same deadline.
	deadlinePrecision = 20 * time.Millisecond
	// deflectionSlots bounds the memory. Calls that share a slot are admitted sooner or later than they should be.
	deflectionSlots = 1 << 14
)

var deflectionSeed = maphash.MakeSeed()

// deflections counts the attempts at each call, to find those whose client has no other endpoint. The zero value is
// ready, and safe for concurrent use.
type deflections struct {
	mu    sync.Mutex
	slots map[uint64]deflection
}

type deflection struct {
	last  time.Time
	count int
}

// callIdentity is what the attempts at one call have in common. They may arrive on different connections.
type callIdentity struct {
	host     string
	class    Class
	request  uint64
	deadline int64
}

// again records an attempt, and reports whether it is to be refused. Only etcd's Go client repeats a refused call.
func (d *deflections) again(ctx context.Context, class Class, request []byte) bool {
	_, isGoClient := h2.Incoming(ctx, rpctypes.MetadataClientAPIVersionKey)
	if !isGoClient {
		return false
	}
	id := callIdentity{class: class, request: maphash.Bytes(deflectionSeed, request)}
	conn := clientconn.FromContext(ctx)
	if conn != nil {
		id.host, _, _ = net.SplitHostPort(conn.Remote()) // empty for a Unix socket
	}
	deadline, _ := ctx.Deadline()
	id.deadline = deadline.Truncate(deadlinePrecision).UnixMilli()
	slot, now := maphash.Comparable(deflectionSeed, id)%deflectionSlots, time.Now()

	d.mu.Lock()
	defer d.mu.Unlock()
	past := d.slots[slot]
	if now.Sub(past.last) > attemptGapMax {
		past.count = 0
	}
	if past.count == deflectionsMax {
		delete(d.slots, slot)
		return false
	}
	if d.slots == nil {
		d.slots = map[uint64]deflection{}
	}
	d.slots[slot] = deflection{last: now, count: past.count + 1}
	return true
}
