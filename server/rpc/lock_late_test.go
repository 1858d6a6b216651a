package rpc

import (
	"context"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/internal/concurrency"
	"sluice/server/rpc/lockpb"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

func (q *queueTest) put(key string, lease int64) (revision int64) {
	q.t.Helper()
	r, err := q.kv.Put(q.ctx, &pb.PutRequest{Key: []byte(key), Lease: lease})
	q.succeed("put", err)
	return r.Header.Revision
}

func (q *queueTest) wantKeys(want string) {
	q.t.Helper()
	if keys := q.keys(); keys != want {
		q.t.Errorf("the keys are %q, want %q", keys, want)
	}
}

// cancelAfterMark repeats a call whose key exists, and cancels it once its write to that key is under way.
func (q *queueTest) cancelAfterMark(call queueCall, lease int64) {
	q.t.Helper()
	ctx, cancel := context.WithCancel(q.ctx)
	defer cancel()
	beforeProposals(q, func() {}, cancel)
	q.mustBe("cancelled", call(ctx, localStore{q.Server}, lease, "two"), status.FromContextError(context.Canceled).Err())
}

// delayingStore keeps back the first write that follows the allowed ones, and reports a timeout.
type delayingStore struct {
	localStore
	allowed int
	delayed *wire.TxnRequest
}

func (s *delayingStore) Txn(ctx context.Context, r *wire.TxnRequest) (*pb.TxnResponse, error) {
	if s.allowed > 0 {
		s.allowed--
		return s.localStore.Txn(ctx, r)
	}
	s.delayed = r
	return new(pb.TxnResponse), propose.ErrTimeout
}

func (s *delayingStore) Release(ctx context.Context, r concurrency.Removal) (*pb.TxnResponse, error) {
	return s.Txn(ctx, r.Txn)
}

// deliver commits the delayed write.
func (s *delayingStore) deliver(q *queueTest) {
	q.t.Helper()
	_, err := s.localStore.Txn(q.ctx, s.delayed)
	q.succeed("late write", err)
}

// releaseCalls release the key m/1, which was created at the given revision.
var releaseCalls = map[string]func(ctx context.Context, store concurrency.Store, created int64) error{
	"unlock": func(ctx context.Context, store concurrency.Store, _ int64) error {
		_, err := concurrency.NewLockServer(store, zap.NewNop(), nil).Unlock(ctx, &lockpb.UnlockRequest{Key: []byte("m/1")})
		return err
	},
	"resign": func(ctx context.Context, store concurrency.Store, created int64) error {
		request := &electionpb.ResignRequest{Leader: &electionpb.LeaderKey{Key: []byte("m/1"), Rev: created, Lease: 1}}
		_, err := concurrency.NewElectionServer(store, zap.NewNop()).Resign(ctx, request)
		return err
	},
}

func forEachQueueCall(t *testing.T, test func(*queueTest, localStore, queueCall)) {
	for name, call := range queueCalls {
		t.Run(name, func(t *testing.T) {
			q := newQueueTest(t, 1, 2, 3)
			test(q, localStore{q.Server}, call)
		})
	}
}

func TestLateReleaseSparesTheNextHold(t *testing.T) {
	for _, repeated := range []bool{false, true} {
		for name, release := range releaseCalls {
			t.Run(name, func(t *testing.T) {
				q := newQueueTest(t, 1)
				created, lagging := q.put("m/1", 1), &delayingStore{localStore: localStore{q.Server}}
				q.mustBe("release", release(q.ctx, lagging, created), unknown("etcdserver: request timed out"))
				if repeated {
					q.succeed("repeated release", release(q.ctx, localStore{q.Server}, created))
				}
				q.succeed("next hold", q.acquire(q.ctx, "m", 1))
				lagging.deliver(q)
				q.wantKeys("m/1")
			})
		}
	}
}

func TestReleaseThatIsCancelledDuringItsReadProposesNothing(t *testing.T) {
	for name, release := range releaseCalls {
		q := newQueueTest(t, 1)
		created, before := q.put("m/1", 1), q.m.proposed.Load()
		ctx, cancel := context.WithCancel(q.ctx)
		q.m.reading.Store(new(func() error { cancel(); return nil }))
		err := release(ctx, localStore{q.Server}, created)
		if status.Code(err) != codes.Canceled || q.m.proposed.Load() != before {
			t.Errorf("%s: the error is %v, after %d proposals", name, err, q.m.proposed.Load()-before)
		}
	}
}

// Such writes are late marks, or Proclaim calls.
func TestReleaseTakesEffectAmidWritesToItsKey(t *testing.T) {
	for name, release := range releaseCalls {
		for writes := 1; writes <= 4; writes++ {
			q := newQueueTest(t, 1)
			created := q.put("m/1", 1)
			steps := make([]func(), writes)
			for i := range steps {
				steps[i] = func() { q.put("m/1", 1) }
			}
			beforeProposals(q, steps...)
			q.succeed(name, release(q.ctx, localStore{q.Server}, created))
			q.wantKeys("")
		}
	}
}

func TestReleaseSparesAKeyThatIsRecreatedMeanwhile(t *testing.T) {
	for name, release := range releaseCalls {
		q := newQueueTest(t, 1)
		created := q.put("m/1", 1)
		beforeProposals(q, func() {
			q.unlocked("m/1")
			q.succeed("next hold", q.acquire(q.ctx, "m", 1))
		})
		q.succeed(name, release(q.ctx, localStore{q.Server}, created))
		q.wantKeys("m/1")
	}
}

func TestReleaseSurvivesAChangeOfLeaderAndAFullDatabase(t *testing.T) {
	for name, release := range releaseCalls {
		q := newQueueTest(t, 1, 2)
		created := q.put("m/1", 1)
		q.m.quota.Store(1)
		q.mustBe("lock", q.acquire(q.ctx, "m", 2), unknown(rpctypes.ErrNoSpace.Error()))
		q.m.reading.Store(new(func() error { q.m.reading.Store(nil); return propose.ErrLeaderChanged }))
		q.succeed(name, release(q.ctx, localStore{q.Server}, created))
		q.wantKeys("")
	}
}

// The late write is the creation of the key, or the mark of an existing one.
func TestLateEnqueueDoesNotTouchTheKeyOfItsRetry(t *testing.T) {
	for allowed := range 2 {
		forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
			if allowed > 0 {
				q.put("m/1", 1)
			}
			lagging := &delayingStore{localStore: store, allowed: allowed}
			q.mustBe("first", call(q.ctx, lagging, 1, "old"), unknown("etcdserver: request timed out"))
			q.succeed("retry", call(q.ctx, store, 1, "new"))
			before := q.put("other", 0)
			lagging.deliver(q)
			if after := q.put("other", 0); after != before+1 {
				q.t.Errorf("the late write took effect at revision %d", before+1)
			}
		})
	}
}

func TestLateEnqueueAfterTheReleaseIsWithdrawn(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		ctx, cancel := context.WithCancel(q.ctx)
		defer cancel()
		beforeProposals(q, func() {
			cancel()
			q.succeed("retry", call(q.ctx, store, 1, ""))
			q.unlocked("m/1")
		})
		q.mustBe("first", call(ctx, store, 1, ""), status.FromContextError(context.Canceled).Err())
		q.wantKeys("")
	})
}

// The first call ends only after its retry has arrived, as on a member that was frozen or is stopping.
func TestRetryKeepsItsPlaceWhenTheFirstCallEnds(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		wait := func(ctx context.Context) error { return call(ctx, store, 2, "") }
		q.put("m/1", 1)
		cancel, first := q.begin("m/2", wait)
		q.put("m/3", 3)
		_, retry := q.begin("m/2", wait)
		cancel()
		<-first
		q.unlocked("m/1")
		q.succeed("retry", <-retry)
		q.wantKeys("m/2 m/3")
	})
}

func TestCallWhoseMarkIsOvertakenLeavesTheKeyToItsRetry(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		q.put("m/1", 1)
		q.put("m/2", 2)
		ctx, cancel := context.WithCancel(q.ctx)
		defer cancel()
		var retry <-chan error
		beforeProposals(q, func() {}, func() {
			cancel()
			_, retry = q.begin("m/2", func(ctx context.Context) error { return call(ctx, store, 2, "") })
		})
		q.mustBe("first", call(ctx, store, 2, ""), status.FromContextError(context.Canceled).Err())
		q.unlocked("m/1")
		q.succeed("retry", <-retry)
	})
}

func TestWaiterEnqueuesAgainIfAnotherCallWithdrawsItsKey(t *testing.T) {
	for _, compact := range []bool{false, true} {
		forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
			q.put("m/1", 1)
			_, waiter := q.begin("m/2", func(ctx context.Context) error { return call(ctx, store, 2, "") })
			q.cancelAfterMark(call, 2)
			q.wantKeys("m/1")
			if compact {
				_, err := q.kv.Compact(q.ctx, &pb.CompactionRequest{Revision: q.put("m/1", 1)})
				q.succeed("compact", err)
			}
			q.unlocked("m/1")
			q.succeed("waiter", <-waiter)
			q.wantKeys("m/2")
		})
	}
}

func wantLost(q *queueTest, err error) {
	q.t.Helper()
	if text := status.Convert(err).Message(); text != "mutex: session is expired" && text != "election: not leader" {
		q.t.Errorf("the waiter got %v, want the error for a lost key", err)
	}
}

func TestWaiterThatSharesItsKeyIsToldWhenItsLeaseEnds(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		wait := func(ctx context.Context) error { return call(ctx, store, 2, "") }
		q.put("m/1", 1)
		_, first := q.begin("m/2", wait)
		_, second := q.begin("m/2", wait)
		_, err := pb.NewLeaseClient(q.conn).LeaseRevoke(q.ctx, &pb.LeaseRevokeRequest{ID: 2})
		q.succeed("revoke", err)
		q.unlocked("m/1")
		wantLost(q, <-first)
		wantLost(q, <-second)
	})
}

// The member has not noticed that the caller is gone, and wakes up after the retry has had its turn.
func TestWaiterDoesNotEnqueueAgainAfterItsRetryHasReleased(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		q.put("m/1", 1)
		q.m.reading.Store(new(func() error {
			q.m.reading.Store(nil)
			q.unlocked("m/1")
			q.succeed("retry", call(q.ctx, store, 2, ""))
			q.unlocked("m/2")
			return nil
		}))
		wantLost(q, call(q.ctx, store, 2, ""))
		q.wantKeys("")
	})
}

func TestConcurrentCallsWithOneLeaseNeedFewWrites(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		const n = 50
		before := q.m.proposed.Load()
		var calls sync.WaitGroup
		for range n {
			calls.Go(func() {
				if err := call(q.ctx, store, 1, ""); err != nil {
					q.t.Error(err)
				}
			})
		}
		calls.Wait()
		if writes := q.m.proposed.Load() - before; writes > 2*n {
			q.t.Errorf("%d calls proposed %d writes", n, writes)
		}
	})
}

// movableDeadline is a context whose deadline a test can bring forward. It does not end by itself.
type movableDeadline struct {
	context.Context
	left time.Duration
}

func (c *movableDeadline) Deadline() (time.Time, bool) { return time.Now().Add(c.left), true }

func TestCallPastItsDeadlineWithdrawsItsKeyBeforeItsTimerFires(t *testing.T) {
	forEachQueueCall(t, func(q *queueTest, store localStore, call queueCall) {
		ctx := &movableDeadline{q.ctx, time.Hour}
		beforeProposals(q, func() { ctx.left = -time.Second })
		q.mustBe("late", call(ctx, store, 1, ""), status.FromContextError(context.DeadlineExceeded).Err())
		q.wantKeys("")
	})
}

func TestUnlockNeedsOnlyThePermissionToWrite(t *testing.T) {
	q := newQueueTest(t, 1)
	for _, key := range []string{"r/1", "w/1", "w/2"} {
		q.put(key, 1)
	}
	root, _ := enableAuth(t, q.conn)
	bob := userWithOneWayAccess(q, as(q.ctx, "token", root))
	unlock := func(key string) error {
		_, err := q.lock.Unlock(bob, &lockpb.UnlockRequest{Key: []byte(key)})
		return err
	}
	denied := unknown(rpctypes.ErrPermissionDenied.Error())
	q.mustBe("read only", unlock("r/1"), denied)
	q.mustBe("no access", unlock("x/1"), denied)
	q.overload()
	q.succeed("write only", unlock("w/1"))
	q.m.clientLaneFull.Store(false)
	beforeProposals(q, func() {
		revoke := &pb.AuthUserRevokeRoleRequest{Name: "bob", Role: "one-way"}
		_, err := pb.NewAuthClient(q.conn).UserRevokeRole(as(q.ctx, "token", root), revoke)
		q.succeed("revoke", err)
	})
	q.mustBe("revoked meanwhile", unlock("w/2"), unknown(rpctypes.ErrAuthOldRevision.Error()))
	q.wantKeys("r/1 w/2")
}

// userWithOneWayAccess adds bob, who may only read r/ and only write w/, and returns his context.
func userWithOneWayAccess(q *queueTest, root context.Context) context.Context {
	users := pb.NewAuthClient(q.conn)
	noError(users.RoleAdd(root, &pb.AuthRoleAddRequest{Name: "one-way"}))(q.t)
	granted := map[string]authpb.Permission_Type{"r": authpb.Permission_READ, "w": authpb.Permission_WRITE}
	for prefix, access := range granted {
		perm := &authpb.Permission{PermType: access, Key: []byte(prefix + "/"), RangeEnd: []byte(prefix + "0")}
		noError(users.RoleGrantPermission(root, &pb.AuthRoleGrantPermissionRequest{Name: "one-way", Perm: perm}))(q.t)
	}
	noError(users.UserAdd(root, &pb.AuthUserAddRequest{Name: "bob", Password: "p"}))(q.t)
	noError(users.UserGrantRole(root, &pb.AuthUserGrantRoleRequest{User: "bob", Role: "one-way"}))(q.t)
	login := noError(users.Authenticate(q.ctx, &pb.AuthenticateRequest{Name: "bob", Password: "p"}))(q.t)
	return as(q.ctx, "token", login.Token)
}

func TestObserverHearsOfALeaderWhoseElectionWasCompacted(t *testing.T) {
	q := newQueueTest(t, 1, 2)
	q.put("e/1", 1)
	q.m.opening.Store(new(func() {
		q.m.opening.Store(nil)
		q.unlocked("e/1")
		q.put("e/2", 2)
		_, err := q.kv.Compact(q.ctx, &pb.CompactionRequest{Revision: q.put("other", 0)})
		q.succeed("compact", err)
	}))
	leaders := noError(q.election.Observe(q.ctx, &electionpb.LeaderRequest{Name: []byte("e")}))(t)
	for _, want := range []string{"e/1", "e/2"} {
		if got := noError(leaders.Recv())(t).Kv.Key; string(got) != want {
			t.Fatalf("the leader is %s, want %s", got, want)
		}
	}
}

func TestObserverIsToldIfItsMemberCannotReadTheNextLeader(t *testing.T) {
	q := newQueueTest(t, 1)
	q.put("e/1", 1)
	leaders := noError(q.election.Observe(q.ctx, &electionpb.LeaderRequest{Name: []byte("e")}))(t)
	noError(leaders.Recv())(t)
	q.m.reading.Store(new(func() error { // a change of the cluster's leader alone does not end the stream
		q.m.reading.Store(new(func() error { return propose.ErrTimeout }))
		return propose.ErrLeaderChanged
	}))
	noError(q.kv.DeleteRange(q.ctx, &pb.DeleteRangeRequest{Key: []byte("e/1")}))(t)
	_, err := leaders.Recv()
	q.mustBe("observe", err, unknown("etcdserver: request timed out"))
}
