//go:build integration || long

package deploy

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"sluice/bench/process"
)

const (
	syncPeriod   = 200 * time.Millisecond
	restartDelay = time.Second
)

// kubelet stands in for the kubelets of one namespace. It runs containers as processes, with loopback ports for their
// addresses, and directories below root for their volumes.
type kubelet struct {
	controlPlane
	t               *testing.T
	namespace, root string
	programs        map[string]string // by "COMMAND" or "COMMAND IMAGE"

	// Owned by run.
	addresses map[string]string      // by a pod's name and port
	pods      map[string]*runningPod // by UID
	admitted  int

	// hastyStops counts the members that were stopped while another was not ready. The test reads it.
	hastyStops atomic.Int32
}

type runningPod struct {
	podObject
	ip         string // only for the API server; nothing connects to it
	containers map[string]*process.Daemon
	started    time.Time // of the latest container
	ready      bool
	reported   string
	err        error // of the latest sync
}

// run ends with the test. Like a real kubelet, it retries whatever fails.
func (k *kubelet) run() {
	for ; k.t.Context().Err() == nil; time.Sleep(syncPeriod) {
		var list struct{ Items []podObject }
		if err := k.get("pods?fieldSelector=spec.nodeName!=", &list); err != nil {
			k.t.Log(err)
		}
		for _, object := range list.Items {
			p := k.pods[object.Metadata.UID]
			if p == nil {
				k.admitted++
				p = &runningPod{ip: fmt.Sprint("192.0.2.", k.admitted), containers: map[string]*process.Daemon{}}
				k.pods[object.Metadata.UID] = p
			}
			p.podObject = object
			if p.Metadata.DeletionTimestamp != "" {
				p.err = k.remove(p)
			} else {
				p.err = k.sync(p)
			}
		}
	}
	for _, p := range k.pods {
		for _, d := range p.containers {
			d.Kill()
		}
		if k.t.Failed() {
			log, _ := os.ReadFile(k.podFile(p, p.Spec.Containers[0].Name+".log")) // it may never have started
			k.t.Logf("%s: %s, %v\n%s", p.Metadata.Name, p.Status.Phase, p.err, log[max(0, len(log)-2500):])
		}
	}
}

func (k *kubelet) path(object string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + object
}

func (k *kubelet) get(object string, into any) error {
	return k.call(http.MethodGet, k.path(object), "", into)
}

func (k *kubelet) podFile(p *runningPod, name string) string {
	return filepath.Join(k.root, "pods", p.Metadata.Name, name)
}

func hasExited(d *process.Daemon) bool {
	select {
	case <-d.Exited():
		return true
	default:
		return false
	}
}

func (p *runningPod) isMember() bool { return p.Spec.Containers[0].ReadinessProbe.HTTPGet.Path != "" }

func (k *kubelet) remove(p *runningPod) error {
	for _, other := range k.pods {
		if p.ready && other.isMember() && !other.ready {
			k.hastyStops.Add(1)
		}
	}
	for _, d := range p.containers {
		_ = d.Stop() // it may have exited
	}
	delete(k.pods, p.Metadata.UID)
	options := fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID)
	return errors.Join(os.RemoveAll(k.podFile(p, "")),
		k.call(http.MethodDelete, k.path("pods/"+p.Metadata.Name), options, nil))
}

// sync starts a pod's containers and reports its status. A member that was ready stays so until it exits, so that a
// slow machine changes no outcome.
func (k *kubelet) sync(p *runningPod) error {
	phase, err := k.advance(p)
	if err != nil {
		return err
	}
	if c := p.Spec.Containers[0]; p.isMember() {
		url := "http://" + k.address(p.Metadata.Name+":2381") + c.ReadinessProbe.HTTPGet.Path
		p.ready = !hasExited(p.containers[c.Name]) && (p.ready || answers(url))
	}
	status := fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"phase": %q, "podIP": %q, "podIPs": [{"ip": %[3]q}],
		"conditions": [{"type": "Ready", "status": %q}]}}`,
		p.Metadata.UID, phase, p.ip, map[bool]string{true: "True", false: "False"}[p.ready])
	if status != p.reported {
		if err := k.call(http.MethodPatch, k.path("pods/"+p.Metadata.Name+"/status"), status, nil); err != nil {
			return err
		}
		p.reported = status
	}
	return nil
}

// answers gives up soon, because other pods wait meanwhile.
func answers(url string) bool {
	response, err := (&http.Client{Timeout: time.Second}).Get(url)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

// advance starts the containers that are due under the pod's restart policy, and returns its phase.
func (k *kubelet) advance(p *runningPod) (phase string, _ error) {
	phase = "Succeeded"
	for i, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		d, policy := p.containers[c.Name], p.Spec.RestartPolicy
		exited := d != nil && hasExited(d)
		switch {
		case exited && policy != "Always" && d.State().Success():
			continue
		case exited && policy == "Never" && i < len(p.Spec.InitContainers):
			return "Failed", nil
		case exited && policy == "Never":
			if phase != "Running" {
				phase = "Failed"
			}
			continue
		case d == nil || exited && time.Since(p.started) > restartDelay:
			p.ready, p.started = false, time.Now()
			if err := k.start(p, c); err != nil {
				return "", err
			}
		}
		if i < len(p.Spec.InitContainers) {
			return "Pending", nil
		}
		phase = "Running"
	}
	return phase, nil
}
