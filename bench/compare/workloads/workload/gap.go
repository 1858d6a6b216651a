package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/sleep"
)

// Clients that write while a leader is lost. Each has one write under way, and gives it up after a time of its
// own: a write that was forwarded to a leader that is gone gets no answer, and if all were made again at once
// the gap would be a multiple of one time. A pause between writes leaves the machine to the members.
const (
	writerCount   = 6
	writeTimeout  = 60 * time.Millisecond // of the first client
	writeTimeout1 = 15 * time.Millisecond // that each further one waits longer
	writePause    = 5 * time.Millisecond
)

// writers are clients of a whole cluster that write one key after another.
type writers struct {
	clients []*clientv3.Client
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	// acks and newest are each written by their client only, and read once all have ended.
	acks   [writerCount][]time.Time
	newest [writerCount]written
	latest atomic.Int64 // when the latest of the acknowledged writes began, in Unix nanoseconds
}

// written is an acknowledged write; its revision is 0 if there is none.
type written struct {
	value    string
	revision int64
}

// write starts the clients.
func (m *Member) write(ctx context.Context) (*writers, error) {
	ctx, cancel := context.WithCancel(ctx)
	w := &writers{cancel: cancel}
	for n := range writerCount {
		c, err := m.cluster.Connect()
		if err != nil {
			w.stop()
			return nil, err
		}
		w.clients = append(w.clients, c)
		w.wg.Go(func() { w.run(ctx, n, c) })
	}
	return w, nil
}

func (w *writers) run(ctx context.Context, n int, c *clientv3.Client) {
	timeout := writeTimeout + time.Duration(n)*writeTimeout1
	for i := 0; ctx.Err() == nil; i++ {
		began, value := time.Now(), strconv.Itoa(i)
		call, cancel := context.WithTimeout(ctx, timeout)
		r, err := c.Put(call, writerKey(n), value)
		cancel()
		if err == nil {
			w.acks[n], w.newest[n] = append(w.acks[n], time.Now()), written{value, r.Header.Revision}
			for at := began.UnixNano(); ; {
				was := w.latest.Load()
				if was >= at || w.latest.CompareAndSwap(was, at) {
					break
				}
			}
		}
		sleep.For(ctx, writePause) // the loop's condition looks at ctx
	}
}

func writerKey(n int) string { return fmt.Sprintf("%swriter-%d", prefix, n) }

// kept is called after stop, and reads each client's latest acknowledged write back, at its revision: a later one may
// have changed the key, also one that was given up before and came late.
func (w *writers) kept(ctx context.Context, cli *clientv3.Client) error {
	for n, newest := range w.newest {
		if newest.revision == 0 {
			continue
		}
		got, err := cli.Get(ctx, writerKey(n), clientv3.WithRev(newest.revision))
		if err != nil {
			return fmt.Errorf("look for the write of client %d at revision %d: %w", n, newest.revision, err)
		}
		if len(got.Kvs) == 0 || string(got.Kvs[0].Value) != newest.value || got.Kvs[0].ModRevision != newest.revision {
			return fmt.Errorf("%w: %q of client %d at revision %d, where %v is",
				errLost, newest.value, n, newest.revision, got.Kvs)
		}
	}
	return nil
}

// errLost is returned when an acknowledged write is not there.
var errLost = errors.New("an acknowledged write was lost")

// acknowledged says whether a write that began after t was.
func (w *writers) acknowledged(t time.Time) bool { return w.latest.Load() > t.UnixNano() }

// stop ends the clients, the first time it is called, and returns when writes were acknowledged, in order.
func (w *writers) stop() []time.Time {
	w.cancel()
	w.wg.Wait()
	closeAll(w.clients)
	w.clients = nil
	all := slices.Concat(w.acks[:]...)
	slices.SortFunc(all, time.Time.Compare)
	return all
}

// longestGap returns the longest time between two successive acknowledgements, which are sorted, that ended
// after from and began before to. What is under way at to counts until then, and if no acknowledgement comes
// before from, the first time begins there.
func longestGap(acks []time.Time, from, to time.Time) time.Duration {
	last, longest := from, time.Duration(0)
	for _, at := range acks {
		switch {
		case !at.After(from):
			last = at
		case at.After(to):
			return max(longest, to.Sub(last))
		default:
			longest = max(longest, at.Sub(last))
			last = at
		}
	}
	return max(longest, to.Sub(last))
}
