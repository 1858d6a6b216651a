//go:build long

package clients

import (
	"testing"

	"sluice/tests/testkit"
)

// Every member is stopped with SIGTERM and started again. The workers' checks show that their watches miss no event.
func TestClientsResumeAfterARollingRestart(t *testing.T) {
	for _, p := range paths {
		t.Run(p.name, func(t *testing.T) { restartUnderClients(t, p, 3) })
	}
	t.Run("one-endpoint", func(t *testing.T) { restartUnderClients(t, path{}, 1) })
}

// restartUnderClients runs all the clients that support p, on a number of the cluster's members.
func restartUnderClients(t *testing.T, p path, endpoints int) {
	t.Helper()
	cluster := states[0].start(t, clients...)
	t.Cleanup(func() {
		if t.Failed() {
			logMembers(t, cluster.Members...)
		}
	})
	a := access{endpoints: addresses(cluster.Members[:endpoints]...), faults: true}
	if p.start != nil {
		a.endpoints, a.proxy = []string{p.start(t, cluster.Members)}, p.name
	}
	var sessions []session
	for _, c := range clients {
		if c.supports(p.name) && c.name != etcd3gw.name { // etcd3gw never resumes a watch
			sessions = append(sessions, c.start(t, a))
		}
	}
	work := func() {
		for _, s := range sessions {
			s.work(t)
		}
	}
	work()
	for _, d := range cluster.Members {
		testkit.Check(t, d.Stop())
		testkit.Check(t, d.Start(t.Context()))
		work()
	}
	admin := testkit.Connect(t, cluster)
	for _, s := range sessions {
		s.wantHeld(t, admin)
	}
}
