//go:build integration || long

package deploy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// controlPlane is a real API server, controller-manager and scheduler. Each scenario has its own namespace and nodes.
type controlPlane struct {
	api        *process.APIServer
	kubeconfig string
}

func startControlPlane(t *testing.T) controlPlane {
	dir := t.TempDir()
	api := startAPIServer(t, dir,
		"--enable-admission-plugins=PodNodeSelector", "--disable-admission-plugins=TaintNodesByCondition")
	apiServer, err := need.KubeAPIServer()
	must(t, err)
	start := func(name, variable string, flags ...string) {
		program := cmp.Or(os.Getenv(variable), filepath.Join(filepath.Dir(apiServer), name))
		needTools(t, program)
		d, err := api.Component(program, append(flags, "--leader-elect=false")...)
		must(t, err)
		must(t, d.Spawn())
		t.Cleanup(d.Kill)
	}
	// A pod that the scheduler saw before its claim is otherwise retried only after five minutes.
	start("kube-scheduler", "SLUICE_KUBE_SCHEDULER", "--pod-max-in-unschedulable-pods-duration=5s")
	start("kube-controller-manager", "SLUICE_KUBE_CONTROLLER_MANAGER", "--kube-api-qps=200",
		"--controllers=statefulset,job,ttl-after-finished,endpointslice,"+
			"persistentvolume-binder,pvc-protection,garbagecollector,disruption,resourcequota")
	return controlPlane{api, filepath.Join(dir, "kubeconfig")}
}

// addNamespace also adds three nodes that only this namespace uses, and volumes that any node can mount.
func (c controlPlane) addNamespace(t *testing.T, name string) {
	must(t, create(c.api, "/api/v1/namespaces", fmt.Sprintf(`{apiVersion: v1, kind: Namespace, metadata: {name: %s,
  labels: {pod-security.kubernetes.io/enforce: restricted},
  annotations: {scheduler.alpha.kubernetes.io/node-selector: owner=%[1]s}}}`, name)))
	for i := range 3 {
		c.addNode(t, name, i)
	}
	for i := range 20 {
		must(t, create(c.api, "/api/v1/persistentvolumes", fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume,
  metadata: {name: %s-%d}, spec: {capacity: {storage: 1Ti}, accessModes: [ReadWriteOnce, ReadWriteMany],
  csi: {driver: example.com, volumeHandle: %[1]s-%[2]d}}}`, name, i)))
	}
}

func (c controlPlane) addNode(t *testing.T, namespace string, n int) {
	must(t, create(c.api, "/api/v1/nodes", fmt.Sprintf(`{apiVersion: v1, kind: Node,
  metadata: {name: %s-%d, labels: {owner: %[1]s, kubernetes.io/hostname: %[1]s-%[2]d}},
  status: {capacity: {cpu: "64", memory: 256Gi, pods: "100"}}}`, namespace, n)))
}

// call sends a request, and decodes the response unless into is nil.
func (c controlPlane) call(method, path, body string, into any) error {
	request, err := http.NewRequest(method, c.api.URL+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := c.api.Client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s: %w", path, os.ErrNotExist)
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("%s %s: %s", method, path, text)
	case err != nil || into == nil:
		return err
	}
	return json.Unmarshal(text, into)
}
