//go:build integration || long

package conformance

import (
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// In these tests, a slow machine can hide a surplus notification, but cannot cause one.

const quietPrefix = "quiet/"

// quietWatch is a stream with one watcher that asks for periodic notifications, of which none is due within a test.
type quietWatch struct {
	watchStream
	unrequested int // notifications
}

func watchQuietly(t *testing.T, s *server) *quietWatch {
	t.Helper()
	w := &quietWatch{watchStream: s.stream(t)}
	w.create(&pb.WatchCreateRequest{
		Key: []byte(quietPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(quietPrefix)), ProgressNotify: true,
	})
	w.next()
	return w
}

// ask sends a progress request, and waits for the response.
func (w *quietWatch) ask() {
	w.t.Helper()
	for w.progress(); w.next().WatchId != clientv3.InvalidWatchID; {
		w.unrequested++
	}
}

// unrequested returns how many notifications the streams have received beside the responses to their requests.
func unrequested(t *testing.T, s *server, streams ...*quietWatch) (total int) {
	t.Helper()
	s.put(t, quietPrefix+"end", "")
	for _, w := range streams {
		for len(w.next().Events) == 0 {
			w.unrequested++
		}
		total += w.unrequested
	}
	return total
}

// writeElsewhere puts a key that nobody watches, until stop is called.
func writeElsewhere(t *testing.T, s *server) (stop func()) {
	s.put(t, "elsewhere", "")
	done := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
				if _, err := s.c.Put(t.Context(), "elsewhere", ""); err != nil {
					t.Error(err)
					return
				}
			}
		}
	})
	stop = sync.OnceFunc(func() { close(done); writer.Wait() })
	t.Cleanup(stop)
	return stop
}

// expectNoneUnrequested runs a scenario on etcd, and on Sluice behind front. The scenario returns its count.
func expectNoneUnrequested(
	t *testing.T, front func(*testing.T, *process.Daemon) *process.Daemon,
	scenario func(t *testing.T, newClient func() *server) int,
) {
	for name, describe := range map[string]func(*testing.T, ...string) *process.Daemon{"sluice": sluice, "etcd": etcd} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := describe(t)
			start(t, d)
			to := d
			if name == "sluice" { // etcd's proxy ignores progress requests
				to = front(t, d)
			}
			if n := scenario(t, func() *server { return through(d, connect(t, to)) }); n != 0 {
				t.Errorf("%d notifications that nobody has requested", n)
			}
		})
	}
}

func TestWatchHeartbeatBringsNoOtherNotifications(t *testing.T) {
	t.Parallel()
	expectNoneUnrequested(t, entry, func(t *testing.T, newClient func() *server) int {
		writer, w := newClient(), watchQuietly(t, newClient())
		stop := writeElsewhere(t, writer)
		for range 3 {
			w.ask()
			time.Sleep(time.Second)
		}
		stop()
		return unrequested(t, writer, w)
	})
}

// Kubernetes' storage tests expect a cache to stay at the revision of its last consistent list.
func TestWatchIsNotNotifiedOfAWriteAfterOneProgressRequest(t *testing.T) {
	t.Parallel()
	expectNoneUnrequested(t, entry, func(t *testing.T, newClient func() *server) int {
		s := newClient()
		w := watchQuietly(t, s)
		s.put(t, "elsewhere", "")
		w.ask()
		s.put(t, "elsewhere", "")
		time.Sleep(200 * time.Millisecond) // the final event would replace a notification that is still to come
		return unrequested(t, s, w)
	})
}

// The polling stream itself may get further notifications: see "Watches" in docs/differences.md.
func TestWatchPollingForProgressNotifiesNoOtherClient(t *testing.T) {
	t.Parallel()
	for name, front := range map[string]func(*testing.T, *process.Daemon) *process.Daemon{
		"member": entry, "proxy": startProxy,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectNoneUnrequested(t, front, func(t *testing.T, newClient func() *server) int {
				writer, poller := newClient(), watchQuietly(t, newClient())
				others := []*quietWatch{watchQuietly(t, newClient()), watchQuietly(t, newClient())}
				stop := writeElsewhere(t, writer)
				for range 10 {
					poller.ask()
					time.Sleep(100 * time.Millisecond)
				}
				stop()
				return unrequested(t, writer, others...)
			})
		})
	}
}

// This exception speeds up Kubernetes' consistent reads: see "Watches" in docs/differences.md.
func TestWatchIsNotifiedByOnlyOneKindOfRead(t *testing.T) {
	t.Parallel()
	const key = "quiet"
	direct := func(_ *testing.T, d *process.Daemon) *process.Daemon { return d }
	expectNoneUnrequested(t, direct, func(t *testing.T, newClient func() *server) int {
		s, other := newClient(), newClient()
		w := watchQuietly(t, s)
		s.put(t, "elsewhere", "")
		s.get(t, key)
		s.get(t, key, clientv3.WithLimit(2))
		s.get(t, key, clientv3.WithLimit(1), clientv3.WithSerializable())
		s.get(t, "elsewhere", clientv3.WithLimit(1))
		other.get(t, key, clientv3.WithLimit(1))
		time.Sleep(200 * time.Millisecond)
		revision := s.put(t, "elsewhere", "")
		s.get(t, key, clientv3.WithLimit(1))
		if s.Program != need.Oracle(t).Etcd {
			w.expectProgress(0, revision)
		}
		return unrequested(t, s, w)
	})
}
