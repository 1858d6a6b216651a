//go:build long

package operations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestNobodyIsPromotedWhoCannotDialTheLeader(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 2)
	first := all[0]
	stale := strings.Replace(first.Peer, "127.0.0.1", "127.0.0.2", 1)
	first.Others, first.Advertised = nil, stale
	testkit.Start(t, first)
	_, ids := awaitVoters(t, "", first)
	check(t, first.Stop())
	first.Advertised = ""
	listFirst(all, 2, all...)
	spawnAll(t, all...)
	awaitReadyz(t, all[1], "cannot dial the leader, m1 ("+stale)
	awaitFinding(t, "the cluster has stored "+stale, "--data-dir", first.Dir)
	command := fmt.Sprintf("member update %x --peer-urls=%s", ids[0], first.Peer)
	awaitFinding(t, command, "--data-dir", first.Dir)
	check(t, errOf(testkit.Etcdctl(bounded(t), first, strings.Fields(command)...)))
	awaitVoters(t, "", all...)
}

func TestMemberBehindARefusingProxyIsNotReadyAndNamesIt(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(proxy.Close)
	all := autoMembers(t, 3, "--election-timeout=2000") // as the leader, it would serve
	for _, d := range all {
		d.Peer = strings.Replace(d.Peer, "127.0.0.1", "0.0.0.0", 1) // Go sends no loopback address to a proxy
		d.Extra = append(d.Extra, "--listen-peer-urls="+strings.Replace(d.Peer, "0.0.0.0", "127.0.0.1", 1))
	}
	listFirst(all, 3, all...)
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	d := all[2]
	check(t, d.Stop())
	d.Env = []string{"HTTP_PROXY=" + proxy.URL, "NO_PROXY=", "no_proxy="}
	spawnAll(t, d)
	awaitReadyz(t, d, "cannot dial its leader")
	awaitFencePage(t, d.Client+"/health", "", http.StatusServiceUnavailable, "cannot dial its leader")
	awaitFinding(t, "403 Forbidden (through the proxy "+proxy.Listener.Addr().String(), "--data-dir", d.Dir)
	putRevision(t, connect(t, "", d), "still served")
	if log := testkit.WholeLog(t, d); strings.Contains(log, "ready to serve") || strings.Contains(log, "init daemon") {
		t.Errorf("it has announced that it is ready:\n%s", log)
	}
	awaitReadyz(t, all[0], "\nok\n")
}

func TestUnusualButHealthyClustersHaveNoFinding(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *process.Cluster){
		"beside etcd": func(t *testing.T, c *process.Cluster) { c.Members[1].Program = need.Oracle(t).Etcd },
		"behind NAT":  func(t *testing.T, c *process.Cluster) { check(t, c.Interpose()) },
		"host names": func(_ *testing.T, c *process.Cluster) {
			for _, d := range c.Members {
				d.Peer = strings.Replace(d.Peer, "127.0.0.1", "localhost", 1)
			}
			listFirst(c.Members, 3, c.Members...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newQuickCluster(t, []string{testkit.Sluice(t), testkit.Sluice(t), testkit.Sluice(t)})
			prepare(t, c)
			check(t, c.Start(t.Context()))
			d := c.Members[0]
			check(t, d.Stop())
			// It advertises another name for its stored address, and lists a member that has left or is yet to come.
			d.Advertised = strings.NewReplacer("127.0.0.1", "localhost", "localhost", "127.0.0.1").Replace(d.Peer)
			if c.Links != nil {
				d.Advertised = strings.Replace(c.Members[1].Others[0], "m1=http://127.0.0.1", "http://localhost", 1)
			}
			d.Others = append(d.Others, "absent=http://"+need.Address(t))
			testkit.Start(t, d)
			time.Sleep(3 * time.Second) // these findings take three election timeouts
			awaitNotice(t, d, "OK: ")
		})
	}
}
