package conformance

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var mixedRequestsFlag = flag.Int("mixed-requests", mixedClusterRequests, "random requests sent to mixed clusters")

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
	via := oneOf(r.gen, r.members()...)
	req := r.gen.request(methodOf("/etcdserverpb." + method).Input())
	if r.avoids(via, req) {
		return false
	}
	if add, ok := req.(*pb.MemberAddRequest); ok && r.voters > len(r.members()) {
		add.IsLearner = true
	}
	user, revision := r.caller(method)
	o := r.send(via, user, revision, method, req)
	if o.code == codes.OK {
		r.counts["OK: "+method]++
	} else {
		r.counts[fmt.Sprintf("%v: %.60s", o.code, o.message)]++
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

// send makes one call. Any outcome is acceptable as long as both members keep running.
func (r *mixedRun) send(via *mixedMember, user string, revision uint64, method string, req proto.Message) outcome {
	ctx, timeout := r.t.Context(), 5*time.Second
	if user != "" {
		ctx = r.asUser(user, revision)
	}
	if method == "Lease/LeaseKeepAlive" { // it blocks while an alarm prevents the revocation of an expired lease
		timeout = 200 * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	o := via.call(ctx, "/etcdserverpb."+method, encoded(r.t, req))
	r.observe(via, method, req, o, fmt.Sprintf("%s as %q at %d of %d", via.kind, user, revision, r.authRevision))
	return o
}

// observe updates what the generator knows about the cluster after a call.
func (r *mixedRun) observe(via *mixedMember, method string, req proto.Message, o outcome, caller string) {
	before := r.gen.revision
	for _, m := range o.messages {
		if m, ok := m.(interface{ GetHeader() *pb.ResponseHeader }); ok {
			r.gen.revision = max(r.gen.revision, m.GetHeader().GetRevision())
		}
	}
	r.recent = append(r.recent, fmt.Sprintf("%s: %s {%.1000s}: %v %s, revision %d",
		caller, method, text(req), o.code, o.message, r.gen.revision))
	uncertain := o.code == codes.Unavailable || o.code == codes.DeadlineExceeded
	if uncertain || o.code == codes.OK && strings.HasPrefix(method, "Auth/") {
		status := r.authStatus()
		r.authRevision, r.gen.revision = status.AuthRevision, status.Header.Revision
	}
	switch req := req.(type) {
	case *pb.TxnRequest:
		putsAfterOpenDelete(req, func(*pb.DeleteRangeRequest, *pb.PutRequest) {
			for revision := before + 1; via == r.etcd && revision <= r.gen.revision; revision++ {
				r.rewritten[revision] = true
			}
		})
	case *pb.DowngradeRequest:
		r.downgraded = r.downgraded || req.Action == pb.DowngradeRequest_ENABLE && (o.code == codes.OK || uncertain)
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

func (r *mixedRun) administer(method string, req proto.Message) outcome {
	return r.send(oneOf(r.gen, r.members()...), "root", 1, method, req)
}

// restock enables authentication and gives the users fresh permissions. Without it, random changes would soon leave
// every user with all permissions or none.
func (r *mixedRun) restock() {
	g := r.gen
	for _, n := range []string{"1", "2", "3"} {
		user, role := "u"+n, "r"+n
		r.administer("Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: role})
		r.administer("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: role})
		for range 2 + g.IntN(4) {
			key := g.key()
			r.administer("Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{
				Name: role,
				Perm: &authpb.Permission{
					PermType: authpb.Permission_READWRITE, Key: key, RangeEnd: []byte{key[0] + byte(1+g.IntN(4))},
				},
			})
		}
		r.administer("Auth/UserAdd", &pb.AuthUserAddRequest{Name: user, Password: "pass"})
		r.administer("Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: user, Role: "root"})
		for _, holder := range []string{user, g.user()} {
			r.administer("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: holder, Role: role})
		}
	}
	r.administer("Auth/UserAdd", &pb.AuthUserAddRequest{Name: "root", Password: "pass"})
	r.administer("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	r.administer("Auth/AuthEnable", &pb.AuthEnableRequest{})
}

func (r *mixedRun) clearAlarms() {
	for _, m := range r.administer("Maintenance/Alarm", &pb.AlarmRequest{}).messages {
		for _, a := range m.(*pb.AlarmResponse).Alarms {
			r.administer("Maintenance/Alarm",
				&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm})
		}
	}
}
