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
	"sync"
	"time"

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
	api   *process.APIServer
	fail  context.CancelCauseFunc // ends the run
	tasks sync.WaitGroup
}

// controlPlane starts Kubernetes from the programs in dir, and keeps it busy for the given time.
func controlPlane(dir string, duration time.Duration) driver {
	return driver{planeName, func(ctx context.Context, s store, timed func(func() error) error) error {
		return withPlane(ctx, dir, s, s.Members, func(ctx context.Context, p *plane) error {
			p.spawn(func() error { return p.supervise(ctx, filepath.Join(dir, "kube-controller-manager")) })
			p.spawn(func() error { return p.supervise(ctx, filepath.Join(dir, "kube-scheduler")) })
			if err := p.startNodes(ctx); err != nil {
				return err
			}
			if err := p.warmUp(ctx); err != nil {
				return err
			}
			return timed(func() error { return p.churn(ctx, duration) })
		})
	}}
}

// withPlane calls use with a running API server that uses the given members.
func withPlane(
	ctx context.Context, dir string, s store, endpoints []*process.Daemon, use func(context.Context, *plane) error,
) error {
	api, err := process.NewAPIServer(filepath.Join(dir, "kube-apiserver"), s.Dir, endpoints[0],
		"--etcd-cafile="+filepath.Join(s.Dir, "ca.pem"), "--etcd-certfile="+filepath.Join(s.Dir, "member.pem"),
		"--etcd-keyfile="+filepath.Join(s.Dir, "member.key"),
		"--event-ttl="+builtin.EventTTL.String(), "--etcd-compaction-interval="+builtin.CompactionInterval.String())
	if err != nil {
		return err
	}
	for _, d := range endpoints[1:] {
		api.Extra = append(api.Extra, "--etcd-servers="+d.Client) // adds to the first
	}
	defer api.Kill()
	if err := api.Start(ctx); err != nil {
		return err
	}
	p := &plane{api: api}
	ctx, p.fail = context.WithCancelCause(ctx)
	defer p.tasks.Wait()
	defer p.fail(nil)
	return use(ctx, p)
}

// Sender sends a request to an API server, and discards the response.
type Sender func(ctx context.Context, method, path, body string) error

// WithAPIServer calls use while a kube-apiserver runs on one member without TLS. Its keys are below dir.
func WithAPIServer(ctx context.Context, dir string, member *process.Daemon, use func(Sender) error) error {
	if err := findKubernetes(kubernetesDir()); err != nil {
		return err
	}
	api, err := process.NewAPIServer(filepath.Join(kubernetesDir(), "kube-apiserver"), dir, member)
	if err != nil {
		return err
	}
	defer api.Kill()
	if err := api.Start(ctx); err != nil {
		return err
	}
	return use((&plane{api: api}).send)
}

// spawn runs a task in the background. Its error ends the run.
func (p *plane) spawn(task func() error) {
	p.tasks.Go(func() {
		if err := task(); err != nil {
			p.fail(err)
		}
	})
}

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
