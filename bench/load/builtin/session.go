// Package builtin generates load with the standard etcd client. All its keys are under one prefix.
package builtin

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/report/term"
)

const (
	namespaces = 300
	// A transaction that fills the key space stays below the default limits of the server.
	fillOpsMax   = 100
	fillBytesMax = 512 << 10
	// deleteKeysMax bounds one delete request, so that cleaning up does not stall other clients.
	deleteKeysMax = 1000
	// cleanupTimeout is how long cleaning up retries without progress, for example during an election.
	cleanupTimeout = 15 * time.Second
)

// Session is the load's connections to a cluster and the data that it has written there.
type Session struct {
	Conns   []*clientv3.Client // carry the load
	Cluster *clientv3.Client   // for setup and cleanup; it may fail over between endpoints
	Prefix  string             // ends with a slash
	Timeout time.Duration      // of one request
	Etcdctl []string           // the words of a shell command that runs etcdctl against the cluster

	// Dial returns a new client of all endpoints, for a workload that needs its own connections.
	Dial func() (*clientv3.Client, error)
	// CompactEvery is how often the apiserver workload compacts. It must be 0, for never, on a user's cluster.
	CompactEvery time.Duration

	// Interrupt, if set, ends when the user interrupts the command. Requests then have little time left.
	Interrupt context.Context

	written bool
	leases  []clientv3.LeaseID
	// revisions holds the last known mod revision of each key in the filled collections.
	revisions map[string][]atomic.Int64
	exists    []bool // by key of a recording; nil until its keys are written
}

func (s *Session) namespace(collection string, n int) string {
	return fmt.Sprintf("%s%s/namespace-%03d/", s.Prefix, collection, n%namespaces)
}

func (s *Session) key(collection string, n int) string {
	return fmt.Sprintf("%s%s/namespace-%03d/thing-%08d", s.Prefix, collection, n%namespaces, n)
}

// Noise returns n bytes that do not compress.
func Noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // never fails
	return b
}

// fill writes all keys of a collection, once per session.
func (s *Session) fill(ctx context.Context, collection string, spec Spec) error {
	if s.revisions[collection] != nil {
		return nil
	}
	value, revisions := string(Noise(spec.Size)), make([]atomic.Int64, spec.Keys)
	err := s.putAll(ctx, spec.Keys, func(n int) clientv3.Op { return clientv3.OpPut(s.key(collection, n), value) },
		func(n int, revision int64) { revisions[n].Store(revision) })
	if err != nil {
		return err
	}
	if s.revisions == nil {
		s.revisions = map[string][]atomic.Int64{}
	}
	s.revisions[collection] = revisions
	return nil
}

// putAll sends count puts in transactions, and calls written for each.
func (s *Session) putAll(
	ctx context.Context, count int, put func(n int) clientv3.Op, written func(n int, revision int64),
) error {
	for first, batch := 0, fillOpsMax; first < count; {
		if err := ctx.Err(); err != nil {
			return err
		}
		var ops []clientv3.Op
		for n, bytes := first, 0; n < min(first+batch, count); n++ {
			op := put(n)
			bytes += len(op.ValueBytes())
			if n > first && bytes > fillBytesMax {
				break
			}
			ops = append(ops, op)
		}
		call, cancel := s.Request(ctx)
		resp, err := s.Cluster.Txn(call).Then(ops...).Commit()
		cancel()
		if len(ops) > 1 && (errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge)) {
			batch = len(ops) / 2
			continue
		}
		if err != nil {
			return fmt.Errorf("write the keys to be read: %w", err)
		}
		for range ops {
			written(first, resp.Header.Revision)
			first++
		}
	}
	return nil
}

// Compact removes the history of all keys, and waits for that. It must not be called on a user's cluster.
func (s *Session) Compact(ctx context.Context) error {
	now, err := s.Cluster.Get(ctx, s.Prefix)
	if err == nil {
		_, err = s.Cluster.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
	}
	if errors.Is(err, rpctypes.ErrCompacted) { // nothing was written
		return nil
	}
	return err
}

// NoteWrite makes Clean look for keys. A load that sends its own requests calls it before its first write.
func (s *Session) NoteWrite() { s.written = true }

// NoteLease makes Clean revoke a lease.
func (s *Session) NoteLease(id int64) { s.leases = append(s.leases, clientv3.LeaseID(id)) }

// Clean deletes the session's keys and revokes its leases, even if ctx is canceled.
func (s *Session) Clean(ctx context.Context) error {
	if !s.written {
		return nil
	}
	for {
		done, err := s.retryCleanStep(ctx)
		if err != nil {
			return fmt.Errorf("remove the benchmark's keys: %w\n%s", err, s.Removal())
		}
		if done {
			return nil
		}
	}
}

// retryCleanStep repeats cleanStep until it succeeds, or the cluster has been unavailable for too long.
func (s *Session) retryCleanStep(ctx context.Context) (done bool, err error) {
	cleanupCtx, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer s.afterGrace(giveUp)()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		done, err = s.cleanStep(cleanupCtx)
		switch {
		case err == nil, time.Since(began) > cleanupTimeout, errors.Is(err, rpctypes.ErrPermissionDenied):
			return done, err
		case cleanupCtx.Err() != nil:
			return false, errors.New("the cluster does not respond")
		}
	}
}

// Removal tells the user how to delete the session's keys.
func (s *Session) Removal() string {
	// A line break would end the command early, and it would delete a shorter prefix.
	if s.Etcdctl == nil || strings.ContainsFunc(s.Prefix, unicode.IsControl) {
		return "They have the prefix " + strconv.Quote(s.Prefix)
	}
	var command strings.Builder
	term.NewWriter(&command).Command(slices.Concat(s.Etcdctl, []string{"del", "--prefix", "--", s.Prefix})...)
	return "Remove them with:\n" + strings.TrimSuffix(command.String(), "\n")
}

// cleanStep deletes one page of keys or revokes one lease. It is done when a linearizable read finds no key and no
// lease is left.
func (s *Session) cleanStep(ctx context.Context) (done bool, err error) {
	call, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	page, err := s.Cluster.Get(call, s.Prefix,
		clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithLimit(deleteKeysMax))
	switch {
	case err != nil:
		return false, err
	case len(page.Kvs) > 0:
		_, err = s.Cluster.Delete(call, s.Prefix, clientv3.WithRange(string(page.Kvs[len(page.Kvs)-1].Key)+"\x00"))
		return false, err
	case len(s.leases) > 0:
		if _, err = s.Cluster.Revoke(call, s.leases[0]); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return false, err
		}
		s.leases = s.leases[1:]
		return false, nil
	}
	return true, nil
}

// Close closes the connections.
func (s *Session) Close() {
	for _, c := range append(s.Conns, s.Cluster) {
		if c != nil {
			_ = c.Close() // no request is in flight
		}
	}
}
