package controlplane

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

const (
	pods        = "/api/v1/namespaces/default/pods"
	configMaps  = "/api/v1/namespaces/default/configmaps"
	deployments = "/apis/apps/v1/namespaces/default/deployments"

	// In 70 seconds, these intervals give 24 deployments and 1,200 config maps.
	deploymentInterval = 70 * time.Second / 24
	configMapInterval  = 70 * time.Second / 1200
	replicas           = 5
	// editPause is the time between two changes of a config map.
	editPause    = 500 * time.Millisecond
	pollInterval = 250 * time.Millisecond
)

const deploymentJSON = `{"metadata":{"name":%[1]q},"spec":{"replicas":%[2]d,"selector":{"matchLabels":{"app":%[1]q}},
"template":{"metadata":{"labels":{"app":%[1]q}},"spec":{"containers":[{"name":"app","image":"example.invalid/app:%[3]d",
"ports":[{"name":"http","containerPort":8080}],"env":[{"name":"MODE","value":"production"}],
"resources":{"requests":{"cpu":"100m","memory":"128Mi"},"limits":{"memory":"256Mi"}},
"readinessProbe":{"httpGet":{"path":"/ready","port":"http"}}}]}}}}`

// warmUp returns once a deployment has become available, which needs every component.
func (p *plane) warmUp(ctx context.Context) error {
	return p.deploy(ctx, http.MethodPost, deployments, "first", 1)
}

// churn starts rollouts and config maps at fixed intervals for the given time, and waits until all have finished.
func (p *plane) churn(duration time.Duration) {
	every := func(interval time.Duration, task func(ctx context.Context, n int) error) error {
		plan := loop.Plan{Rate: 1 / interval.Seconds(), Calls: max(1, int(duration/interval))}
		return plan.Run(p.t, func(ctx context.Context, c loop.Call) error { return task(ctx, c.N) }, nil)
	}
	wait := p.spawn(func() error { return every(deploymentInterval, p.rollOut) })
	p.t.Check(every(configMapInterval, p.editConfigMap))
	wait()
}

// rollOut creates a deployment, and then replaces its pods with a new version.
func (p *plane) rollOut(ctx context.Context, n int) error {
	name := fmt.Sprint("app-", n)
	if err := p.deploy(ctx, http.MethodPost, deployments, name, 1); err != nil {
		return err
	}
	return p.deploy(ctx, http.MethodPatch, deployments+"/"+name, name, 2)
}

// deploy writes a version of a deployment, and waits until all its pods are of that version and available.
func (p *plane) deploy(ctx context.Context, method, path, name string, version int) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := p.send(ctx, method, path, fmt.Sprintf(deploymentJSON, name, replicas, version)); err != nil {
		return err
	}
	for sleep.For(ctx, pollInterval) {
		if done, err := p.available(ctx, name, version); done || ignoreNotFound(err) != nil {
			return err
		}
	}
	return fmt.Errorf("wait for deployment %s: %w", name, context.Cause(ctx))
}

// available reports whether a rollout is complete. It reads the API server's cache, which adds no load to the store.
func (p *plane) available(ctx context.Context, name string, version int) (bool, error) {
	response, err := p.open(ctx, http.MethodGet, deployments+"/"+name+"?resourceVersion=0", "")
	if err != nil {
		return false, err
	}
	type status struct{ ObservedGeneration, Replicas, UpdatedReplicas, AvailableReplicas int }
	var deployment struct{ Status status }
	err = errors.Join(json.NewDecoder(response).Decode(&deployment), response.Close())
	return deployment.Status == status{version, replicas, replicas, replicas}, err
}

// editConfigMap creates a config map and updates it. Some are large, some are read, and some are deleted.
func (p *plane) editConfigMap(ctx context.Context, n int) error {
	name := fmt.Sprint("config-", n)
	path, size := configMaps+"/"+name, 1100
	if n%100 == 99 {
		size = 100_000
	}
	body := func(size int) string {
		return fmt.Sprintf(`{"metadata":{"name":%q},"data":{"text":%q}}`, name, strings.Repeat("x", size))
	}
	if err := p.send(ctx, http.MethodPost, configMaps, body(size)); err != nil {
		return err
	}
	if err := sleep.OrError(ctx, editPause); err != nil {
		return err
	}
	if err := p.send(ctx, http.MethodPatch, path, body(size+1500)); err != nil {
		return err
	}
	if err := sleep.OrError(ctx, editPause); err != nil {
		return err
	}
	if n%3 == 0 {
		return p.send(ctx, http.MethodDelete, path, "")
	}
	return p.send(ctx, http.MethodGet, path, "")
}
