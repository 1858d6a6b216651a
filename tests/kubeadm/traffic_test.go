//go:build integration || long

package kubeadm

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/bench/process"
)

// request returns an error for any status but a success.
func request(ctx context.Context, client *http.Client, method, url, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := client.Do(r)
	if err != nil || response.StatusCode < 300 {
		return response, err
	}
	text, _ := io.ReadAll(response.Body)
	_ = response.Body.Close()
	return nil, fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
}

type metadata struct {
	Name            string
	ResourceVersion int64 `json:",string"`
}

type object struct{ Metadata metadata }

// traffic creates ConfigMaps through the API server, and follows them as an informer does.
type traffic struct {
	t      *testing.T
	client *http.Client
	url    string
	stop   func()

	mu            sync.Mutex
	created, seen map[string]int64 // resource versions by name
	failed, lists int
	lagMax        int // the most acknowledged writes that the watch has lacked at once
}

func startTraffic(t *testing.T, api *process.APIServer) *traffic {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	tr := &traffic{
		t: t, client: api.Client, url: api.URL + "/api/v1/namespaces/default/configmaps",
		stop: func() { cancel(); running.Wait() }, created: map[string]int64{}, seen: map[string]int64{},
	}
	repeat := func(step func()) {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				step()
			}
		})
	}
	repeat(func() { tr.create(ctx) })
	var version int64
	repeat(func() { version = tr.watch(ctx, version) })
	t.Cleanup(tr.stop)
	return tr
}

func (tr *traffic) create(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var o object
	response, err := request(ctx, tr.client, http.MethodPost, tr.url, `{"metadata": {"generateName": "written-"}}`)
	if err == nil {
		err = json.NewDecoder(response.Body).Decode(&o)
		_ = response.Body.Close()
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if err != nil {
		tr.failed++
		return
	}
	tr.created[o.Metadata.Name] = o.Metadata.ResourceVersion
	lag := 0
	for name := range tr.created {
		if tr.seen[name] == 0 {
			lag++
		}
	}
	tr.lagMax = max(tr.lagMax, lag)
}

// takeLag returns lagMax and resets it.
func (tr *traffic) takeLag() (lag int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	lag, tr.lagMax = tr.lagMax, 0
	return lag
}

func (tr *traffic) list(ctx context.Context) (versions map[string]int64, version int64, err error) {
	response, err := request(ctx, tr.client, http.MethodGet, tr.url, "")
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = response.Body.Close() }()
	var list struct {
		Metadata metadata
		Items    []object
	}
	err = json.NewDecoder(response.Body).Decode(&list)
	versions = map[string]int64{}
	for _, o := range list.Items {
		versions[o.Metadata.Name] = o.Metadata.ResourceVersion
	}
	return versions, list.Metadata.ResourceVersion, err
}

// watch follows the events after a version, and returns the version to resume from. 0 asks for a new list.
func (tr *traffic) watch(ctx context.Context, version int64) int64 {
	if version == 0 {
		versions, listed, err := tr.list(ctx)
		if err != nil {
			return 0
		}
		tr.mu.Lock()
		tr.seen, version = versions, listed
		tr.lists++
		tr.mu.Unlock()
	}
	url := fmt.Sprint(tr.url, "?watch=1&resourceVersion=", version)
	response, err := request(ctx, tr.client, http.MethodGet, url, "")
	if err != nil {
		return version
	}
	defer func() { _ = response.Body.Close() }()
	for events := json.NewDecoder(response.Body); ; {
		var event struct {
			Type   string
			Object object
		}
		if events.Decode(&event) != nil {
			return version
		}
		if event.Type == "ERROR" {
			return 0
		}
		m := event.Object.Metadata
		if event.Type != "ADDED" || m.ResourceVersion <= version {
			tr.t.Errorf("after version %d, the watch got %+v", version, event)
		}
		version = m.ResourceVersion
		tr.mu.Lock()
		tr.seen[m.Name] = version
		tr.mu.Unlock()
	}
}

// awaitProgress waits for new writes, and then until the watch and a list have every acknowledged one.
func (tr *traffic) awaitProgress() {
	tr.t.Helper()
	tr.mu.Lock()
	goal := len(tr.created) + 5
	tr.mu.Unlock()
	want := map[string]int64{}
	eventually(tr.t, func(ctx context.Context) error {
		listed, _, err := tr.list(ctx)
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if len(want) < goal {
			for name, version := range tr.created {
				want[name] = version
			}
			return fmt.Errorf("%d of %d writes", len(want), goal)
		}
		for name, version := range want {
			if err == nil && (tr.seen[name] != version || listed[name] != version) {
				err = fmt.Errorf("%s was created at %d, watched at %d, listed at %d",
					name, version, tr.seen[name], listed[name])
			}
		}
		return err
	})
}
