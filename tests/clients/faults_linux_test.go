package clients

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/testkit"
	"sluice/internal/testkit/wait"
	"sluice/runtime/longtest"
)

var patiently = testkit.Wait{Limit: wait.Limit, Pause: 200 * time.Millisecond}

func TestMain(m *testing.M) { testkit.Main(m) }

// suite is one cluster and all the clients that use it.
type suite struct {
	cluster   *process.Cluster
	ca        *process.Identity // of the peer certificates
	endpoints string            // host:port of each member, separated by commas
	libraries []library
	workers   []worker
	patroni   patroni
}

func TestThirdPartyClientsWorkThroughFaults(t *testing.T) {
	longtest.Only(t)
	s := &suite{libraries: needLibraries(t), ca: process.NewCA(t, "peers")}
	s.startCluster(t)
	s.patroni = startPatroni(t, s.endpoints)
	s.workers = startWorkers(t, "", s.libraries, s.endpoints)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"healthy cluster and canceled calls", s.healthy},
		{"rolling restart", s.rollingRestart},
		{"killed leader", s.killedLeader},
		{"member that cannot serve", s.memberThatCannotServe},
		{"leases and locks are still held", s.stillHeld},
		{"switchover", s.patroni.switchOver},
	} {
		if !t.Run(step.name, step.run) {
			for _, d := range s.cluster.Members {
				t.Logf("%s at %s:\n%s", d.Name, d.Client, tail(d.Log(), 4000))
			}
			return
		}
	}
}

func (s *suite) startCluster(t *testing.T) {
	// A needless election on a busy machine would fail calls.
	s.cluster = testkit.Describe(t, testkit.Spec{Size: 3, Flags: []string{"--election-timeout=2000"}})
	s.cluster.SecurePeers()
	for _, d := range s.cluster.Members {
		d.Extra = slices.DeleteFunc(d.Extra, func(flag string) bool { return flag == "--peer-auto-tls" })
		d.Extra = append(d.Extra, "--peer-client-cert-auth")
		d.Extra = append(d.Extra, testkit.TLSFlags(t, "--peer-", s.ca, s.ca.Issue(t, d.Name))...)
	}
	testkit.Check(t, s.cluster.Start(t.Context()))
	s.endpoints = strings.ReplaceAll(strings.Join(s.cluster.Endpoints(), ","), "http://", "")
}

// awaitAll waits until every client has made progress.
func (s *suite) awaitAll(t *testing.T) {
	t.Helper()
	awaitWork(t, s.workers)
	s.patroni.awaitRenewal(t)
}

func (s *suite) healthy(t *testing.T) {
	s.awaitAll(t)
	wantNoFailures(t, s.workers, nil)
}

func (s *suite) rollingRestart(t *testing.T) {
	for _, d := range s.cluster.Members {
		testkit.Check(t, d.Stop())
		testkit.Check(t, d.Start(t.Context()))
		s.awaitAll(t)
	}
}

func (s *suite) killedLeader(t *testing.T) {
	var leader *process.Daemon
	patiently.Until(t, func(ctx context.Context) (err error) {
		leader, err = s.cluster.Leader(ctx)
		return err
	})
	leader.Kill()
	s.awaitAll(t)
	testkit.Check(t, leader.Start(t.Context()))
}

// memberThatCannotServe restarts the first endpoint with a peer certificate from another CA. gRPC's balancers must
// avoid it without failing a call, both in running clients and in new ones.
func (s *suite) memberThatCannotServe(t *testing.T) {
	d := s.cluster.Members[0]
	testkit.Check(t, d.Stop())
	s.awaitAll(t)
	before, flags := failureCounts(t, s.workers), d.Extra
	foreign := process.NewCA(t, "another").Issue(t, d.Name)
	d.Extra = slices.Concat(flags, testkit.TLSFlags(t, "--peer-", s.ca, foreign))
	testkit.Check(t, d.Spawn())
	if healthStatus(t, d) == http.StatusOK {
		t.Fatalf("%s serves with a certificate from another CA", d.Name)
	}

	withPolicies := slices.DeleteFunc(slices.Clone(s.libraries), func(l library) bool { return l.policies == nil })
	balanced := slices.DeleteFunc(slices.Clone(s.workers), func(w worker) bool { return !w.balanced })
	balanced = append(balanced, startWorkers(t, "new/", withPolicies, s.endpoints)...)
	noFailures := func() { wantNoFailures(t, balanced, before) }
	for range 15 { // long enough for the clients to try the member several times
		awaitWork(t, balanced, noFailures)
	}
	s.awaitAll(t)
	noFailures()
	select {
	case <-d.Exited():
		t.Fatalf("%s has exited, so the clients had nothing to avoid", d.Name)
	default:
	}

	d.Kill()
	d.Extra = flags
	testkit.Check(t, d.Start(t.Context()))
	s.awaitAll(t)
}

// healthStatus returns the status of a starting member's /health, or 0 if it does not respond. Sluice responds once it
// has given up waiting for a quorum, and etcd never does.
func healthStatus(t *testing.T, d *process.Daemon) int {
	ctx := testkit.Timeout(t, 20*time.Second)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, d.Client+"/health", nil)
	testkit.Check(t, err)
	request.Close = true
	for ; ctx.Err() == nil; time.Sleep(patiently.Pause) {
		if response, err := d.HTTP().Do(request); err == nil {
			testkit.Check(t, response.Body.Close())
			return response.StatusCode
		}
	}
	return 0
}

// stillHeld checks the keys that the workers attached to their leases, once, at the start.
func (s *suite) stillHeld(t *testing.T) {
	client := testkit.Connect(t, s.cluster)
	keys := []string{"held/node/lock"}
	for _, w := range s.workers {
		keys = append(keys, "held/"+w.name)
	}
	for _, key := range keys {
		var got *clientv3.GetResponse
		patiently.Until(t, func(ctx context.Context) (err error) {
			got, err = client.Get(ctx, key)
			return err
		})
		if len(got.Kvs) != 1 || got.Kvs[0].Lease == 0 {
			t.Errorf("%s is %v, want a key with a lease", key, got.Kvs)
		}
	}
}
