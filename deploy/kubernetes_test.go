package deploy

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"sluice/server/config"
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

// eventually polls until condition holds. It fails the test, with the result of describe, after a minute.
func eventually(t *testing.T, condition func() bool, describe func() string) {
	t.Helper()
	for deadline := time.Now().Add(wait.Limit); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(describe())
		}
	}
}
