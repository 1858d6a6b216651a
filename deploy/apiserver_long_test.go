//go:build long

package deploy

import (
	"strings"
	"testing"
)

func TestKubeAPIServerAcceptsManifest(t *testing.T) {
	api, m := startAPIServer(t, t.TempDir()), readManifest(t)
	if err := create(api, "/api/v1/namespaces", restrictedNamespace); err != nil {
		t.Fatal(err)
	}

	set := m.object("StatefulSet")
	for _, mistake := range []struct{ old, new, want string }{
		{"livenessProbe:", "livelinessProbe:", "unknown field"},
		{"runAsNonRoot: true", "runAsNonRoot: false", "PodSecurity"},
	} {
		err := create(api, collection(set)+"?dryRun=All", strings.Replace(set.text, mistake.old, mistake.new, 1))
		if err == nil || !strings.Contains(err.Error(), mistake.want) {
			t.Errorf("planted mistake %q: got %v, want %q", mistake.new, err, mistake.want)
		}
	}
	for _, o := range append(m, controllerObjects(t, set)...) {
		if err := create(api, collection(o), o.text); err != nil {
			t.Errorf("%s %s: %v", o.Kind, o.Metadata.Name, err)
		}
	}
}
