package deploy

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"sluice/bench/process"
	"sluice/server/config"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

const namespace = "example"

// kubeObject holds the fields of a manifest that these tests read.
type kubeObject struct {
	APIVersion, Kind string
	Metadata         struct{ Name string }
	Data             map[string]string
	Spec             struct {
		ServiceName    string
		Replicas       int
		UpdateStrategy struct{ Type string }
		Template       struct {
			Spec struct{ Containers []container }
		}
	}

	text string
}

type container struct {
	Env []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	Resources                                   struct{ Limits struct{ Memory string } }
	VolumeMounts                                []struct{ MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe probe
}

type probe struct {
	HTTPGet        struct{ Path, Port string }
	TimeoutSeconds int
}

type manifest []kubeObject

func readManifest(t *testing.T) manifest {
	t.Helper()
	return parseManifest(t, string(read(t, "kubernetes.yaml")))
}

func parseManifest(t *testing.T, documents string) (m manifest) {
	t.Helper()
	for text := range strings.SplitSeq(documents, "\n---\n") {
		o := kubeObject{text: text}
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatal(err)
		}
		m = append(m, o)
	}
	return m
}

func (m manifest) object(kind string) kubeObject {
	return m[slices.IndexFunc(m, func(o kubeObject) bool { return o.Kind == kind })]
}

func (m manifest) container() container {
	return m.object("StatefulSet").Spec.Template.Spec.Containers[0]
}

func (m manifest) podName(ordinal int) string {
	return fmt.Sprintf("%s-%d", m.object("StatefulSet").Metadata.Name, ordinal)
}

// podHost returns the DNS name that Kubernetes gives to a pod.
func (m manifest) podHost(ordinal int) string {
	return m.podName(ordinal) + "." + m.object("StatefulSet").Spec.ServiceName + "." + namespace + ".svc"
}

// environ returns a pod's environment. As in the kubelet, $(NAME) refers only to earlier variables.
func (m manifest) environ(ordinal int) (environ []string) {
	for name, value := range m.object("ConfigMap").Data {
		environ = append(environ, name+"="+value)
	}
	fields := map[string]string{"metadata.name": m.podName(ordinal), "metadata.namespace": namespace}
	var references []string
	for _, e := range m.container().Env {
		value := strings.NewReplacer(references...).Replace(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		references = append(references, "$("+e.Name+")", value)
		environ = append(environ, e.Name+"="+value)
	}
	return environ
}

func lookup(environ []string, name string) string {
	for _, e := range environ {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}

// parseBytes reads a size with the binary suffix of Kubernetes (Mi) or Go (MiB).
func parseBytes(t *testing.T, text string) int64 {
	t.Helper()
	for suffix, shift := range map[string]int{"Mi": 20, "Gi": 30} {
		if n, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSuffix(text, "B"), suffix), 10, 64); err == nil {
			return n << shift
		}
	}
	t.Fatalf("%q is not a size in Mi or Gi", text)
	return 0
}

func TestStatefulSetSettingsFitThePod(t *testing.T) {
	m := readManifest(t)
	replicas := m.object("StatefulSet").Spec.Replicas
	for ordinal := range replicas {
		environ := m.environ(ordinal)
		out := config.Parse(config.Input{Args: []string{"sluice"}, Environ: environ, ReadFile: os.ReadFile})
		c := out.Config
		if c == nil {
			t.Fatalf("%s: %s %v", m.podName(ordinal), out.Stderr, out.Notices)
		}
		if len(c.Ignored) > 0 {
			t.Errorf("%s ignores %v", m.podName(ordinal), c.Ignored)
		}
		members := strings.Split(c.InitialCluster, ",")
		self := c.Name + "=http://" + m.podHost(ordinal) + ":2380"
		if len(members) != replicas || !slices.Contains(members, self) {
			t.Errorf("initial cluster %q, want %d members including %s", members, replicas, self)
		}
		if !strings.HasPrefix(c.DataDir, m.container().VolumeMounts[0].MountPath+"/") {
			t.Errorf("data directory %s is not on the volume", c.DataDir)
		}
		limit := parseBytes(t, m.container().Resources.Limits.Memory)
		if limit < 64<<20 || c.Number("memory-limit") != 0 || lookup(environ, "GOMEMLIMIT") != "" {
			t.Errorf("the member must size itself from the container's limit, which is %d", limit)
		}
	}
}

// With parallel pod management, a rolling update stops a member even while another is down.
func TestStatefulSetRestartsNothingByItself(t *testing.T) {
	if strategy := readManifest(t).object("StatefulSet").Spec.UpdateStrategy.Type; strategy != "OnDelete" {
		t.Errorf("the update strategy is %q", strategy)
	}
}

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

// eventually polls until condition holds. It fails the test, with the result of describe, after a minute.
func eventually(t *testing.T, condition func() bool, describe func() string) {
	t.Helper()
	for deadline := time.Now().Add(wait.Limit); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(describe())
		}
	}
}

// Without a quorum, a pod must leave the client Service but must not be restarted.
func TestStatefulSetProbesTolerateLostQuorum(t *testing.T) {
	longtest.Only(t)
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
