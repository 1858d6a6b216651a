package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/internal/sleep"
	"sluice/tests/outage/internal/verdict"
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
	var err error
	t.lease, err = t.grant(ctx, leaseTTL)
	if err := errors.Join(err, t.store(ctx, readKey, 1, readBytes)); err != nil {
		return err
	}
	for i, m := range t.members {
		offset := period * time.Duration(i) / voters
		if m.learner {
			t.repeat(ctx, "read", m, offset, func(ctx context.Context) error { return t.readReplica(ctx, m) })
			continue
		}
		t.background.Go(func() { m.watcher.run(ctx, m.client) })
		t.repeat(ctx, verdict.Write, m, offset, func(ctx context.Context) error { return t.write(ctx, m) })
		t.repeat(ctx, "read", m, offset, func(ctx context.Context) error { return read(ctx, m) })
		t.repeat(ctx, "watch", m, offset, m.watcher.wait)
		t.repeat(ctx, "lease", m, offset, func(ctx context.Context) error { return renew(ctx, m, t.lease) })
	}
	if t.scenario.HasApplications() { // the balanced clients share their host, and would be mistaken for them
		return t.startApplications(ctx)
	}
	return t.startBalancedClients(ctx)
}

func (t *trial) grant(ctx context.Context, ttl int64) (lease clientv3.LeaseID, err error) {
	err = retry(ctx, setupMax, func(ctx context.Context) error {
		granted, err := t.members[0].client.Grant(ctx, ttl)
		if err == nil {
			lease = granted.ID
		}
		return err
	})
	return lease, err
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
		for wait := offset; sleep.For(ctx, wait) && !m.removed.Load(); wait = period {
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
		revision := response.Header.Revision
		t.revision.Store(revision)
		time.AfterFunc(staleAfter, func() { t.settled.Store(revision) })
		for _, voter := range t.members[:voters] {
			voter.watcher.expect(revision)
		}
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
		if !sleep.For(ctx, period) {
			return fmt.Errorf("at revision %d, want %d", response.Header.Revision, want)
		}
	}
}

var errLeaseExpired = errors.New("the lease has expired")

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
		return errLeaseExpired
	}
	return err
}
