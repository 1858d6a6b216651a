//go:build long

package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestChangesRestartOneMemberAtATime(t *testing.T) {
	t.Parallel()
	for deployment, machines := range map[string]int{"systemd": 3, "Compose": 1, "StatefulSet": 1} {
		t.Run(deployment, func(t *testing.T) {
			t.Parallel()
			c, procedure := startSupervised(t), commandsUnder(t, "upgrading.md", deployment, 1)[0]
			c.members[2].Kill()
			const endWait = `sleep() { exit 0; }; sluice() { timeout 5 sluice "$@" && return; [ $? = 124 ]; exit; }`
			c.on(0, endWait+"\n"+procedure+"exit 1") // succeeds only if the procedure waits
			if len(c.restarted) > 0 {
				t.Fatalf("restarted %v while a member was down", c.restarted)
			}
			c.start(2)

			for i := range c.members {
				c.on(i, "echo ETCD_QUOTA_BACKEND_BYTES=3000000000 >> /etc/sluice/sluice.env")
			}
			for i := range machines {
				c.on(i, procedure)
			}
			if !slices.Equal(c.restarted, []int{0, 1, 2}) {
				t.Errorf("restarted %v, want each member once", c.restarted)
			}
			for i := range c.members {
				c.awaitMetric(i, "etcd_server_quota_backend_bytes 3e+09")
			}
		})
	}
}

// loadCertificates follows the first step of turning on TLS, and returns the commands of the second.
func loadCertificates(t *testing.T, c *supervised) string {
	needTools(t, "openssl")
	issue, _, _ := strings.Cut(commandsUnder(t, "production.md", "Create the certificates", 1)[0], "age-keygen")
	c.run(c.home, issue)
	steps := commandsUnder(t, "security.md", "Turning on TLS", 2)
	for i := range c.members {
		c.on(i, steps[0]+commandsUnder(t, "upgrading.md", "systemd", 1)[0])
	}
	return steps[1]
}

func TestTurningOnTLSKeepsTheQuorum(t *testing.T) {
	t.Parallel()
	c := startSupervised(t)
	c.on(0, "until etcdctl put written before; do sleep 1; done")
	changeURLs := loadCertificates(t, c)
	for i := range c.members {
		c.on(i, changeURLs)
	}
	for i := range c.members {
		c.awaitMetric(i, "sluice_peer_url_mismatch 0")
		url := fmt.Sprintf("https://10.0.0.%d:2379", i+1)
		etcdctl := "etcdctl --cacert client-ca.crt --cert root.crt --key root.key --endpoints " + url
		c.await(c.home, etcdctl+" get written | grep before")
		c.await(c.home, etcdctl+" member list | grep -c 'https:.*https:' | grep -x 3")
		if out, err := c.try(c.home, "curl -sS --cacert client-ca.crt "+url+"/version"); err == nil {
			t.Errorf("a client without a certificate was served:\n%s", out)
		}
	}
}

// The first member must report the mistake, because the cluster stops only at the last.
func TestTurningOnTLSWithoutMemberUpdateIsReported(t *testing.T) {
	t.Parallel()
	c := startSupervised(t)
	c.on(0, strings.Replace(loadCertificates(t, c), "etcdctl member update", "true", 1))
	c.awaitMetric(0, "sluice_peer_url_mismatch 1")
	c.await(c.roots[0], "grep 'does not listen at its stored peer URL' /var/log/sluice")
	c.await(c.roots[0], "sluice status --data-dir /var/lib/sluice | grep a-peer-url-matches-no-listener")
}
