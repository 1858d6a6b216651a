//go:build long

package controlplane

import (
	"testing"
	"time"

	"sluice/bench/launch"
	"sluice/tests/testkit/need"
)

// A run ends without an error only if its deployments were scheduled, started and replaced.
func TestControlPlaneRollsOutDeployments(t *testing.T) {
	if err := findKubernetes(kubernetesDir()); err != nil {
		need.SkipMissing(t, err)
	}
	sluice := launch.Config{Program: need.Sluice(t), Count: 3}
	r, err := measure(t.Context(), sluice, controlPlane(kubernetesDir(), 3*time.Second), "")
	if err != nil {
		t.Fatal(err)
	}
	// The config maps alone make 119 revisions, and the pods' status and events 55.
	if r.revisions < 174 || r.requests < 174 || r.cpu <= 0 || r.peak < r.anonymous || r.anonymous <= 0 {
		t.Errorf("implausible result %+v", r)
	}
}
