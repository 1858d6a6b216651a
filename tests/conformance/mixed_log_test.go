//go:build integration || long

package conformance

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice/tests/testkit/longtest"
)

var (
	mixedRequestsFlag = flag.Int("mixed-requests", longtest.Pick(600, mixedClusterRequests),
		"random requests sent to mixed clusters")
	mixedBatchFlag = flag.Int("mixed-batch", 1, "requests sent to a mixed cluster at once; more is faster")
)

// Intervals of the mixed cluster test, in random requests.
const (
	mixedClusterRequests = 5000 // a new cluster starts
	mixedRestockRequests = 200  // users and roles are created again
	mixedCompareRequests = 50   // the databases are compared and alarms are cleared
)

// TestMixedClusterAppliesEntriesAlike sends random requests of every type through an etcd member and a Sluice member
// of one cluster, and requires that all their buckets stay equal.
//
// The test needs both members and a quorum. It therefore never removes or readdresses them, and adds at most one
// voter that does not run. Lease expiry and member IDs depend on the clock, so a seed repeats a run only roughly; a
// failure prints the requests since the last comparison.
func TestMixedClusterAppliesEntriesAlike(t *testing.T) {
	t.Parallel()
	first, counts := seed(t), map[string]int{}
	for done := 0; done < *mixedRequestsFlag && !t.Failed(); done += mixedClusterRequests {
		seed := first + uint64(done/mixedClusterRequests)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			gen := &requestGenerator{filler: filler{rand.New(rand.NewPCG(seed, 5))}, peerURLs: idlePeerURLs(t)}
			r := &mixedRun{mixedCluster: startMixed(t), gen: gen, counts: counts, rewritten: map[int64]bool{}}
			gen.leaders = []uint64{r.etcd.id, r.sluice.id}
			r.run(min(mixedClusterRequests, *mixedRequestsFlag-done))
		})
	}
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%7d %s", counts[what], what)
	}
}

// mixedRun is the random test of one cluster.
type mixedRun struct {
	*mixedCluster
	gen          *requestGenerator
	authRevision uint64
	voters       int
	rewritten    map[int64]bool // revisions that may have deleted and then put one key
	counts       map[string]int // of outcomes
	recent       []string       // requests since the last comparison
	queued       []*mixedCall
}

// mixedCall is one RPC. Any outcome is acceptable as long as both members keep running.
type mixedCall struct {
	via          *mixedMember
	user         string // "" for no token
	authRevision uint64
	method       string
	req          proto.Message
	outcome
}

// uncertain reports whether the call failed in a way that leaves its effect unknown.
func (c *mixedCall) uncertain() bool {
	return c.code == codes.Unavailable || c.code == codes.DeadlineExceeded
}

func (r *mixedRun) run(requests int) {
	sent, methods := 0, weightedMethods()
	defer func() {
		if r.t.Failed() {
			r.t.Logf("failed after %d requests, the last ones:\n%s", sent, strings.Join(r.recent, "\n"))
		}
	}()
	for sent < requests {
		if sent%mixedRestockRequests == 0 {
			r.restock()
		}
		for end := min(requests, sent+mixedCompareRequests); sent < end; {
			if r.step(oneOf(r.gen, methods...)) {
				sent++
			}
		}
		r.flush()
		if sent == mixedClusterRequests/2 { // state rebuilt from disk must behave the same
			r.sluice.Kill()
			r.must(r.sluice.Spawn())
		}
		r.requireSameDatabases()
		r.recent = nil
		r.clearAlarms()
	}
	if r.gen.revision < int64(requests/40) {
		r.t.Errorf("%d requests reached only revision %d: too few writes succeed", requests, r.gen.revision)
	}
}

// internalEntry stands in the list of methods for log entries that clients cannot request directly.
const internalEntry = "internal entry"

// weightedMethods lists the RPCs of all services except Watch, each as often as its weight.
func weightedMethods() []string {
	weights := map[protoreflect.Name]int{
		"Txn": 400, "Put": 100, "DeleteRange": 20, "Compact": 15, "LeaseGrant": 80, "LeaseRevoke": 40, "Alarm": 15,
		"RoleGrantPermission": 20, "RoleRevokePermission": 20, "AuthEnable": 10, "AuthDisable": 1,
		"Defragment": 1, "Snapshot": 1, "MoveLeader": 2,
	}
	methods := slices.Repeat([]string{internalEntry}, 30)
	for _, name := range []protoreflect.Name{"KV", "Lease", "Cluster", "Maintenance", "Auth"} {
		all := (&pb.PutRequest{}).ProtoReflect().Descriptor().ParentFile().Services().ByName(name).Methods()
		for i := range all.Len() {
			weight, ok := weights[all.Get(i).Name()]
			if !ok {
				weight = 4
			}
			method := fmt.Sprintf("%s/%s", name, all.Get(i).Name())
			methods = append(methods, slices.Repeat([]string{method}, weight)...)
		}
	}
	return methods
}

// step generates one request and reports whether it was sent.
func (r *mixedRun) step(method string) bool {
	if method == internalEntry {
		return r.forwardEntry()
	}
	// A compaction must know the rewritten revisions, and a leader change would drop concurrent proposals.
	alone := method == "KV/Compact" || method == "Maintenance/MoveLeader"
	if alone {
		r.flush()
	}
	via := oneOf(r.gen, r.members()...)
	req := r.gen.request(methodOf("/etcdserverpb." + method).Input())
	if r.avoids(via, req) {
		return false
	}
	if add, ok := req.(*pb.MemberAddRequest); ok && r.voters > len(r.members()) {
		add.IsLearner = true
	}
	user, revision := r.caller(method)
	r.enqueue(&mixedCall{via: via, user: user, authRevision: revision, method: method, req: req})
	if alone || strings.HasPrefix(method, "Cluster/") || method == "Maintenance/Downgrade" {
		r.flush() // one change of the cluster at a time
	}
	return true
}

func (r *mixedRun) avoids(via *mixedMember, req proto.Message) bool {
	reason := r.crashesEtcd(via, req)
	if reason != "" {
		r.counts["avoided: "+reason]++
	}
	return reason != ""
}

// caller picks a user, "" for no token, and the auth revision of its token.
func (r *mixedRun) caller(method string) (user string, revision uint64) {
	user, revision = r.gen.user(), r.authRevision
	switch {
	case r.gen.chance(4):
		user = oneOf(r.gen, "", "unknown")
	case method != "KV/Txn" && r.gen.chance(50):
		user = "root"
	}
	if r.gen.chance(15) || !strings.HasPrefix(method, "KV/") && r.gen.chance(50) { // KV calls refuse old tokens
		revision = oneOf(r.gen, revision-1, revision-1, revision-1, 1, 0, revision+1, math.MaxInt64)
	}
	return user, revision
}

func (r *mixedRun) forwardEntry() bool {
	user, revision := r.caller(internalEntry)
	entry := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 1, Username: user, AuthRevision: revision}}
	name := oneOf[protoreflect.Name](r.gen,
		"lease_checkpoint", "lease_checkpoint", "lease_grant", "range", "authenticate", "cluster_member_attr_set")
	field := entry.ProtoReflect().Descriptor().Fields().ByName(name)
	req := r.gen.request(field.Message())
	if r.avoids(r.etcd, req) {
		return false
	}
	entry.ProtoReflect().Set(field, protoreflect.ValueOfMessage(req.ProtoReflect()))
	r.recent = append(r.recent, fmt.Sprintf("forwarded %.1000s", text(entry)))
	r.forward(entry)
	r.counts["forwarded: "+string(name)]++
	return true
}

func (r *mixedRun) enqueue(c *mixedCall) {
	r.queued = append(r.queued, c)
	if len(r.queued) >= *mixedBatchFlag {
		r.flush()
	}
}

// flush makes the queued calls concurrently and waits for them.
func (r *mixedRun) flush() {
	calls, before := r.queued, r.gen.revision
	r.queued = nil
	var wg sync.WaitGroup
	for _, c := range calls {
		ctx, timeout, data := r.t.Context(), 5*time.Second, encoded(r.t, c.req)
		if c.user != "" {
			ctx = r.asUser(c.user, c.authRevision)
		}
		if c.method == "Lease/LeaseKeepAlive" { // it blocks while an alarm prevents the revocation of an expired lease
			timeout = 200 * time.Millisecond
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			c.outcome = c.via.call(ctx, "/etcdserverpb."+c.method, data)
		})
	}
	wg.Wait()
	refresh := false
	for _, c := range calls {
		r.record(c)
		refresh = refresh || c.uncertain() || c.code == codes.OK && strings.HasPrefix(c.method, "Auth/")
	}
	if refresh {
		status := r.authStatus()
		r.authRevision, r.gen.revision = status.AuthRevision, status.Header.Revision
	}
	for _, c := range calls {
		r.observe(c, before)
	}
}

// record counts a finished call, and notes it and its revision.
func (r *mixedRun) record(c *mixedCall) {
	var revision int64
	for _, m := range c.messages {
		if m, ok := m.(interface{ GetHeader() *pb.ResponseHeader }); ok {
			revision = m.GetHeader().GetRevision()
		}
	}
	r.gen.revision = max(r.gen.revision, revision)
	r.counts[fmt.Sprintf("%v: %.60s", c.code, cmp.Or(c.message, c.method))]++
	r.recent = append(r.recent, fmt.Sprintf("%s as %q at %d of %d: %s {%.1000s}: %v %s, revision %d",
		c.via.kind, c.user, c.authRevision, r.authRevision, c.method, text(c.req), c.code, c.message, revision))
}

// observe updates what the generator knows about the cluster. before is the revision known when c began.
func (r *mixedRun) observe(c *mixedCall, before int64) {
	if c.code != codes.OK && !c.uncertain() && !strings.HasPrefix(c.method, "Cluster/") {
		return
	}
	switch req := c.req.(type) {
	case *pb.TxnRequest:
		putsAfterOpenDelete(req, func(*pb.DeleteRangeRequest, *pb.PutRequest) {
			for revision := before + 1; c.via == r.etcd && revision <= r.gen.revision; revision++ {
				r.rewritten[revision] = true
			}
		})
	case *pb.DowngradeRequest:
		// Cancel it before the last idle member is removed: see crashesEtcd.
		r.requireSameDatabases()
		r.retry(func(ctx context.Context) error {
			cancel := &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}
			_, err := pb.NewMaintenanceClient(r.sluice.conn).Downgrade(ctx, cancel)
			return err
		})
	case *pb.MemberAddRequest, *pb.MemberRemoveRequest, *pb.MemberUpdateRequest, *pb.MoveLeaderRequest:
		r.observeMembers()
	}
}

func (r *mixedRun) observeMembers() {
	r.catchUp()
	r.voters, r.gen.idleMembers = 0, nil
	for _, m := range r.memberList(r.etcd).Members {
		if !m.IsLearner {
			r.voters++
		}
		if !slices.Contains(r.gen.leaders, m.ID) {
			r.gen.idleMembers = append(r.gen.idleMembers, m.ID)
		}
	}
}

// administer queues a call as root.
func (r *mixedRun) administer(method string, req proto.Message) *mixedCall {
	c := &mixedCall{via: oneOf(r.gen, r.members()...), user: "root", authRevision: 1, method: method, req: req}
	r.enqueue(c)
	return c
}

// restock enables authentication and gives the users fresh permissions. Without it, random changes would soon leave
// every user with all permissions or none.
func (r *mixedRun) restock() {
	g, users, roles := r.gen, []string{"u1", "u2", "u3"}, []string{"r1", "r2", "r3"}
	r.administer("Auth/UserAdd", &pb.AuthUserAddRequest{Name: "root", Password: "pass"})
	for i, role := range roles {
		r.administer("Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: role})
		r.administer("Auth/UserAdd", &pb.AuthUserAddRequest{Name: users[i], Password: "pass"})
	}
	r.flush()
	r.administer("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	for i, role := range roles {
		r.administer("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: role})
		r.administer("Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: users[i], Role: "root"})
	}
	r.flush()
	for i, role := range roles {
		for range 2 + g.IntN(4) {
			key := g.key()
			r.administer("Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{
				Name: role,
				Perm: &authpb.Permission{
					PermType: authpb.Permission_READWRITE, Key: key, RangeEnd: []byte{key[0] + byte(1+g.IntN(4))},
				},
			})
		}
		for _, holder := range []string{users[i], g.user()} {
			r.administer("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: holder, Role: role})
		}
	}
	r.flush()
	r.administer("Auth/AuthEnable", &pb.AuthEnableRequest{})
}

func (r *mixedRun) clearAlarms() {
	list := r.administer("Maintenance/Alarm", &pb.AlarmRequest{})
	r.flush()
	for _, m := range list.messages {
		for _, a := range m.(*pb.AlarmResponse).Alarms {
			r.administer("Maintenance/Alarm",
				&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm})
		}
	}
	r.flush()
}
