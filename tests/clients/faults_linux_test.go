//go:build long

package clients

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

// suite is one cluster and all the clients that use it.
type suite struct {
	cluster *process.Cluster
	ca      *pki.Identity // of the peer certificates
	access  access
	workers []worker
	patroni patroni
}

func TestThirdPartyClientsWorkThroughFaults(t *testing.T) {
	s := &suite{ca: pki.NewCA(t, "peers")}
	s.startCluster(t)
	s.patroni = startPatroni(t, s.access)
	s.workers = startWorkers(t, "", s.access, cCore, java, node)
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
			logMembers(t, s.cluster.Members...)
			return
		}
	}
}

func (s *suite) startCluster(t *testing.T) {
	s.cluster = testkit.Describe(t, testkit.Spec{Size: 3, Flags: []string{calmElections}})
	s.cluster.SecurePeers()
	for _, d := range s.cluster.Members {
		d.Extra = slices.DeleteFunc(d.Extra, func(flag string) bool { return flag == "--peer-auto-tls" })
		d.Extra = append(d.Extra, "--peer-client-cert-auth")
		d.Extra = append(d.Extra, testkit.TLSFlags(t, "--peer-", s.ca, s.ca.Issue(t, d.Name))...)
	}
	testkit.Check(t, s.cluster.Start(t.Context()))
	s.access = access{endpoints: addresses(s.cluster.Members...), faults: true}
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
	leader := awaitLeader(t, s.cluster)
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
	s.spawnWithForeignCertificate(t, d)

	balanced := slices.DeleteFunc(slices.Clone(s.workers), func(w worker) bool { return w.library.policies == nil })
	balanced = append(balanced, startWorkers(t, "new/", s.access, cCore, java)...)
	noFailures := func() { wantNoFailures(t, balanced, before) }
	for range 15 { // long enough for the clients to try the member several times
		awaitWork(t, balanced, noFailures)
	}
	s.awaitAll(t)
	noFailures()
	mustNotHaveExited(t, d)

	d.Kill()
	d.Extra = flags
	testkit.Check(t, d.Start(t.Context()))
	s.awaitAll(t)
}

// spawnWithForeignCertificate starts a stopped member so that its peers reject it, and returns once it is unhealthy.
func (s *suite) spawnWithForeignCertificate(t *testing.T, d *process.Daemon) {
	t.Helper()
	foreign := pki.NewCA(t, "another").Issue(t, d.Name)
	d.Extra = slices.Concat(d.Extra, testkit.TLSFlags(t, "--peer-", s.ca, foreign))
	testkit.Check(t, d.Spawn())
	if healthStatus(t, d) == http.StatusOK {
		t.Fatalf("%s serves with a certificate from another CA", d.Name)
	}
}

func mustNotHaveExited(t *testing.T, d *process.Daemon) {
	t.Helper()
	select {
	case <-d.Exited():
		t.Fatalf("%s has exited, so the clients had nothing to avoid", d.Name)
	default:
	}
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

func (s *suite) stillHeld(t *testing.T) {
	admin := testkit.Connect(t, s.cluster)
	for _, w := range s.workers {
		w.wantHeld(t, admin)
	}
}
