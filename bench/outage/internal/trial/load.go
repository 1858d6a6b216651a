package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/bench/outage/internal/verdict"
)

const (
	// period is the time between two requests of a probe. A request starts even if the last has not ended, so the
	// number of failures is proportional to the length of an outage.
	period = 400 * time.Millisecond
	// streak is the number of consecutive successes after which a probe has recovered.
	streak = 4

	writtenKey = "written"
	readKey    = "read"
	readBytes  = 80 << 10 // large enough to count against a budget for large reads
	leaseTTL   = 60
)

// startLoad sends writes, reads and lease renewals to every voter and watches it. A learner gets serializable reads.
func (t *trial) startLoad(ctx context.Context) error {
	var lease clientv3.LeaseID
	if err := errors.Join(t.store(ctx, readKey, 1, readBytes), retry(ctx, setupMax, func(ctx context.Context) error {
		granted, err := t.members[0].client.Grant(ctx, leaseTTL)
		if err == nil {
			lease = granted.ID
		}
		return err
	})); err != nil {
		return err
	}
	for i, m := range t.members {
		offset := period * time.Duration(i) / voters
		if m.learner {
			t.repeat(ctx, "read", m, offset, func(ctx context.Context) error { return t.readReplica(ctx, m) })
			continue
		}
		events := &signal{}
		t.background.Go(func() { watch(ctx, m, events) })
		t.repeat(ctx, verdict.Write, m, offset, func(ctx context.Context) error { return t.write(ctx, m) })
		t.repeat(ctx, "read", m, offset, func(ctx context.Context) error { return read(ctx, m) })
		t.repeat(ctx, "watch", m, offset, events.wait)
		t.repeat(ctx, "lease", m, offset, func(ctx context.Context) error { return renew(ctx, m, lease) })
	}
	return nil
}

// store writes count values of the given size. The keys are the prefix and a number.
func (t *trial) store(ctx context.Context, prefix string, count, bytes int) error {
	value := strings.Repeat("v", bytes)
	for i := range count {
		if err := t.put(ctx, fmt.Sprint(prefix, i), value); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) put(ctx context.Context, key, value string) error {
	return retry(ctx, setupMax, func(ctx context.Context) error {
		_, err := t.members[0].client.Put(ctx, key, value)
		return err
	})
}

func (t *trial) newProbe(kind string, m *member, steady bool) *probe {
	p := &probe{kind: kind, member: m, steady: steady}
	t.probes = append(t.probes, p)
	return p
}

func (t *trial) repeat(
	ctx context.Context, kind string, m *member, offset time.Duration, call func(context.Context) error,
) {
	p := t.newProbe(kind, m, true)
	t.background.Go(func() {
		for wait := offset; sleep(ctx, wait) && !m.removed.Load(); wait = period {
			if kind == verdict.Write && !t.awaitTurn(ctx, m) {
				return
			}
			t.background.Go(func() { t.request(ctx, p, t.timeout, call) })
		}
	})
}

// awaitTurn spaces the voters' writes evenly while they have an extra pause.
func (t *trial) awaitTurn(ctx context.Context, m *member) bool {
	pause := time.Duration(t.writePause.Load())
	if pause < period {
		return true
	}
	turn := time.Now().Truncate(pause).Add(pause * time.Duration(slices.Index(t.members, m)) / voters)
	if turn.Before(time.Now()) {
		turn = turn.Add(pause)
	}
	await(ctx, pause, func() bool { return !turn.After(time.Now()) || t.writePause.Load() == 0 })
	return ctx.Err() == nil
}

func (t *trial) write(ctx context.Context, m *member) error {
	response, err := m.client.Put(ctx, writtenKey, strings.Repeat("w", 1<<10))
	if err == nil {
		t.revision.Store(response.Header.Revision)
	}
	return err
}

func read(ctx context.Context, m *member) error {
	response, err := m.client.Get(ctx, readKey+"0")
	if err == nil && len(response.Kvs) == 0 {
		return errors.New("the key is missing")
	}
	return err
}

// readReplica succeeds once the member has the write that was acknowledged last.
func (t *trial) readReplica(ctx context.Context, m *member) error {
	for want := t.revision.Load(); ; {
		response, err := m.client.Get(ctx, writtenKey, clientv3.WithSerializable())
		if err != nil || response.Header.Revision >= want {
			return err
		}
		if !sleep(ctx, period) {
			return fmt.Errorf("at revision %d, want %d", response.Header.Revision, want)
		}
	}
}

// renew does not use the client's KeepAliveOnce, which retries without a pause.
func renew(ctx context.Context, m *member, lease clientv3.LeaseID) error {
	stream, err := pb.NewLeaseClient(m.client.ActiveConnection()).LeaseKeepAlive(ctx, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease)}); err != nil {
		return err
	}
	response, err := stream.Recv()
	if err == nil && response.TTL <= 0 {
		return errors.New("the lease has expired")
	}
	return err
}

// watch signals each event. When its stream ends, it starts again at the member's current revision.
func watch(ctx context.Context, m *member, events *signal) {
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(writtenKey)},
	}}
	follow := func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := pb.NewWatchClient(m.client.ActiveConnection()).Watch(ctx, grpc.WaitForReady(true))
		if err != nil || stream.Send(create) != nil {
			return
		}
		for response, err := stream.Recv(); err == nil && !response.Canceled; response, err = stream.Recv() {
			if len(response.Events) > 0 {
				events.notify()
			}
		}
	}
	for follow(); sleep(ctx, period); {
		follow()
	}
}

// signal wakes all goroutines that are waiting for the next event.
type signal struct {
	mu   sync.Mutex
	next chan struct{}
}

func (s *signal) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

func (s *signal) wait(ctx context.Context) error {
	s.mu.Lock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	next := s.next
	s.mu.Unlock()
	select {
	case <-next:
		return nil
	case <-ctx.Done():
		return errors.New("no event arrived")
	}
}
