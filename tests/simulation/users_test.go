package simulation

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func (s *sim) enableAuthentication() {
	s.insist("enable authentication", func(ctx context.Context) error {
		admin := pb.NewAuthClient(s.office.anyMember())
		_, err := admin.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "root"})
		if err := unless(err, rpctypes.ErrUserAlreadyExist); err != nil {
			return err
		}
		if _, err := admin.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}); err != nil {
			return err
		}
		_, err = admin.AuthEnable(ctx, &pb.AuthEnableRequest{})
		return err
	})
}

// The values of a user's key tell when they were written.
const (
	whileRevoked = "written while revoked"
	afterRegrant = "written after the permission has returned"
	forgedPrefix = "/users/forged/"
)

// user gets a permission, uses it, and loses it for good or for a moment. It has a role of the same name.
type user struct {
	sim   *sim
	name  string
	role  string // its own, or root
	route *route

	// Guarded by sim.mu.
	regranting bool
	regranted  bool // and afterRegrant is written
	watching   int  // streams that have neither ended nor delivered afterRegrant
}

// leaderOrAny returns the member that an administrator calls. Waiting for one that lags would hide that it does.
func (s *sim) leaderOrAny() *node {
	n := s.office.anyNode()
	s.locked(func() {
		if leader := s.health.leader; leader != nil && !leader.retired {
			n = leader
		}
	})
	return n
}

// usersAtOnce is how many users have their permission at a time.
const usersAtOnce = 4

// users is the administrator who creates and revokes one user after another.
type users struct {
	sim    *sim
	routes []*route
	all    []*user
}

func (s *sim) startRevocations(faulty, watching context.Context, running *sync.WaitGroup) *users {
	us := &users{sim: s}
	if !s.revocations {
		return us
	}
	us.routes = []*route{s.newClient("users 0"), s.newClient("users 1")}
	running.Go(func() {
		d := s.dice("administrator")
		for n := 0; sleep(faulty, upTo(d, time.Second)); n++ {
			// A grant whose outcome is unknown could follow its revocation, so a user with one is left alone.
			u := &user{sim: s, name: fmt.Sprint("user", n)}
			u.role, u.route = pick(d, u.name, "root"), pick(d, us.routes...).as(u.name)
			if within(faulty, 2*attemptTimeout, u.create) != nil {
				continue
			}
			us.all = append(us.all, u)
			if oldest := len(us.all) - usersAtOnce; oldest >= 0 {
				us.all[oldest].live(faulty, watching, d)
			}
		}
	})
	return us
}

func (u *user) key() string { return "/users/" + u.name }

func (u *user) permission() *authpb.Permission {
	return &authpb.Permission{
		PermType: authpb.Permission_READWRITE,
		Key:      []byte("/users/"), RangeEnd: []byte(clientv3.GetPrefixRangeEnd("/users/")),
	}
}

func (u *user) create(ctx context.Context) error {
	admin := pb.NewAuthClient(u.sim.office.to(u.sim.leaderOrAny()))
	_, err := admin.UserAdd(ctx, &pb.AuthUserAddRequest{Name: u.name, Password: u.name})
	if err == nil && u.role != "root" {
		_, err = admin.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: u.role})
	}
	if err == nil {
		err = u.grant(ctx, admin)
	}
	if err == nil {
		err = u.use(ctx)
	}
	return err
}

func (u *user) use(ctx context.Context) error {
	_, err := pb.NewKVClient(u.route.to(u.sim.leaderOrAny())).Range(ctx, &pb.RangeRequest{Key: []byte(u.key())})
	return err
}

func (u *user) grant(ctx context.Context, admin pb.AuthClient) (err error) {
	if u.role != "root" {
		_, err = admin.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: u.role, Perm: u.permission()})
	}
	if err == nil {
		_, err = admin.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: u.name, Role: u.role})
	}
	return err
}

// revoke returns once the revocation has, in one of the ways that an administrator has.
func (u *user) revoke(ctx context.Context, way int) error {
	return persist(ctx, func(ctx context.Context) (err error) {
		switch admin := pb.NewAuthClient(u.sim.office.to(u.sim.leaderOrAny())); {
		case way == 0:
			_, err = admin.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: u.name})
		case way == 1 && u.role != "root":
			_, err = admin.RoleRevokePermission(ctx, &pb.AuthRoleRevokePermissionRequest{
				Role: u.role, Key: u.permission().Key, RangeEnd: u.permission().RangeEnd,
			})
		default:
			_, err = admin.UserRevokeRole(ctx, &pb.AuthUserRevokeRoleRequest{Name: u.name, Role: u.role})
		}
		return unless(err, rpctypes.ErrUserNotFound, rpctypes.ErrRoleNotGranted, rpctypes.ErrPermissionNotGranted)
	})
}

func (u *user) live(faulty, watching context.Context, d dice) {
	s, way := u.sim, d.IntN(3)
	returns := way != 0 && d.chance(0.5)
	if !returns {
		var cancel context.CancelFunc
		watching, cancel = context.WithCancel(watching)
		defer time.AfterFunc(abandonedCallMax, cancel)
	}
	// Its token may be outdated by now.
	_ = within(faulty, probeTimeout, u.use)
	for range 2 {
		go u.watch(watching, u.route.anyMember())
	}
	if !sleep(faulty, 4*(s.commit+s.delay)+upTo(d, time.Second)) || u.revoke(faulty, way) != nil {
		return
	}
	s.count(countRevoked, 1)
	if !returns {
		u.tryEverywhere(watching, u.change)
	}
	if u.write(faulty, whileRevoked) != nil {
		return
	}
	if !returns {
		u.tryEverywhere(watching, u.read)
		return
	}
	sleep(faulty, upTo(d, time.Second))
	s.locked(func() { u.regranting = true })
	err := persist(faulty, func(ctx context.Context) error {
		return u.grant(ctx, pb.NewAuthClient(s.office.to(s.leaderOrAny())))
	})
	if err == nil && u.write(faulty, afterRegrant) == nil {
		s.locked(func() { u.regranted = true })
	}
}

func (u *user) write(ctx context.Context, value string) error {
	return persist(ctx, func(ctx context.Context) error {
		_, err := u.sim.office.to(u.sim.leaderOrAny()).put(ctx, u.key(), value)
		return err
	})
}

// watch ignores the cancellation of a watcher that it has had, as Patroni does, and waits for its stream to end. A
// compaction is the exception: as in etcd, its cancellation leaves the stream open.
func (u *user) watch(ctx context.Context, c conn) {
	done := func() {}
	defer func() { done() }()
	err := watch(ctx, c, &pb.WatchCreateRequest{Key: []byte(u.key())}, func(r *pb.WatchResponse) error {
		if r.CompactRevision != 0 {
			u.sim.note("a compaction has overtaken a watch of %s", u.name)
		}
		if r.Created && r.Canceled || r.CompactRevision != 0 {
			return errCanceled
		}
		if r.Created {
			u.sim.locked(func() {
				if !u.regranting { // or else it may have begun after the last write
					u.watching++
					done = func() { u.sim.locked(func() { u.watching-- }) }
				}
			})
		}
		for _, event := range r.Events {
			u.got("a watch", event.Kv.Value)
			if string(event.Kv.Value) == afterRegrant {
				return errCanceled
			}
		}
		return nil
	})
	if err != nil && strings.Contains(err.Error(), "authentication has changed") {
		u.sim.count(countRechecks, 1)
	}
}

func (u *user) got(how string, value []byte) {
	u.sim.locked(func() {
		if string(value) == whileRevoked && !u.regranting {
			u.sim.fail(revokedStays, "%s over %s gives %s a value that was written after its revocation",
				how, u.route.kind, u.name)
		}
	})
}

// tryEverywhere makes calls through all members at once, and does not wait for them.
func (u *user) tryEverywhere(ctx context.Context, calls func(context.Context, *node)) {
	for _, n := range u.sim.all() {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, abandonedCallMax)
			defer cancel()
			calls(ctx, n)
		}()
	}
}

func (u *user) read(ctx context.Context, n *node) {
	for _, serializable := range []bool{true, false} {
		request := &pb.RangeRequest{Key: []byte(u.key()), Serializable: serializable}
		got, _ := pb.NewKVClient(u.route.to(n)).Range(ctx, request)
		for _, kv := range got.GetKvs() {
			u.got("a get from "+n.Name, kv.Value)
		}
	}
}

// change makes one call of each kind that changes something. None would do harm.
func (u *user) change(ctx context.Context, n *node) {
	c, update := u.route.to(n), pb.MemberUpdateRequest{PeerURLs: []string{n.PeerURL}}
	u.sim.locked(func() { update.ID = n.id })
	var calls sync.WaitGroup
	defer calls.Wait()
	refuse := func(what string, call func() error) {
		calls.Go(func() {
			if call() == nil {
				u.sim.fail(revokedStays, "%s takes %s from %s over %s, after its revocation", n, what, u.name, u.route.kind)
			}
		})
	}
	refuse("a put", func() error {
		_, err := c.put(ctx, forgedPrefix+u.name, "")
		return err
	})
	refuse("a membership change", func() error {
		_, err := pb.NewClusterClient(c).MemberUpdate(ctx, &update)
		return err
	})
	refuse("a change of an alarm", func() error {
		disarm := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: 1, Alarm: pb.AlarmType_NOSPACE}
		_, err := pb.NewMaintenanceClient(c).Alarm(ctx, disarm)
		return err
	})
}

// check fails the run if a refused write has taken effect, or if a watch has outlived its permission without a word.
func (us *users) check() {
	s := us.sim
	s.insist("look for forged keys", func(ctx context.Context) error {
		kv := clientv3.NewKVFromKVClient(pb.NewKVClient(s.office.anyMember()), nil)
		got, err := kv.Get(ctx, forgedPrefix, clientv3.WithPrefix())
		if err == nil && len(got.Kvs) > 0 {
			s.fail(revokedStays, "%s was written after a revocation", got.Kvs[0].Key)
		}
		return err
	})
	deadline := time.Now().Add(time.Minute)
	for _, u := range us.all {
		for stale := true; stale; {
			s.locked(func() { stale = u.regranted && u.watching > 0 })
			if stale && time.Now().After(deadline) {
				s.fail(neverStale, "a watch of %s over %s has neither ended nor got its last event", u.name, u.route.kind)
			} else if stale {
				time.Sleep(time.Second)
			}
		}
	}
}
