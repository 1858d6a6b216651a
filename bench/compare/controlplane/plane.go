package controlplane

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sluice/bench/compare"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
)

const (
	kubernetesVersion = "1.34.3"
	// waitTimeout bounds each wait for the control plane.
	waitTimeout = 3 * time.Minute
)

func findKubernetes(dir string) error {
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("%w\nInstall Kubernetes with: micromamba create -p %s -c conda-forge kubernetes-server=%s",
				err, filepath.Dir(kubernetesDir()), kubernetesVersion)
		}
	}
	return nil
}

// plane is a running control plane with simulated nodes.
type plane struct {
	api *process.APIServer
	t   *compare.Trial
}

// runControlPlane starts Kubernetes, and passes the work that keeps it busy to timed.
func (o options) runControlPlane(t *compare.Trial, timed func(work func())) {
	p := o.startSecured(t, t.Cluster.Members)
	p.spawn(func() error { return p.supervise(t, filepath.Join(o.kubernetes, "kube-controller-manager")) })
	p.spawn(func() error { return p.supervise(t, filepath.Join(o.kubernetes, "kube-scheduler")) })
	t.Check(p.startNodes(t))
	t.Check(p.warmUp(t))
	timed(func() { p.churn(o.duration) })
}

// startSecured starts an API server that uses the given members of a kubeadm cluster.
func (o options) startSecured(t *compare.Trial, endpoints []*process.Daemon) *plane {
	dir := t.Cluster.Dir
	flags := []string{
		"--etcd-cafile=" + filepath.Join(dir, "ca.pem"), "--etcd-certfile=" + filepath.Join(dir, "member.pem"),
		"--etcd-keyfile=" + filepath.Join(dir, "member.key"),
		"--event-ttl=" + builtin.EventTTL.String(), "--etcd-compaction-interval=" + builtin.CompactionInterval.String(),
	}
	for _, d := range endpoints[1:] {
		flags = append(flags, "--etcd-servers="+d.Client) // adds to the first
	}
	return startPlane(t, o.kubernetes, endpoints[0], flags...)
}

// startPlane starts an API server from the programs in dir. It runs until the trial ends.
func startPlane(t *compare.Trial, dir string, member *process.Daemon, flags ...string) *plane {
	api, err := process.NewAPIServer(filepath.Join(dir, "kube-apiserver"), t.Cluster.Dir, member, flags...)
	t.Check(err)
	t.Cleanup(func() error {
		api.Kill()
		return nil
	})
	t.Check(api.Start(t))
	return &plane{api, t}
}

// Sender sends a request to an API server, and discards the response.
type Sender func(ctx context.Context, method, path, body string) error

// StartAPIServer runs a kube-apiserver on one member without TLS, until the trial ends.
func StartAPIServer(t *compare.Trial, d *process.Daemon) Sender {
	t.Check(findKubernetes(kubernetesDir()))
	return startPlane(t, kubernetesDir(), d).send
}

// spawn runs a task in the background. Its error ends the run.
func (p *plane) spawn(task func() error) (wait func()) { return p.t.Go(func() { p.t.Check(task()) }) }

// supervise runs a component until ctx ends. The long lease keeps it from giving up on an overloaded machine.
func (p *plane) supervise(ctx context.Context, program string) error {
	d, err := p.api.Component(program, "--leader-elect-lease-duration=90s", "--leader-elect-renew-deadline=60s")
	if err == nil {
		err = d.Spawn()
	}
	if err != nil {
		return err
	}
	defer d.Kill()
	select {
	case <-ctx.Done():
		return nil
	case <-d.Exited():
		log := d.Log()
		return fmt.Errorf("%s exited: %v\n%s", d.Name, d.State(), log[max(0, len(log)-2000):])
	}
}

var errNotFound = errors.New("not found")

// ignoreNotFound drops the error about an object that is already deleted, or not yet in the API server's cache.
func ignoreNotFound(err error) error {
	if errors.Is(err, errNotFound) {
		return nil
	}
	return err
}

// open sends a request to the API server and returns the body of a successful response. A PATCH is a strategic merge.
func (p *plane) open(ctx context.Context, method, path, body string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, p.api.URL+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := p.api.Client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp.Body, nil
	}
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode == http.StatusNotFound {
		err = errNotFound
	}
	return nil, errors.Join(fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(text)), err,
		resp.Body.Close())
}

// send is like open, but discards the response.
func (p *plane) send(ctx context.Context, method, path, body string) error {
	response, err := p.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response)
	return errors.Join(err, response.Close())
}
