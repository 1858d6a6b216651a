// Package failover moves client connections to another member when package serving refuses their calls.
//
// etcd's Go client repeats a refused call by itself, so it only needs Release. Other gRPC clients need a Diverter.
package failover

import (
	"context"
	"time"

	"sluice/server/h2"
	"sluice/server/internal/clientconn"
)

// releaseAgeMin bounds how often a client reconnects while other members serve. etcd's Go client repeats a call for
// ten times as long, so a balancer can lead it back to this member several times.
const releaseAgeMin = 250 * time.Millisecond

// Release gracefully ends the connection of a refused call, because its client may have one address for all members.
// Without evidence that others serve, it does so less often.
func Release(ctx context.Context, othersServe bool) {
	ageMin := reconnectWait
	if othersServe {
		ageMin = releaseAgeMin
	}
	call, native := h2.CallOf(ctx)
	if conn := clientconn.FromContext(ctx); native && conn != nil && time.Since(conn.Accepted) >= ageMin {
		call.Drain()
	}
}
