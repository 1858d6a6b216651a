//go:build integration || long

package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/releases"
	"sluice/tests/testkit/wait"
)

// These commands bring a release in line with its values. For Argo CD, helm is testdata/argo/helm.
const (
	asHelm   = "helm upgrade --install $NAME $CHART -f $NAME.yaml"
	asArgoCD = asHelm + "; helm synced $NAME"

	quickValues = `image: {repository: localhost/sluice}
settings: {heartbeat-interval: 50, election-timeout: 500, bcrypt-cost: 4}
`
)

// chartUser follows the chart's README for one release.
type chartUser struct {
	*kubelet
	env    []string
	manual chartManual
	deploy string // asHelm or asArgoCD
	name   string
	count  int
}

func newChartUser(t *testing.T, c controlPlane, namespace, deploy string, manual chartManual) chartUser {
	c.addNamespace(t, namespace)
	k := &kubelet{
		controlPlane: c, t: t, namespace: namespace, root: t.TempDir(),
		addresses: map[string]string{}, pods: map[string]*runningPod{},
		programs: map[string]string{
			"sluice": testkit.Sluice(t), "etcdctl": need.Oracle(t).Etcdctl,
			"sluice localhost/sluice:older": need.Releases(t)[firstChartRelease()],
		},
	}
	k.programs["sluice localhost/sluice:"+releases.Latest().Version] = need.LatestRelease(t)
	var running sync.WaitGroup
	running.Go(k.run)
	t.Cleanup(running.Wait)

	kubectl, err := exec.LookPath("kubectl")
	must(t, err)
	here, err := os.Getwd()
	must(t, err)
	kubeconfig := filepath.Join(k.root, "kubeconfig")
	text := strings.Replace(string(read(t, c.kubeconfig)), "context: {", "context: {namespace: "+namespace+", ", 1)
	must(t, os.WriteFile(kubeconfig, []byte(text), 0o600))
	helm, err := exec.LookPath("helm")
	must(t, err)
	path := here + "/testdata:" + os.Getenv("PATH")
	if deploy == asArgoCD {
		path = here + "/testdata/argo:" + path
	}
	return chartUser{kubelet: k, manual: manual, deploy: deploy, count: 3, env: []string{
		"PATH=" + path, "REAL_KUBECTL=" + kubectl, "REAL_HELM=" + helm, "CHART=" + here + "/chart",
		"HOME=" + k.root, "KUBECONFIG=" + kubeconfig,
	}}
}

// release writes a release's values, and returns its user.
func (u chartUser) release(name string, count int, values string) chartUser {
	u.name, u.count = name, count
	write(u.t, filepath.Join(u.root, name+".yaml"),
		mergeValues(u.t, u.manual.values, quickValues,
			fmt.Sprintf(`{replicaCount: %d, image: {tag: ""}}`, count), values))
	return u
}

func (u chartUser) try(ctx context.Context, script string) (string, error) {
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	cmd.Dir, cmd.SysProcAttr = u.root, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Env = slices.Concat(u.env, []string{"NAME=" + u.name, "POD=" + u.name + "-1", fmt.Sprint("COUNT=", u.count)})
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return errs.String(), fmt.Errorf("%s\n%w\n%s%s", script, err, &out, &errs)
	}
	return strings.TrimSpace(out.String()), nil
}

// shell runs a script, which may wait for several things in turn.
func (u chartUser) shell(script string) string {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), 2*wait.Limit)
	defer cancel()
	out, err := u.try(ctx, script)
	must(u.t, err)
	return out
}

// begin runs a script in the background. end waits for its success.
func (u chartUser) begin(script string) (end func()) {
	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(u.t.Context(), 2*wait.Limit)
		defer cancel()
		_, err := u.try(ctx, script)
		done <- err
	}()
	return func() { must(u.t, <-done) }
}

// await repeats a script until it succeeds.
func (u chartUser) await(script string) (out string) {
	u.t.Helper()
	wait.Until(u.t, func(context.Context) (err error) {
		out, err = u.try(wait.Context(u.t), "trap '[ $? = 0 ] || sleep 0.3' EXIT\n"+script)
		return err
	})
	return out
}

func (u chartUser) refused(message, script string) {
	u.t.Helper()
	if out, err := u.try(wait.Context(u.t), script); err == nil || !strings.Contains(out, message) {
		u.t.Fatalf("%s: want the error %q, got:\n%s", script, message, out)
	}
}

// keeps checks that a script leaves the named objects in place.
func (u chartUser) keeps(objects, script string) {
	u.t.Helper()
	u.keepsDuring(objects, script, func() { u.shell(script) })
}

func (u chartUser) keepsDuring(objects, script string, run func()) {
	u.t.Helper()
	list := "kubectl get " + objects + " -o 'jsonpath={..metadata.uid}{..deletionTimestamp}'"
	before := u.shell(list)
	run()
	if after := u.shell(list); before == "" || after != before {
		u.t.Fatalf("%s: %s changed from %q to %q", script, objects, before, after)
	}
}

func (u chartUser) commands(heading string) string {
	return commandsIn(u.t, u.manual.readme, heading, 1)[0]
}

func (u chartUser) put(value string) {
	u.t.Helper()
	u.await(fmt.Sprintf("kubectl exec $NAME-0 -- %s || kubectl exec $NAME-1 -- %[1]s", "etcdctl put key "+value))
}

// want waits until the members are exactly the voters and the client Service's endpoints, and checks each one's key.
func (u chartUser) want(value string) {
	u.t.Helper()
	var members []string
	for i := range u.count {
		members = append(members, fmt.Sprintf("%s-%d ready=true", u.name, i))
	}
	wait.Until(u.t, func(context.Context) error {
		if got := u.endpoints(); !slices.Equal(got, members) {
			return fmt.Errorf("the endpoints are %q, want %q", got, members)
		}
		return nil
	})
	u.await(`kubectl exec $NAME-0 -- etcdctl member list | cut -d, -f3,6 | sort |
		diff - <(seq -f " $NAME-%g, false" 0 $((COUNT - 1)))`)
	for i := range u.count {
		if got := u.await(fmt.Sprintf("kubectl exec $NAME-%d -- etcdctl get key --print-value-only", i)); got != value {
			u.t.Fatalf("%s-%d has %q, want %q", u.name, i, got, value)
		}
	}
}

func (u chartUser) endpoints() (pods []string) {
	var list struct {
		Items []struct {
			Endpoints []struct {
				TargetRef  reference
				Conditions struct{ Ready bool }
			}
		}
	}
	must(u.t, u.call(http.MethodGet, "/apis/discovery.k8s.io/v1/namespaces/"+u.namespace+
		"/endpointslices?labelSelector=kubernetes.io/service-name="+u.name+"-client", "", &list))
	for _, slice := range list.Items {
		for _, e := range slice.Endpoints {
			pods = append(pods, fmt.Sprintf("%s ready=%t", e.TargetRef.Name, e.Conditions.Ready))
		}
	}
	slices.Sort(pods)
	return pods
}

// claim creates a claim, and returns its volume's directory.
func (u chartUser) claim(name, accessMode string) string {
	must(u.t, create(u.api, u.path("persistentvolumeclaims"), `{apiVersion: v1, kind: PersistentVolumeClaim,
  metadata: {name: `+name+`}, spec: {accessModes: [`+accessMode+`], resources: {requests: {storage: 1Gi}}}}`))
	dir := filepath.Join(u.root, "volumes", u.await("kubectl get pvc/"+name+" -o jsonpath={.spec.volumeName} | grep ."))
	must(u.t, os.MkdirAll(dir, 0o700))
	return dir
}

// createSecrets creates those of secureValues.
func (u chartUser) createSecrets() {
	for _, name := range []string{"client", "peer"} {
		ca := pki.NewCA(u.t, name)
		own := ca.Issue(u.t, "member")
		for key, pem := range map[string][]byte{"ca.crt": ca.CertPEM, "tls.crt": own.CertPEM, "tls.key": own.KeyPEM} {
			write(u.t, filepath.Join(u.root, name, key), string(pem))
		}
		u.shell("kubectl create secret generic " + name + " --from-file=" + name)
	}
	u.shell("echo 'pass: word' >password; kubectl create secret generic root --from-file=password")
}
