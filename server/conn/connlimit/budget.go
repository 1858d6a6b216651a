// Package connlimit keeps incoming connections from using the file descriptors that storage and peers need. A
// connection above a limit waits in the kernel's listen queue until another one closes.
//
// At the limit, an idle connection gives way to a new one; see CloseIdle.
package connlimit

import (
	"fmt"
	"math"
	"syscall"

	"go.uber.org/zap"
)

// Limits holds a separate limit for each kind of listener, so that none can starve another.
type Limits struct{ Client, Peer, Metrics *Limit }

// ForProcess divides the process's descriptor limit and logs the result.
func ForProcess(log *zap.Logger) (Limits, error) {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return Limits{}, fmt.Errorf("read the file descriptor limit: %w", err)
	}
	total := int64(min(r.Cur, math.MaxInt32))
	b := divide(total)
	log.Info("limiting incoming connections", zap.Int64("file-descriptors", total),
		zap.Int64("client", b.client), zap.Int64("peer", b.peer), zap.Int64("metrics", b.metrics))
	return Limits{New("client", b.client, log), New("peer", b.peer, log), New("metrics", b.metrics, log)}, nil
}

// budget is the number of incoming connections of each kind.
type budget struct{ client, peer, metrics int64 }

// divide leaves a reserve for files, listeners and outgoing connections. The fixed parts suffice for seven members.
func divide(descriptors int64) budget {
	reserve := 88 + descriptors/32
	b := budget{peer: 48 + descriptors/32, metrics: 4 + descriptors/128}
	b.client = max(1, descriptors-reserve-b.peer-b.metrics)
	return b
}
