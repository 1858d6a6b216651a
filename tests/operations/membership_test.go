//go:build long

package operations

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// settleTime is longer than the five seconds for which the strict check wants a member to have been connected.
const settleTime = 6 * time.Second

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// isTimeout reports whether err is one of etcd's errors for a request whose outcome is unknown.
func isTimeout(err error) bool {
	return isAny(err, rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail, rpctypes.ErrTimeoutDueToConnectionLost)
}

// memberChange is a call that goes to the member with the index via. Member 0 is the leader.
type memberChange struct {
	via    int
	remove int // the index of a follower, or 0 to add a voter that never starts
}

// The strict check would refuse the last change of each case if the calls came in turn.
func TestConcurrentMembershipChangesKeepTheQuorum(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		dead    int // voters besides the three that run
		changes []memberChange
	}{
		"additions through the leader":     {0, []memberChange{{via: 0}, {via: 0}, {via: 0}}},
		"additions through every member":   {0, []memberChange{{via: 0}, {via: 1}, {via: 2}}},
		"removals through the leader":      {1, []memberChange{{via: 0, remove: 1}, {via: 0, remove: 2}}},
		"followers that remove themselves": {1, []memberChange{{via: 1, remove: 1}, {via: 2, remove: 2}}},
		"an addition beside a removal":     {1, []memberChange{{via: 1}, {via: 0, remove: 2}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := testkit.StartCluster(t, testkit.Spec{Size: 3 + c.dead, Links: true, Dir: testkit.ShortDir(t)})
			running := cluster.Members[:3]
			makeLeader(t, "", cluster, running[0])
			for _, d := range cluster.Members[3:] {
				d.Kill()
			}
			cluster.Links.SetRoundTrip(200 * time.Millisecond) // every call arrives before the first one commits
			time.Sleep(settleTime)

			accepted := 0
			wait.For(t, "an accepted change", func() bool {
				var refused int
				accepted, refused = changeAtOnce(t, running, c.changes)
				return refused < len(c.changes)
			})
			if accepted == len(c.changes) {
				t.Fatalf("all %d changes were accepted", accepted)
			}
			client := connect(t, "", running[0])
			eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", "v")) })
		})
	}
}

// changeAtOnce makes the calls concurrently. The outcome of those that are neither accepted nor refused is unknown.
func changeAtOnce(t *testing.T, members []*process.Daemon, changes []memberChange) (accepted, refused int) {
	t.Helper()
	ctx, errs, start := bounded(t), make([]error, len(changes)), make(chan struct{})
	var calls sync.WaitGroup
	for i, change := range changes {
		client := connect(t, "", members[change.via])
		check(t, errOf(client.MemberList(ctx, clientv3.WithSerializable()))) // opens the connection
		id, url := memberIDOf(t, members[change.remove]), "http://"+need.Address(t)
		calls.Go(func() {
			<-start
			if change.remove == 0 {
				errs[i] = errOf(client.MemberAdd(ctx, []string{url}))
			} else {
				errs[i] = errOf(client.MemberRemove(ctx, id))
			}
		})
	}
	close(start)
	calls.Wait()
	t.Logf("results: %v", errs)
	for i, err := range errs {
		removesItself := changes[i].remove != 0 && changes[i].remove == changes[i].via
		switch {
		case err == nil:
			accepted++
		case isAny(err, rpctypes.ErrUnhealthy, rpctypes.ErrMemberNotEnoughStarted):
			refused++
		case isTimeout(err) || errors.Is(err, rpctypes.ErrLeaderChanged):
		case removesItself && (errors.Is(err, rpctypes.ErrStopped) || status.Code(err) == codes.Unavailable):
		default:
			t.Errorf("change %+v failed with an error that installers do not retry: %v", changes[i], err)
		}
	}
	return accepted, refused
}

// promoteUntilDecided repeats a promotion while the learner is not ready, or the cluster is electing a leader.
func promoteUntilDecided(t *testing.T, client *clientv3.Client, id uint64) {
	t.Helper()
	wait.Until(t, func(ctx context.Context) error {
		_, err := client.MemberPromote(ctx, id)
		if isAny(err, rpctypes.ErrMemberLearnerNotReady, rpctypes.ErrUnhealthy, rpctypes.ErrLeaderChanged) {
			return err
		}
		check(t, err)
		return nil
	})
}

func wantLearners(t *testing.T, client *clientv3.Client, want int) {
	t.Helper()
	list, err := client.MemberList(bounded(t))
	check(t, err)
	learners := slices.DeleteFunc(list.Members, func(m *pb.Member) bool { return !m.IsLearner })
	if len(learners) != want {
		t.Fatalf("the learners are %v, want %d", learners, want)
	}
}

// A learner that has stopped keeps its share of the log for a long time, so that alone does not show that it is ready.
func TestLearnerIsPromotedOnlyWhileItRuns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		voters int
		paused bool // its connections stay open
	}{
		"killed beside one voter":  {voters: 1},
		"killed beside two voters": {voters: 2},
		"paused beside two voters": {voters: 2, paused: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := testkit.StartCluster(t, testkit.Spec{Size: c.voters, Dir: testkit.ShortDir(t)})
			voters := slices.Clone(cluster.Members)
			last := connect(t, "", voters[c.voters-1])
			learner, err := cluster.Add(bounded(t), voters[0].Program, true)
			check(t, err)
			var revision int64
			for range 100 {
				revision = putRevision(t, last, "k")
			}
			wait.For(t, "the learner to catch up", func() bool {
				response, err := learner.Status(t.Context())
				return err == nil && response.Header.Revision >= revision
			})
			id := memberIDOf(t, learner)
			if c.paused {
				check(t, learner.Signal(syscall.SIGSTOP))
			} else {
				learner.Kill()
			}
			time.Sleep(settleTime)

			for _, d := range voters { // the leader, and any follower
				_, err := connect(t, "", d).MemberPromote(bounded(t), id)
				if !errors.Is(err, rpctypes.ErrMemberLearnerNotReady) {
					t.Fatalf("promotion through %s: %v, want %v", d.Name, err, rpctypes.ErrMemberLearnerNotReady)
				}
			}
			wantLearners(t, last, 1)
			putRevision(t, last, "k")

			if c.paused {
				check(t, learner.Signal(syscall.SIGCONT))
			} else {
				check(t, learner.Spawn())
			}
			promoteUntilDecided(t, last, id)
			wantLearners(t, last, 0)
			putRevision(t, last, "k")
		})
	}
}

func TestRequestedPromotionIsCountedOnce(t *testing.T) {
	t.Parallel()
	for _, throughLeader := range []bool{true, false} {
		cluster := testkit.StartCluster(t, testkit.Spec{Size: 2, Dir: testkit.ShortDir(t)})
		learner, err := cluster.Add(bounded(t), cluster.Members[0].Program, true)
		check(t, err)
		through := cluster.Members[0]
		status, err := through.Status(bounded(t))
		check(t, err)
		if leads := status.Leader == status.Header.MemberId; leads != throughLeader {
			through = cluster.Members[1]
		}
		promoteUntilDecided(t, connect(t, "", through), memberIDOf(t, learner))
		var counted float64
		for _, d := range cluster.Members[:2] {
			putRevision(t, connect(t, "", d), "k") // it has applied the promotion
			series, err := d.Scrape(t.Context())
			check(t, err)
			counted += series["etcd_server_learner_promote_successes"]
		}
		if counted != 1 {
			t.Errorf("the promotion is counted %v times", counted)
		}
	}
}

// A client that authenticates by its certificate has no token that a follower could pass on to the leader.
func TestRootWithOnlyACertificatePromotesThroughAFollower(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	flags := append(testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), "--client-cert-auth", "--bcrypt-cost=4")
	cluster := testkit.Describe(t, testkit.Spec{Size: 2, Flags: flags, Dir: testkit.ShortDir(t)})
	useCertificate := func(d *process.Daemon, user string) *process.Daemon {
		d.Client, d.TLS = https(d.Client), ca.Issue(t, user).TLS(ca)
		return d
	}
	leader, follower := useCertificate(cluster.Members[0], "root"), useCertificate(cluster.Members[1], "root")
	check(t, cluster.Start(t.Context()))
	learner, err := cluster.Announce(bounded(t), leader.Program, true)
	check(t, err)
	cluster.Members = cluster.Members[:2]
	t.Cleanup(learner.Kill)
	id, err := cluster.ID(bounded(t), learner)
	check(t, err)
	enableAuth(t, leader)
	makeLeader(t, "", cluster, leader)
	asApp := *follower
	root, app := connect(t, "", follower), connect(t, "", useCertificate(&asApp, "app"))

	// A refusal that the follower did not pass on would end in a timeout.
	for name, c := range map[string]struct {
		client *clientv3.Client
		id     uint64
		want   error
	}{
		"a learner that has not started": {root, id, rpctypes.ErrMemberLearnerNotReady},
		"a voter":                        {root, memberIDOf(t, leader), rpctypes.ErrMemberNotLearner},
		"an unknown member":              {root, id + 1, rpctypes.ErrMemberNotFound},
		"by another user":                {app, id, rpctypes.ErrPermissionDenied},
	} {
		if _, err := c.client.MemberPromote(bounded(t), c.id); !errors.Is(err, c.want) {
			t.Errorf("promotion of %s: %v, want %v", name, err, c.want)
		}
	}

	check(t, useCertificate(learner, "root").Spawn())
	promoteUntilDecided(t, root, id)
	wantLearners(t, root, 0)
}
