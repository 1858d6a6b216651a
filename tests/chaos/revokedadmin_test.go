//go:build integration || long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"sluice/internal/sleep"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// invoke makes a unary call with a token, and discards the response.
func invoke(ctx context.Context, route streamRoute, method, token string, request proto.Message) error {
	receive, err := route.open(ctx, method, token, request)
	if err != nil {
		return err
	}
	return receive(new(emptypb.Empty))
}

func logIn(t *testing.T, route streamRoute, name string) string {
	t.Helper()
	token, err := (&reader{user: &account{name: name}, route: route}).login(wait.Context(t))
	testkit.Check(t, err)
	return token
}

// clusterChanges are the calls for root whose effect is on every member.
var clusterChanges = map[string]proto.Message{
	pb.Cluster_MemberAdd_FullMethodName:     &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.1:0"}},
	pb.Cluster_MemberRemove_FullMethodName:  &pb.MemberRemoveRequest{ID: 1},
	pb.Cluster_MemberUpdate_FullMethodName:  &pb.MemberUpdateRequest{ID: 1},
	pb.Cluster_MemberPromote_FullMethodName: &pb.MemberPromoteRequest{ID: 1},
	pb.Maintenance_Alarm_FullMethodName: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE,
	},
	pb.Maintenance_Downgrade_FullMethodName: &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL},
	pb.KV_Compact_FullMethodName:            &pb.CompactionRequest{Revision: 1},
	pb.Auth_RoleAdd_FullMethodName:          &pb.AuthRoleAddRequest{Name: "new"},
}

func TestLaggingMemberChangesNothingForARevokedAdministrator(t *testing.T) {
	d, root, late := startWithFollower(t)
	for _, name := range []string{"demoted", "stolen"} {
		root.addUser(name, userPassword)
		root.do(func(ctx context.Context) (any, error) { return root.UserGrantRole(ctx, name, "root") })
	}
	root.enableAuth("")
	route, refusal := grpcStreams(t, "gRPC", late), regexp.MustCompile("permission denied|invalid auth token")
	for name, revoke := range map[string]func(context.Context) (any, error){
		"demoted": func(ctx context.Context) (any, error) { return root.UserRevokeRole(ctx, "demoted", "root") },
		"stolen":  func(ctx context.Context) (any, error) { return root.UserChangePassword(ctx, "stolen", "new") },
	} {
		token := logIn(t, route, name)
		d.lag(late)
		root.do(revoke)
		var calls sync.WaitGroup
		for method, request := range clusterChanges {
			calls.Go(func() {
				if err := invoke(wait.Context(t), route, method, token, request); !refusal.MatchString(fmt.Sprint(err)) {
					t.Errorf("%s by the user %s: got %v, want a refusal", method, name, err)
				}
			})
		}
		calls.Wait()
		d.c.Links.Heal()
	}

	token := logIn(t, route, "root")
	d.c.Links.Isolate(late.Name)
	testkit.Check(t, invoke(wait.Context(t), route, pb.Maintenance_HashKV_FullMethodName, token, &pb.HashKVRequest{}))
}

func TestMemberThatReturnsAcceptsOnlyTheTokensThatAreStillInUse(t *testing.T) {
	const ttl = 3 * time.Second
	c := cluster(t, false, programs(t, "sluice", "sluice", "sluice"), fmt.Sprint("--auth-token-ttl=", ttl.Seconds()),
		"--bcrypt-cost=4")
	up, away := grpcStreams(t, "gRPC", c.Members[0]), c.Members[2]
	root := connectAsRoot(t, c.Members[0].Client)
	root.addUser("root", userPassword)
	testkit.Check(t, away.Stop())
	root.enableAuth("")
	use := func(route streamRoute, token string) error {
		request := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
		return invoke(wait.Context(t), route, pb.KV_Range_FullMethodName, token, request)
	}
	idle, used := logIn(t, up, "root"), logIn(t, up, "root")
	ctx, stop := context.WithCancel(t.Context())
	var using sync.WaitGroup
	defer using.Wait()
	defer stop()
	using.Go(func() {
		for sleep.For(ctx, ttl/20) && use(up, used) == nil {
		}
	})

	time.Sleep(ttl + ttl/10)
	testkit.Check(t, away.Start(t.Context()))
	returned := grpcStreams(t, "gRPC", away)
	wait.Until(t, func(context.Context) error { return use(returned, used) })
	if err := use(returned, idle); !errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken) {
		t.Errorf("the expired token: got %v, want it refused", err)
	}
}
