//go:build long

package kubeadm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"sigs.k8s.io/yaml"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const encryptSecrets = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [{aesgcm: {keys: [{name: test, secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}}]
`

// controlPlane is an API server that encrypts Secrets, a controller manager, and a member with an archive.
type controlPlane struct {
	*testing.T
	api         *process.APIServer
	member      *process.Daemon
	controllers *process.Daemon // started by createShop
	archive     string
	encryption  string // the API server's configuration file
	dir         string // where the commands of the page run
}

// controllerManager returns the program beside apiServer. Without one it builds one, which takes minutes.
func controllerManager(t *testing.T, apiServer string) string {
	const name = "kube-controller-manager"
	if beside, err := exec.LookPath(filepath.Join(filepath.Dir(apiServer), name)); err == nil {
		return beside
	}
	if built := os.Getenv("SLUICE_KUBE_CONTROLLER_MANAGER"); built != "" {
		return built
	}
	build := exec.CommandContext(t.Context(), "go", "tool", "-n", name)
	build.Dir, build.Stderr = "../tools/kube", os.Stderr
	path, err := build.Output()
	check(t, err)
	return strings.TrimSpace(string(path))
}

func startWithControllers(t *testing.T, encryption string, controllerFlags ...string) controlPlane {
	_, apiServer := need.Kubeadm(t)
	c := controlPlane{T: t, archive: t.TempDir(), dir: t.TempDir()}
	c.member = testkit.StartMember(t, "--archive-url="+c.archive)
	c.encryption = filepath.Join(t.TempDir(), "encryption.yaml")
	check(t, os.WriteFile(c.encryption, []byte(encryption), 0o600))
	c.api = startAPIServer(t, apiServer, c.member.Client, "--encryption-provider-config="+c.encryption,
		"--etcd-compaction-interval=0")
	controllers, err := c.api.Component(controllerManager(t, apiServer),
		append(controllerFlags, "--leader-elect=false", "--kube-api-qps=200")...)
	check(t, err)
	c.controllers = controllers
	return c
}

// resource has the fields that the test reads, of any kind of object or list.
type resource struct {
	Metadata struct{ Name, Namespace, UID, DeletionTimestamp string }
	Spec     struct {
		ClusterIP, VolumeName         string
		Ports                         []struct{ NodePort int }
		ClaimRef                      struct{ Namespace, Name, UID string }
		PersistentVolumeReclaimPolicy string
		ParentRef                     struct{ Namespace, Name string }
	}
	Data   map[string]any
	Status struct {
		Phase, CompletionTime string
	}
	Items []resource
}

func (c controlPlane) try(ctx context.Context, method, path, body string) (r resource, _ error) {
	response, err := request(ctx, c.api.Client, method, c.api.URL+path, body)
	if err != nil {
		return r, err
	}
	if method != http.MethodDelete { // which may return a Status
		err = json.NewDecoder(response.Body).Decode(&r)
	}
	return r, errors.Join(err, response.Body.Close())
}

// do repeats a request until it succeeds.
func (c controlPlane) do(method, path, body string) (r resource) {
	c.Helper()
	eventually(c, func(ctx context.Context) (err error) {
		r, err = c.try(ctx, method, path, body)
		return err
	})
	return r
}

func (c controlPlane) await(path, what string, holds func(resource) bool) (r resource) {
	c.Helper()
	eventually(c, func(ctx context.Context) (err error) {
		if r, err = c.try(ctx, http.MethodGet, path, ""); err == nil && !holds(r) {
			err = fmt.Errorf("%s: want %s, got %+v", path, what, r)
		}
		return err
	})
	return r
}

func (c controlPlane) awaitPods(app string, count int) []resource {
	c.Helper()
	return c.await("/api/v1/namespaces/shop/pods?labelSelector=app="+app, fmt.Sprint(count, " pods"),
		func(r resource) bool { return len(r.Items) == count }).Items
}

// awaitWorkloads waits until the controllers have created the pods and bound the volumes.
func (c controlPlane) awaitWorkloads() {
	c.Helper()
	c.awaitPods("web", 3)
	c.awaitPods("db", 1)
	bound := func(r resource) bool { return r.Status.Phase == "Bound" }
	for volume, claim := range map[string]string{"shop": "files", "db": "data-db-0"} {
		c.await("/api/v1/persistentvolumes/"+volume, "a bound volume", bound)
		c.await("/api/v1/namespaces/shop/persistentvolumeclaims/"+claim, "a bound claim", bound)
	}
}

// createShop posts testdata/shop.yaml, and does the kubelet's part in finishing the Job.
func (c controlPlane) createShop() {
	text, err := os.ReadFile("testdata/shop.yaml")
	check(c, err)
	var last resource
	for document := range strings.SplitSeq(string(text), "---\n") {
		body, err := yaml.YAMLToJSON([]byte(strings.ReplaceAll(document, "uid: UID", "uid: "+last.Metadata.UID)))
		check(c, err)
		last = c.do(http.MethodPost, regexp.MustCompile(`(?m)^# (/.*)$`).FindStringSubmatch(document)[1], string(body))
	}
	// Started now, the garbage collector knows the custom resource without waiting for its next discovery.
	check(c, c.controllers.Spawn())
	c.Cleanup(c.controllers.Kill)
	c.awaitWorkloads()
	pod := c.awaitPods("migrate", 1)[0].Metadata.Name
	c.do(http.MethodPatch, "/api/v1/namespaces/shop/pods/"+pod+"/status", `{"status": {"phase": "Succeeded"}}`)
	c.await("/apis/batch/v1/namespaces/shop/jobs/migrate", "a finished Job",
		func(r resource) bool { return r.Status.CompletionTime != "" })
}

// contents describes the objects of shop that must return unchanged.
func (c controlPlane) contents() map[string]string {
	c.Helper()
	all := map[string]string{"namespace": c.do(http.MethodGet, "/api/v1/namespaces/shop", "").Metadata.UID}
	for group, kinds := range map[string]string{
		"/api/v1":       "configmaps persistentvolumeclaims secrets serviceaccounts services",
		"/apis/apps/v1": "controllerrevisions deployments replicasets statefulsets", "/apis/batch/v1": "cronjobs jobs",
		"/apis/example.com/v1": "carts", "/apis/rbac.authorization.k8s.io/v1": "rolebindings roles",
	} {
		for kind := range strings.FieldsSeq(kinds) {
			for _, r := range c.do(http.MethodGet, group+"/namespaces/shop/"+kind, "").Items {
				all[kind+"/"+r.Metadata.Name] = fmt.Sprint(r.Metadata.UID, r.Spec, r.Data, r.Status.CompletionTime)
			}
		}
	}
	return all
}

// deleteShop returns when the namespace is gone and the store is compacted.
func (c controlPlane) deleteShop(store *clientv3.Client) {
	c.do(http.MethodDelete, "/api/v1/namespaces/shop", "")
	eventually(c, func(ctx context.Context) error {
		got, err := store.Get(ctx, "/registry/namespaces/shop")
		if err == nil && got.Count > 0 {
			return errors.New("the namespace still exists")
		} else if err == nil {
			_, err = store.Compact(ctx, got.Header.Revision)
		}
		return err
	})
}

func TestPageBringsBackANamespaceWhileTheControllersRun(t *testing.T) {
	blocks, c := readPage(t, "undo.md"), startWithControllers(t, encryptSecrets)
	store := testkit.Connect(t, c.member)
	c.createShop()
	want := c.contents()
	c.deleteShop(store)
	c.do(http.MethodPost, "/api/v1/namespaces", `{"metadata": {"name": "shop-eu"}}`)
	rival := c.do(http.MethodPost, "/api/v1/namespaces/shop-eu/services",
		`{"metadata": {"name": "new"}, "spec": {"clusterIP": "10.96.0.99", "ports": [{"port": 80}]}}`)
	delete(want, "services/old")

	if out, _ := c.follow(blocks["Find the deletion"]); !strings.Contains(out, "update  /registry/namespaces/shop") {
		t.Error("the history lacks the start of the deletion")
	}
	if out, code := c.follow(blocks["Preview"]); code != 0 || !strings.Contains(out, "Nothing was changed") {
		t.Fatalf("the preview ended with status %d", code)
	}
	const lost = "/registry/services/specs/shop/old: another Service has its cluster IP 10.96.0.99"
	applied, code := c.follow(blocks["Apply"])
	if code != 3 || !strings.Contains(applied, lost) || !strings.Contains(applied, "; 1 lost") ||
		strings.Contains(applied, "Left ") {
		t.Fatalf("got status %d, want 3 for the one Service whose address was given away", code)
	}

	c.awaitWorkloads()
	c.await("/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices", "the slice of web",
		func(r resource) bool { return len(r.Items) == 1 })
	web := c.do(http.MethodGet, "/api/v1/namespaces/shop/services/web", "")
	for address, parent := range map[string]string{web.Spec.ClusterIP: "{shop web}", "10.96.0.99": "{shop-eu new}"} {
		c.await("/apis/networking.k8s.io/v1/ipaddresses/"+address, parent,
			func(r resource) bool { return fmt.Sprint(r.Spec.ParentRef) == parent })
	}
	c.awaitJobControllerAndCollector()
	for app, count := range map[string]int{"web": 3, "db": 1, "migrate": 0} {
		pods := c.do(http.MethodGet, "/api/v1/namespaces/shop/pods?labelSelector=app="+app, "")
		if len(pods.Items) != count {
			t.Errorf("%s has %d pods, want %d", app, len(pods.Items), count)
		}
	}
	if got := c.contents(); !maps.Equal(got, want) {
		t.Errorf("the namespace has\n%v\nwant\n%v", got, want)
	}
	if got := c.do(http.MethodGet, "/api/v1/namespaces/shop-eu/services/new", ""); got.Metadata != rival.Metadata {
		t.Errorf("the Service of shop-eu is %v, want %v", got.Metadata, rival.Metadata)
	}

	// The page's other procedures share this control plane, which is expensive to start.
	c.bringBackADefinition(blocks, store)
	c.takeBack(blocks, applied)
	c.awaitShopTakenBack(store)
}

// awaitJobControllerAndCollector gives these two controllers newer work than the rescue, and waits until it is done.
func (c controlPlane) awaitJobControllerAndCollector() {
	const jobs, pods = "/apis/batch/v1/namespaces/shop-eu/jobs", "/api/v1/namespaces/shop-eu/pods"
	c.do(http.MethodPost, jobs, `{"metadata": {"name": "probe"}, "spec": {"template": {"spec": {
		"restartPolicy": "Never", "containers": [{"name": "main", "image": "probe"}]}}}}`)
	c.await(pods, "the Job's pod", func(r resource) bool { return len(r.Items) == 1 })
	c.do(http.MethodDelete, jobs+"/probe?propagationPolicy=Background", "")
	c.await(pods, "no pod", func(r resource) bool { return len(r.Items) == 0 })
}

// takeBack follows the page with the output of a revert.
func (c controlPlane) takeBack(blocks page, output string) {
	check(c, os.WriteFile(filepath.Join(c.dir, "revert.txt"), []byte(output), 0o600))
	if _, code := c.follow(blocks["Take the revert back"]); code != 0 {
		c.Fatalf("taking the revert back ended with status %d", code)
	}
}

func (c controlPlane) awaitShopTakenBack(store *clientv3.Client) {
	for _, resource := range []string{"deployments", "pods", "secrets", "example.com/carts"} {
		c.awaitKeys(store, "/registry/"+resource+"/shop/", 0)
	}
	c.awaitKeys(store, "/registry/namespaces/shop", 1) // shop-eu
	c.await("/api/v1/persistentvolumes/shop", "a released volume",
		func(r resource) bool { return r.Status.Phase == "Released" })
}
