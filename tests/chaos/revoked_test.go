//go:build integration || long

package chaos

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

var revocationRounds = flag.Int("revocation-rounds", longtest.Pick(0, 3),
	"faults in TestRevokedMeansRevoked; eight include each kind")

const (
	guardedPrefix, guardedEnd = "/app/", "/app0"
	observedElection          = guardedPrefix + "election"
	userPassword              = "password"
	lastSecret                = "last"
	// The ballast is more than a stream's buffers hold, so a client that stalls stays behind.
	ballastKeys, ballastBytes = 64, 32 << 10
)

// admin makes requests as root.
type admin struct {
	*clientv3.Client
	t *testing.T
}

// alreadyDone matches the errors of a request whose earlier attempt has taken effect.
var alreadyDone = regexp.MustCompile("not found|already exists|not granted")

// do repeats a request until it is acknowledged. Any goroutine may call it.
func (a admin) do(request func(ctx context.Context) (any, error)) {
	for limit := wait.Context(a.t); ; sleep.For(limit, 20*time.Millisecond) {
		ctx, cancel := context.WithTimeout(limit, 2*time.Second)
		_, err := request(ctx)
		cancel()
		if err == nil || alreadyDone.MatchString(err.Error()) {
			return
		}
		if limit.Err() != nil {
			a.t.Errorf("a request of root: %v", err)
			return
		}
	}
}

func (a admin) put(key, value string) {
	a.do(func(ctx context.Context) (any, error) { return a.Put(ctx, key, value) })
}

func (a admin) addUser(name, password string) {
	a.do(func(ctx context.Context) (any, error) { return a.UserAdd(ctx, name, password) })
	a.do(func(ctx context.Context) (any, error) { return a.RoleAdd(ctx, name) })
	a.do(func(ctx context.Context) (any, error) { return a.UserGrantRole(ctx, name, name) })
}

func (a admin) permit(role, end string, access clientv3.PermissionType) {
	a.do(func(ctx context.Context) (any, error) {
		return a.RoleGrantPermission(ctx, role, guardedPrefix, end, access)
	})
}

func (a admin) deleteUser(name string) {
	a.do(func(ctx context.Context) (any, error) { return a.UserDelete(ctx, name) })
}

func (a admin) revokePermission(role string) {
	a.do(func(ctx context.Context) (any, error) {
		return a.RoleRevokePermission(ctx, role, guardedPrefix, guardedEnd)
	})
}

func (a admin) enableAuth(string) {
	a.do(func(ctx context.Context) (any, error) { return a.AuthEnable(ctx) })
}

// revocation takes the permission from the user of that name, whose only role has the same name.
type revocation struct {
	name string
	run  func(a admin, name string) // nil for the user who keeps the permission
}

const readWrite = clientv3.PermissionType(clientv3.PermReadWrite)

var revocations = []revocation{
	{"user deleted", admin.deleteUser},
	{"user replaced by one of the same name", func(a admin, name string) {
		a.deleteUser(name)
		a.addUser(name, "another")
	}},
	{"role deleted", func(a admin, name string) {
		a.do(func(ctx context.Context) (any, error) { return a.RoleDelete(ctx, name) })
	}},
	{"role revoked", func(a admin, name string) {
		a.do(func(ctx context.Context) (any, error) { return a.UserRevokeRole(ctx, name, name) })
	}},
	{"permission revoked", admin.revokePermission},
	{"permission narrowed to writes", func(a admin, name string) {
		a.permit(name, guardedEnd, clientv3.PermissionType(clientv3.PermWrite))
	}},
	{"permission narrowed to other keys", func(a admin, name string) {
		a.permit(name, guardedPrefix+"c", readWrite)
		a.revokePermission(name)
	}},
}

type account struct {
	name       string // empty for a client without credentials
	revocation revocation
}

// revocationRound opens every long call on every route for each user, revokes, and then writes secrets.
type revocationRound struct {
	root     admin
	name     string
	users    []*account // the first keeps its permission
	secret   string     // the start of each value that is written after the revocations
	revision int64      // before the readers began
	lease    int64      // of the waiters
	holders  clientv3.LeaseID
	written  chan struct{} // closed after the last secret
	readers  []*reader
}

func newRound(root admin, name string, revocations []revocation) *revocationRound {
	r := &revocationRound{root: root, name: name, secret: "secret of " + name + ":", written: make(chan struct{})}
	for i, each := range append([]revocation{{name: "permission kept"}}, revocations...) {
		user := &account{fmt.Sprint(name, "-", i), each}
		root.addUser(user.name, userPassword)
		root.permit(user.name, guardedEnd, readWrite)
		r.users = append(r.users, user)
	}
	return r
}

func (r *revocationRound) locks() string { return guardedPrefix + "locks/" + r.name + "/" }

// prepare makes the readers, and holds the locks for which they will wait.
func (r *revocationRound) prepare(routes []streamRoute) (waiters int64) {
	t, ctx := r.root.t, wait.Context(r.root.t)
	holders, err := r.root.Grant(ctx, lastingTTL)
	testkit.Check(t, err)
	lease, err := r.root.Grant(ctx, lastingTTL)
	testkit.Check(t, err)
	r.holders, r.lease, r.revision = holders.ID, int64(lease.ID), lease.Revision
	for _, user := range r.users {
		var holds []clientv3.Op
		for _, route := range routes {
			for _, call := range longCalls {
				each := &reader{round: r, user: user, call: call, route: route}
				if call.waits {
					each.lock = fmt.Sprint(r.locks(), len(r.readers))
					holds = append(holds, clientv3.OpPut(each.lock+"/holder", "", clientv3.WithLease(r.holders)))
				}
				if route.grpc || !call.grpcOnly {
					r.readers = append(r.readers, each)
				}
			}
		}
		r.root.do(func(ctx context.Context) (any, error) { return r.root.Txn(ctx).Then(holds...).Commit() })
		waiters += int64(len(holds))
	}
	return waiters
}

// revoke makes the revocations and a harmless change to the other user. It then writes the secrets and frees the locks.
func (r *revocationRound) revoke(rng *rand.Rand) {
	defer close(r.written)
	a := r.root
	for _, i := range rng.Perm(len(r.users)) {
		user := r.users[i]
		if user.revocation.run != nil {
			user.revocation.run(a, user.name)
		} else { // this invalidates its tokens
			a.do(func(ctx context.Context) (any, error) { return a.UserChangePassword(ctx, user.name, userPassword) })
		}
	}
	a.put(guardedPrefix+"value", r.secret+"first")
	a.put(guardedPrefix+"value", r.secret+"second")
	a.do(func(ctx context.Context) (any, error) { return a.Revoke(ctx, r.holders) })
	a.put(observedElection+"/leader", r.secret+lastSecret)
}

// play runs the round, with disturb beside the revocations. It returns when all readers have ended.
func (r *revocationRound) play(routes []streamRoute, rng *rand.Rand, disturb func()) {
	t, waiters := r.root.t, r.prepare(routes)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, each := range r.readers {
		running.Go(func() { each.run(ctx) })
	}
	wait.For(t, "the first response of every stream", func() bool {
		return !slices.ContainsFunc(r.readers, func(each *reader) bool { return !each.call.waits && !each.began.Load() })
	})
	wait.For(t, "every waiter's key", func() bool {
		keys, err := r.root.Get(wait.Context(t), r.locks(), clientv3.WithPrefix(), clientv3.WithCountOnly())
		return err == nil && keys.Count == 2*waiters
	})
	own := rand.New(rand.NewPCG(rng.Uint64(), 0))
	running.Go(func() {
		sleep.For(ctx, time.Duration(own.Int64N(int64(200*time.Millisecond))))
		r.revoke(own)
	})
	disturb()
	defer context.AfterFunc(wait.Context(t), stop)()
	running.Wait()
	r.root.do(func(ctx context.Context) (any, error) { return r.root.Revoke(ctx, clientv3.LeaseID(r.lease)) })
}

// judge reports each kind of violation once. Without a fault, no call of the user with the permission may fail.
func (r *revocationRound) judge(undisturbed bool) {
	t, violations := r.root.t, map[string][]string{}
	for _, each := range r.readers {
		problem, keeps := "", each.user.revocation.run == nil
		switch {
		case !keeps && each.gotSecret:
			problem = "got a value or a lock after the revocation"
		case !keeps && each.refusal == nil:
			problem = "were never refused"
		case keeps && !each.gotLast:
			problem = "did not get the last value or the lock, although they were permitted"
		case keeps && undisturbed && each.failure != nil:
			problem = "failed after a change that left them their permission"
		default:
			continue
		}
		problem = each.call.name + " " + problem
		violations[problem] = append(violations[problem], fmt.Sprint(each, ": ", errors.Join(each.failure, each.refusal)))
	}
	for _, problem := range slices.Sorted(maps.Keys(violations)) {
		t.Errorf("%s: %d calls of kind %s; the first: %s", r.name, len(violations[problem]), problem, violations[problem][0])
	}
	t.Logf("%s: %d calls, %d kinds of violation", r.name, len(r.readers), len(violations))
}

func connectAsRoot(t *testing.T, endpoints ...string) admin {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, Username: "root", Password: userPassword, DialTimeout: wait.Limit, Logger: zap.NewNop(),
	})
	testkit.Check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return admin{client, t}
}

// leader is disturber.leader for a cluster with authentication.
func (a admin) leader(d *disturber) *process.Daemon {
	for _, m := range d.c.Members {
		status, err := a.Status(wait.Context(a.t), m.Client)
		if err == nil && status.Leader == status.Header.MemberId {
			return m
		}
	}
	return d.any()
}

// lag delays the messages to a member, which then goes on serving with old permissions.
func (d *disturber) lag(late *process.Daemon) {
	for _, m := range d.c.Members {
		d.c.Links.DelayOneWay(m.Name, late.Name, 500*time.Millisecond)
	}
}

func revocationFaults(root admin, proxy *process.Daemon) []fault {
	return []fault{
		{"kill -9 of a member", func(d *disturber) { d.restart(d.any()) }},
		{"orderly restart of the leader", func(d *disturber) { d.orderly(root.leader(d)) }},
		{"a frozen member", func(d *disturber) { d.freeze(d.any()) }},
		{"a member cut off", func(d *disturber) { d.cut(d.any()) }},
		{"the leader cut off", func(d *disturber) { d.cut(root.leader(d)) }},
		{"a member that lags", func(d *disturber) {
			d.lag(d.any())
			d.sleep(4 * time.Second)
			d.c.Links.Heal()
		}},
		{"a frozen proxy", func(d *disturber) { d.freeze(proxy) }},
		{"kill -9 of the proxy", func(d *disturber) {
			proxy.Kill()
			testkit.Start(d.t, proxy)
		}},
	}
}

// No value that is written after a revocation reaches that user, and no lock that is released after it. Every call of
// such a user is refused in the end, while a user who keeps the permission gets everything.
func TestRevokedMeansRevoked(t *testing.T) {
	s := seed(t)
	c := testkit.Describe(t, testkit.Spec{Size: 3, Links: true})
	c.Members[2].Extra = append(c.Members[2].Extra, "--transport=grpc-go")
	testkit.Check(t, c.Start(t.Context()))
	testkit.NameLinks(t, c)
	proxy, err := c.Members[0].GRPCProxy("--endpoints=" + strings.Join(c.Endpoints(), ","))
	testkit.Check(t, err)
	testkit.Start(t, proxy)
	routes := []streamRoute{grpcStreams(t, "the proxy", proxy)}
	for _, m := range c.Members {
		routes = append(routes, grpcStreams(t, "gRPC to "+m.Name, m))
	}
	for _, m := range c.Members[1:] { // one of each transport
		routes = append(routes, jsonStreams(t, m), websocketStreams(m))
	}
	root := connectAsRoot(t, c.Endpoints()...)
	root.addUser("root", userPassword)
	root.put(observedElection+"/leader", "public")
	for i := range ballastKeys {
		root.put(fmt.Sprint(guardedPrefix, "ballast/", i), strings.Repeat("b", ballastBytes))
	}
	d := &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(s, 1))}

	enabling := newRound(root, "auth-enable", []revocation{{"authentication enabled", admin.enableAuth}})
	enabling.users[1].name = ""
	enabling.play(routes, d.rng, func() {})
	enabling.judge(false)
	quiet := newRound(root, "no-fault", revocations)
	quiet.play(routes, d.rng, func() {})
	quiet.judge(true)
	all := revocationFaults(root, proxy)
	for i := range *revocationRounds {
		if i%len(all) == 0 {
			d.rng.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
		}
		round, f := newRound(root, fmt.Sprint("fault-", i), revocations), all[i%len(all)]
		t.Logf("%s: %s", round.name, f.name)
		round.play(routes, d.rng, func() { f.run(d) })
		round.judge(false)
		d.await()
	}
}

func TestLaggingMemberRefusesNoWriteAfterAuthDisable(t *testing.T) {
	d, root, late := startWithFollower(t)
	root.enableAuth("")
	_, err := connectAsRoot(t, late.Client).Get(wait.Context(t), "key") // it has caught up
	testkit.Check(t, err)
	anonymous := testkit.Connect(t, late)
	d.lag(late)
	root.do(func(ctx context.Context) (any, error) { return root.AuthDisable(ctx) })
	_, err = pb.NewKVClient(anonymous.ActiveConnection()).Put(wait.Context(t), &pb.PutRequest{Key: []byte("key")})
	testkit.Check(t, err)
}

// startWithFollower starts a cluster with the user root, whose client calls the leader.
func startWithFollower(t *testing.T) (d *disturber, root admin, follower *process.Daemon) {
	c := cluster(t, true, programs(t, "sluice", "sluice", "sluice"))
	testkit.NameLinks(t, c)
	d = &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(seed(t), 1))}
	leader := d.leader()
	root = connectAsRoot(t, leader.Client)
	root.addUser("root", userPassword)
	return d, root, c.Members[(slices.Index(c.Members, leader)+1)%len(c.Members)]
}

// A lagging member admits the call by its old permissions, and then waits for the entries that it lacks.
func TestSnapshotFromALaggingMemberHasNothingForARevokedUser(t *testing.T) {
	d, root, late := startWithFollower(t)
	root.addUser("leaver", userPassword)
	root.do(func(ctx context.Context) (any, error) { return root.UserGrantRole(ctx, "leaver", "root") })
	root.enableAuth("")
	leaver := &reader{user: &account{name: "leaver"}, route: grpcStreams(t, "gRPC", late)}
	token, err := leaver.login(wait.Context(t))
	testkit.Check(t, err)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{late.Client}, Token: token, Logger: zap.NewNop()})
	testkit.Check(t, err)
	defer func() { _ = client.Close() }()
	download := func() ([]byte, error) {
		snapshot, err := client.Snapshot(wait.Context(t))
		if err != nil {
			return nil, err
		}
		defer func() { _ = snapshot.Close() }()
		return io.ReadAll(snapshot)
	}
	_, err = download()
	testkit.Check(t, err)

	d.lag(late)
	root.do(func(ctx context.Context) (any, error) { return root.UserRevokeRole(ctx, "leaver", "root") })
	root.put("key", "written afterwards")
	image, err := download()
	leaked := bytes.Contains(image, []byte("written afterwards"))
	if leaked || !denials.MatchString(fmt.Sprint(err)) {
		t.Errorf("the snapshot has the later value: %t; it ended with %v, want a denial", leaked, err)
	}
}
