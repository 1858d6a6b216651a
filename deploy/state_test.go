package deploy

import (
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"sluice/server/config"
	"sluice/tests/testkit"
)

// A patch or an override file sets "existing" so that a cluster that has lost its volumes never starts empty.
func TestOverridingTheInitialStateTakesEffect(t *testing.T) {
	var compose struct {
		Services map[string]struct{ Environment map[string]string }
	}
	testkit.Check(t, yaml.Unmarshal(read(t, "compose.yaml"), &compose))
	files := map[string][]string{"kubernetes.yaml": readManifest(t).environ(0)}
	for name, value := range compose.Services["m1"].Environment {
		files["compose.yaml"] = append(files["compose.yaml"], name+"="+value)
	}
	const state = "ETCD_INITIAL_CLUSTER_STATE="
	for file, environ := range files {
		patched := slices.Clone(environ)
		patched[slices.IndexFunc(patched, func(e string) bool { return strings.HasPrefix(e, state) })] = state + "existing"
		for want, environ := range map[string][]string{"auto": environ, "existing": patched} {
			out := config.Parse(config.Input{Args: []string{"sluice"}, Environ: environ})
			if out.Config == nil {
				t.Fatalf("%s is refused: %+v", file, out)
			}
			if got := out.Config.InitialClusterState; got != want {
				t.Errorf("%s: the state is %q, want %q", file, got, want)
			}
		}
	}
}
