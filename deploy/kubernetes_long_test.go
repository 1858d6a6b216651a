//go:build long

package deploy

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// pod is a member that runs with a pod's environment. Only its addresses and its volume's path differ.
type pod struct {
	*process.Daemon
	urls map[string]string // by port name
}

func newPods(t *testing.T, m manifest) []pod {
	t.Helper()
	pods := make([]pod, m.object("StatefulSet").Spec.Replicas)
	local := make([][]string, len(pods)) // replacements for one pod
	var dns []string                     // replacements for all
	for i := range pods {
		volume := t.TempDir()
		d := testkit.MemberIn(t, volume, testkit.Sluice(t))
		spare := testkit.Member(t, "")              // for its free port
		d.Under = []string{"sh", "-c", `exec "$0"`} // drops the flags
		t.Cleanup(d.Kill)
		pods[i] = pod{d, map[string]string{"client": d.Client, "peer": d.Peer, "metrics": spare.Client}}
		local[i] = []string{m.container().VolumeMounts[0].MountPath, volume}
		for _, p := range m.container().Ports {
			url := pods[i].urls[p.Name]
			local[i] = append(local[i], fmt.Sprintf("http://0.0.0.0:%d", p.ContainerPort), url)
			dns = append(dns, fmt.Sprintf("http://%s:%d", m.podHost(i), p.ContainerPort), url)
		}
	}
	for i, p := range pods {
		for _, e := range m.environ(i) {
			e = strings.NewReplacer(slices.Concat(local[i], dns)...).Replace(e)
			if strings.Count(e, "://") != strings.Count(e, "://127.0.0.1:") {
				t.Fatalf("%s names an address that is no port of a pod", e)
			}
			p.Env = append(p.Env, e)
		}
	}
	return pods
}

func (p pod) passes(check probe) bool {
	client := http.Client{Timeout: time.Duration(check.TimeoutSeconds) * time.Second}
	defer client.CloseIdleConnections()
	response, err := client.Get(p.urls[check.HTTPGet.Port] + check.HTTPGet.Path)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Without a quorum, a pod must leave the client Service but must not be restarted.
func TestStatefulSetProbesTolerateLostQuorum(t *testing.T) {
	t.Parallel()
	m := readManifest(t)
	c, pods := m.container(), newPods(t, m)
	start := func(p pod, until probe) {
		t.Helper()
		if err := p.Spawn(); err != nil {
			t.Fatal(err)
		}
		eventually(t, func() bool { return p.passes(until) }, p.Log)
	}
	first := pods[0]
	liveButNotReady := func(when string) {
		t.Helper()
		if ready, live := first.passes(c.ReadinessProbe), first.passes(c.LivenessProbe); ready || !live {
			t.Fatalf("%s: ready is %t and live is %t\n%s", when, ready, live, first.Log())
		}
	}

	start(first, c.StartupProbe)
	liveButNotReady("before its peers have started")
	start(pods[1], c.StartupProbe)
	liveButNotReady("while a member that may have data is silent")
	start(pods[2], c.StartupProbe)
	for _, p := range pods {
		eventually(t, func() bool { return p.passes(c.ReadinessProbe) }, p.Log)
	}
	for _, p := range pods[1:] {
		p.Kill()
	}
	liveButNotReady("after losing quorum")
	first.Kill()
	start(first, c.StartupProbe)
	start(pods[1], c.ReadinessProbe)
}
