//go:build integration || long

package clients

import (
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit/longtest"
)

// client is a program or library that is run in every state and on every path that it supports.
type client struct {
	name        string // its keys are under /name/
	start       func(*testing.T, access) session
	unsupported []string // names of states and paths
	// largeItem returns one of the client's large keys, without its prefix, and the value. If nil, any will do.
	largeItem func(i int) (key, value string)
}

// session is a running client. Its methods end the test if the client misbehaves.
type session interface {
	// work waits until the client has read and written several more times.
	work(*testing.T)
	// receiveLarge checks that the client gets all its large keys, which come in one response.
	receiveLarge(t *testing.T, admin *clientv3.Client)
	// wantHeld checks that the client still has its leases and locks.
	wantHeld(t *testing.T, admin *clientv3.Client)
}

// The gRPC proxy serves no JSON.
var clients = []client{
	{name: lua.name, start: lua.start, unsupported: []string{grpcProxy}},
	// etcd3gw has no login. It needs each watch response in one HTTP chunk, and HAProxy's HTTP mode splits large ones.
	{name: etcd3gw.name, start: etcd3gw.start, unsupported: []string{
		grpcProxy, haproxyHTTP, passwordState, regrantedState,
	}},
	{name: websocket.name, start: websocket.start, unsupported: []string{grpcProxy}},
	{name: "patroni", start: startSolePatroni, unsupported: []string{grpcProxy}},
	{name: cCore.name, start: cCore.start},
	{name: java.name, start: java.start},
	{name: node.name, start: node.start},
	{name: "vault", start: startVault, largeItem: largeVaultItem},
	{name: "coredns", start: startCoreDNS, largeItem: largeDNSItem},
}

func (c client) supports(name string) bool { return !slices.Contains(c.unsupported, name) }

// run is one client on one path.
type run struct {
	client client
	path   path
}

// plan returns the runs in states[index]. Each client moves to its next path from one state to the next, and the
// clients begin at different paths.
func plan(index int) (runs []run) {
	for i, c := range clients {
		if c.supports(states[index].name) {
			usable := slices.DeleteFunc(slices.Clone(paths), func(p path) bool { return !c.supports(p.name) })
			runs = append(runs, run{c, usable[(i+index)%len(usable)]})
		}
	}
	return runs
}

func TestPlanCoversEverySupportedPair(t *testing.T) {
	type pair [2]string
	covered := map[pair]bool{}
	for i, s := range states {
		for _, r := range plan(i) {
			covered[pair{r.client.name, s.name}] = true
			covered[pair{r.client.name, r.path.name}] = true
			covered[pair{s.name, r.path.name}] = true
		}
	}
	want := func(a, b string, supported bool) {
		if covered[pair{a, b}] != supported {
			t.Errorf("%s with %s: planned is %t, want %t", a, b, !supported, supported)
		}
	}
	for _, c := range clients {
		for _, s := range states {
			want(c.name, s.name, c.supports(s.name))
		}
		for _, p := range paths {
			want(c.name, p.name, c.supports(p.name))
		}
	}
	for _, s := range states {
		for _, p := range paths {
			want(s.name, p.name, true)
		}
	}
}

// The subtests are named STATE/CLIENT/PATH. The clients of one state use the same cluster, one after another.
func TestClientsWorkInEveryState(t *testing.T) {
	for i, s := range states {
		runs := slices.DeleteFunc(plan(i), func(r run) bool {
			return !longtest.Includes(s.name+"/"+r.client.name+"/"+r.path.name,
				"fresh/lua/direct", "fresh/etcd3gw/haproxy-tcp", "restored/lua/haproxy-tcp", "restored/etcd3gw/direct",
				"regranted/patroni/haproxy-http", "regranted/c-core/grpc-proxy")
		})
		if len(runs) == 0 {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			cluster := s.start(t, clients...)
			for _, r := range runs {
				t.Run(r.client.name+"/"+r.path.name, func(t *testing.T) { r.test(t, s, cluster) })
			}
			if t.Failed() {
				logMembers(t, cluster.Members...)
			}
		})
	}
}

func (r run) test(t *testing.T, s state, cluster *process.Cluster) {
	members := cluster.Members
	if s.fault != nil {
		members = leaderFirst(t, cluster) // so that a client which takes the first endpoint loses its member
	}
	a := access{endpoints: addresses(members...), password: s.password, faults: s.fault != nil}
	admin := connect(t, a)
	if r.path.start != nil {
		a.endpoints, a.proxy = []string{r.path.start(t, members)}, r.path.name
	}

	running := r.client.start(t, a)
	running.work(t)
	running.receiveLarge(t, admin)
	if s.fault != nil {
		s.fault(t, members)
	}
	running.work(t)
	running.wantHeld(t, admin)
}

func leaderFirst(t *testing.T, c *process.Cluster) []*process.Daemon {
	t.Helper()
	i := slices.Index(c.Members, awaitLeader(t, c))
	return slices.Concat(c.Members[i:], c.Members[:i])
}
