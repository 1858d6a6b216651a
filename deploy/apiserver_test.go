//go:build integration || long

package deploy

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// The namespace enforces the strictest Pod Security level.
const restrictedNamespace = `{apiVersion: v1, kind: Namespace, metadata: {name: ` + namespace + `, labels: {
  pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}}}`

func startAPIServer(t *testing.T, dir string, flags ...string) *process.APIServer {
	t.Helper()
	program, err := need.KubeAPIServer()
	if err != nil {
		need.SkipMissing(t, err)
	}
	store := testkit.StartMember(t)
	api, err := process.NewAPIServer(program, dir, store, flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Kill)
	if err := api.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return api
}

// controllerObjects returns a claim and a pod as the StatefulSet controller would create them. The API server
// validates these fully only when they are created.
func controllerObjects(t *testing.T, set kubeObject) []kubeObject {
	t.Helper()
	type template struct {
		Metadata struct{ Name string }
		Spec     json.RawMessage
	}
	var templates struct {
		Spec struct {
			Template             template
			VolumeClaimTemplates []template
		}
	}
	if err := yaml.Unmarshal([]byte(set.text), &templates); err != nil {
		t.Fatal(err)
	}
	object := func(kind, spec string) kubeObject {
		text := fmt.Sprintf("{apiVersion: v1, kind: %s, metadata: {name: first}, spec: %s}", kind, spec)
		return kubeObject{APIVersion: "v1", Kind: kind, text: text}
	}
	claim := templates.Spec.VolumeClaimTemplates[0]
	volumes := fmt.Sprintf(`"volumes": [{name: %s, persistentVolumeClaim: {claimName: first}}, `, claim.Metadata.Name)
	return []kubeObject{
		object("PersistentVolumeClaim", string(claim.Spec)),
		object("Pod", strings.Replace(string(templates.Spec.Template.Spec), `"volumes":[`, volumes, 1)),
	}
}

// collection returns the API path at which an object is created.
func collection(o kubeObject) string {
	prefix := "/api/"
	if strings.Contains(o.APIVersion, "/") {
		prefix = "/apis/"
	}
	return prefix + o.APIVersion + "/namespaces/" + namespace + "/" + strings.ToLower(o.Kind) + "s"
}

// create posts YAML with strict field validation. It treats a warning as an error.
func create(api *process.APIServer, path, text string) error {
	request, err := http.NewRequest(http.MethodPost, api.URL+path, strings.NewReader("---\n"+text))
	if err != nil {
		return err
	}
	query := request.URL.Query()
	query.Set("fieldValidation", "Strict")
	request.URL.RawQuery = query.Encode()
	request.Header.Set("Content-Type", "application/yaml")
	response, err := api.Client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusCreated {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	if warnings := response.Header.Values("Warning"); len(warnings) > 0 {
		return fmt.Errorf("warnings: %q", warnings)
	}
	return nil
}
