package fleet

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"sluice/bench/load/builtin"
)

const (
	namespaces = 500
	// Events share a lease as in kube-apiserver: for a minute, or until it has this many keys.
	eventTTL, leaseReuse, leaseKeysMax = time.Hour, time.Minute, 1000
	// attemptsMax bounds the attempts of a conditional write. A conflict follows a write whose outcome was unknown.
	attemptsMax = 3
)

var (
	errConflict = errors.New("another client keeps changing the benchmark's keys")
	// errForeign guards the rule that a user's cluster is compacted only on request.
	errForeign = errors.New("compacting a running cluster needs --compact")
)

// object is the place of one key. A pod that is replaced gives its place to a key of the next generation.
type object struct {
	mu         sync.Mutex // held during a write, so that the writes of one object do not conflict
	revision   int64      // the last known mod revision; 0 if the key does not exist
	step       int        // the writes so far in this generation, without the create
	generation atomic.Int32
}

// store is the benchmark's data in a cluster, and the requests that change it.
type store struct {
	session    *builtin.Session
	mayCompact bool
	values     corpus
	options    []grpc.CallOption

	objects [Events][]*object // resized only between trials
	events  atomic.Int64      // the number created
	// written is the highest acknowledged revision of each resource.
	written [resourceCount]atomic.Int64
	// caches has the open watches, with Options.CachedGets.
	caches [apiServers][Events]atomic.Pointer[watchCache]

	leaseMu   sync.Mutex // guards the lease for new events, and the session's leases
	lease     int64
	leasedAt  time.Time
	leaseKeys int
}

func newStore(session *builtin.Session, mayCompact bool) *store {
	return &store{session: session, mayCompact: mayCompact, values: newCorpus(), options: callOptions()}
}

// conn returns an API server's connection for a resource. The session spreads its connections over the members in
// turn, so each API server has a member of its own in a cluster of three.
func (s *store) conn(apiServer int, r Resource) *grpc.ClientConn {
	return s.session.Conns[int(r)*apiServers+apiServer].ActiveConnection()
}

// keyRange returns the bounds of a resource's keys.
func (s *store) keyRange(r Resource) (from, end []byte) {
	name := s.session.Prefix + r.String()
	return []byte(name + "/"), []byte(name + "0")
}

// appendKey appends the key of the n-th object. The order of keys is unrelated to that of n, as it is to the order of
// creation in a real cluster.
func (s *store) appendKey(dst []byte, r Resource, n int, generation int32) []byte {
	dst = append(append(append(dst, s.session.Prefix...), r.String()...), "/namespace-"...)
	dst = append(strconv.AppendInt(dst, int64(n%namespaces), 10), "/object-"...)
	dst = append(strconv.AppendUint(dst, mix(n), 36), '-')
	return strconv.AppendInt(dst, int64(generation), 10)
}

// revision returns the highest acknowledged revision.
func (s *store) revision() (highest int64) {
	for r := range s.written {
		highest = max(highest, s.written[r].Load())
	}
	return highest
}

func raise(v *atomic.Int64, to int64) {
	for old := v.Load(); old < to && !v.CompareAndSwap(old, to); {
		old = v.Load()
	}
}

// compact removes the history up to revision, and returns when the member has deleted it.
func (s *store) compact(ctx context.Context, revision int64) error {
	const timeout = 30 * time.Minute
	if !s.mayCompact {
		return errForeign
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request := &pb.CompactionRequest{Revision: revision, Physical: true}
	_, err := pb.NewKVClient(s.conn(0, Events)).Compact(ctx, request, s.options...)
	if err != nil && !errors.Is(rpctypes.Error(err), rpctypes.ErrCompacted) { // the cluster may compact by itself
		return fmt.Errorf("compact: %w", rpctypes.Error(err))
	}
	return nil
}

// sender sends one request at a time, and reuses its buffers.
type sender struct {
	*store
	key, value []byte
}

func (s *sender) send(ctx context.Context, q request) error {
	ctx, cancel := s.session.Request(ctx)
	defer cancel()
	conn := s.conn(q.apiServer, q.resource)
	if q.verb == Create {
		return s.createEvent(ctx, conn, q)
	}
	o := s.objects[q.resource][q.object]
	if q.verb == Get {
		if served, err := s.getFromCache(ctx, q); served || err != nil {
			return err
		}
		s.key = s.appendKey(s.key[:0], q.resource, q.object, o.generation.Load())
		return conn.Invoke(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: s.key}, new(page), s.options...)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	s.key = s.appendKey(s.key[:0], q.resource, q.object, o.generation.Load())
	if q.verb == Churn && o.step == podWrites-2 {
		err := s.commit(ctx, conn, q.resource, &o.revision, deleteOp(s.key))
		if err == nil {
			o.revision, o.step = 0, -1
			o.generation.Add(1)
		}
		return err
	}
	s.value = s.values.appendValue(s.value[:0], q.resource, q.object, q.stamp)
	err := s.commit(ctx, conn, q.resource, &o.revision, putOp(s.key, s.value, 0))
	if err == nil && q.verb == Churn {
		o.step++
	}
	return err
}

func putOp(key, value []byte, lease int64) *pb.RequestOp {
	put := &pb.PutRequest{Key: key, Value: value, Lease: lease}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

func deleteOp(key []byte) *pb.RequestOp {
	remove := &pb.DeleteRangeRequest{Key: key}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove}}
}

// commit applies op if s.key still has the given mod revision, as kube-apiserver does, and updates that revision.
func (s *sender) commit(
	ctx context.Context, conn *grpc.ClientConn, r Resource, revision *int64, op *pb.RequestOp,
) error {
	for range attemptsMax {
		resp, err := pb.NewKVClient(conn).Txn(ctx, &pb.TxnRequest{
			Compare: []*pb.Compare{{
				Key: s.key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: *revision},
			}},
			Success: []*pb.RequestOp{op},
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: s.key}}}},
		}, s.options...)
		if err != nil {
			return err
		}
		if resp.GetSucceeded() {
			if *revision != 0 || op.GetRequestPut() != nil { // deleting an absent key makes no event
				raise(&s.written[r], resp.GetHeader().GetRevision())
			}
			*revision = resp.GetHeader().GetRevision()
			return nil
		}
		*revision = 0
		for _, response := range resp.GetResponses() {
			for _, kv := range response.GetResponseRange().GetKvs() {
				*revision = kv.GetModRevision()
			}
		}
	}
	return errConflict
}

func (s *sender) createEvent(ctx context.Context, conn *grpc.ClientConn, q request) error {
	lease, err := s.eventLease(ctx, conn)
	if err != nil {
		return err
	}
	n := int(s.events.Add(1))
	s.key, s.value = s.appendKey(s.key[:0], Events, n, 0), s.values.appendValue(s.value[:0], Events, n, q.stamp)
	return s.commit(ctx, conn, Events, new(int64), putOp(s.key, s.value, lease))
}

func (s *store) eventLease(ctx context.Context, conn *grpc.ClientConn) (int64, error) {
	s.leaseMu.Lock()
	defer s.leaseMu.Unlock()
	if time.Since(s.leasedAt) > leaseReuse || s.leaseKeys == leaseKeysMax {
		request := &pb.LeaseGrantRequest{TTL: int64((eventTTL + leaseReuse).Seconds())}
		granted, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, request, s.options...)
		if err != nil {
			return 0, err
		}
		s.lease, s.leasedAt, s.leaseKeys = granted.GetID(), time.Now(), 0
		s.session.NoteLease(s.lease)
	}
	s.leaseKeys++
	return s.lease, nil
}
