package deploy

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/internal/testkit"
)

const (
	corePath   = "/api/v1/namespaces/" + namespace
	claimsPath = corePath + "/persistentvolumeclaims/"
	setsPath   = "/apis/apps/v1/namespaces/" + namespace + "/statefulsets/"
)

type reference struct {
	Name, Key string
	Optional  bool
}

type podObject struct {
	Metadata struct{ Name string }
	Spec     struct {
		RestartPolicy              string
		InitContainers, Containers []podContainer
		Volumes                    []struct {
			Name                  string
			Secret                struct{ SecretName string }
			PersistentVolumeClaim struct{ ClaimName string }
		}
	}
	Status struct{ Phase string }
}

type podContainer struct {
	Command, Args []string
	EnvFrom       []struct{ ConfigMapRef reference }
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef reference
		}
	}
	VolumeMounts []struct{ Name, MountPath string }
}

// kubelet stands in for the StatefulSet controller and the kubelet of one release. It runs containers as processes,
// with loopback ports for their addresses, and directories below root for their claims and Secrets.
type kubelet struct {
	t          *testing.T
	api        *process.APIServer
	name, root string
	addresses  map[string]string          // by a pod's host and port
	members    map[string]*process.Daemon // by pod; one that exits is not restarted
	restores   int                        // pods that have run
}

// call sends a request, and reports whether the object exists. It decodes the response unless into is nil.
func (k *kubelet) call(method, path, patch string, into any) bool {
	request, err := http.NewRequestWithContext(k.t.Context(), method, k.api.URL+path, strings.NewReader(patch))
	must(k.t, err)
	request.Header.Set("Content-Type", "application/merge-patch+json")
	response, err := k.api.Client.Do(request)
	must(k.t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	must(k.t, err)
	switch {
	case response.StatusCode == http.StatusNotFound:
		return false
	case response.StatusCode != http.StatusOK:
		k.t.Fatalf("%s %s: %s", method, path, body)
	case into != nil:
		must(k.t, json.Unmarshal(body, into))
	}
	return true
}

func (k *kubelet) host(pod string) string { return pod + "." + k.name + "." + namespace + ".svc" }

func (k *kubelet) address(pod, port string) string {
	key := k.host(pod) + port
	if k.addresses[key] == "" {
		k.addresses[key] = process.NeedAddress(k.t)
	}
	return k.addresses[key]
}

// local translates a container's addresses and paths.
func (k *kubelet) local(p podObject, c podContainer) *strings.Replacer {
	pairs := []string{k.name + "-client." + namespace + ".svc:2379", k.address(k.name+"-0", ":2379")}
	for _, port := range []string{":2379", ":2380", ":2381"} {
		pairs = append(pairs, "0.0.0.0"+port, k.address(p.Metadata.Name, port))
		for i := range 3 {
			pod := fmt.Sprint(k.name, "-", i)
			pairs = append(pairs, k.host(pod)+port, k.address(pod, port))
		}
	}
	for _, mount := range c.VolumeMounts {
		dir := mount.Name + "-" + p.Metadata.Name // from a claim template, or an emptyDir
		for _, v := range p.Spec.Volumes {
			if source := v.Secret.SecretName + v.PersistentVolumeClaim.ClaimName; v.Name == mount.Name && source != "" {
				dir = source
			}
		}
		must(k.t, os.MkdirAll(filepath.Join(k.root, dir), 0o700))
		pairs = append(pairs, mount.MountPath, filepath.Join(k.root, dir))
	}
	return strings.NewReplacer(pairs...)
}

// command returns a command in a container, or nil if a required ConfigMap is missing.
func (k *kubelet) command(p podObject, c podContainer, words ...string) *exec.Cmd {
	env := map[string]string{"ETCDCTL_ENDPOINTS": "http://0.0.0.0:2379"} // etcdctl's default is its own pod
	for _, source := range c.EnvFrom {
		var settings kubeObject
		if !k.call(http.MethodGet, corePath+"/configmaps/"+source.ConfigMapRef.Name, "", &settings) &&
			!source.ConfigMapRef.Optional {
			return nil
		}
		maps.Copy(env, settings.Data)
	}
	expand := func(text string) string {
		for name, value := range env {
			text = strings.ReplaceAll(text, "$("+name+")", value)
		}
		return text
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": namespace}
	for _, e := range c.Env {
		env[e.Name] = expand(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		if secret := e.ValueFrom.SecretKeyRef; secret.Name != "" {
			env[e.Name] = string(read(k.t, filepath.Join(k.root, secret.Name, secret.Key)))
		}
	}
	program, local := words[0], k.local(p, c)
	switch program {
	case "sluice":
		program = testkit.Sluice(k.t)
	case "etcdctl":
		program = process.NeedOracle(k.t).Etcdctl
	}
	cmd := exec.CommandContext(k.t.Context(), program)
	cmd.Dir = k.root
	for _, word := range words[1:] {
		cmd.Args = append(cmd.Args, local.Replace(expand(word)))
	}
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+local.Replace(value))
	}
	if all := fmt.Sprint(cmd.Args, cmd.Env); strings.Count(all, "://") != strings.Count(all, "://127.0.0.1:") {
		k.t.Fatalf("an address is not a pod's: %s", all)
	}
	return cmd
}

// wanted returns the StatefulSet's pods by name.
func (k *kubelet) wanted() map[string]podObject {
	var set struct {
		Spec struct {
			Replicas int
			Template podObject
		}
	}
	pods := map[string]podObject{}
	k.call(http.MethodGet, setsPath+k.name, "", &set)
	for i := range set.Spec.Replicas {
		p := set.Spec.Template
		p.Metadata.Name = fmt.Sprint(k.name, "-", i)
		pods[p.Metadata.Name] = p
	}
	return pods
}

// sync starts and stops members, and runs pending hooks.
func (k *kubelet) sync() {
	var hooks struct{ Items []podObject } // listed first, so that the members are as new as the hooks
	k.call(http.MethodGet, corePath+"/pods?labelSelector=app.kubernetes.io/instance="+k.name, "", &hooks)
	wanted := k.wanted()
	for name := range k.members {
		if _, ok := wanted[name]; !ok {
			k.deletePod(name)
		}
	}
	for name, p := range wanted {
		if k.members[name] == nil {
			k.startMember(p)
		}
	}
	for _, p := range hooks.Items {
		if p.Status.Phase == "Pending" {
			status := fmt.Sprintf(`{"status": {"phase": %q}}`, k.runHook(p))
			k.call(http.MethodPatch, corePath+"/pods/"+p.Metadata.Name+"/status", status, nil)
		}
	}
}

func (k *kubelet) createClaim(name, accessMode string) {
	must(k.t, create(k.api, claimsPath, `{apiVersion: v1, kind: PersistentVolumeClaim,
  metadata: {name: `+name+`, labels: {app.kubernetes.io/name: `+k.name+`}},
  spec: {accessModes: [`+accessMode+`], resources: {requests: {storage: 1Gi}}}}`))
}

func (k *kubelet) deleteClaim(name string) {
	k.call(http.MethodPatch, claimsPath+name, `{"metadata": {"finalizers": null}}`, nil)
	k.call(http.MethodDelete, claimsPath+name, "", nil)
	must(k.t, os.RemoveAll(filepath.Join(k.root, name)))
}

func (k *kubelet) startMember(p podObject) {
	if claim := "data-" + p.Metadata.Name; !k.call(http.MethodGet, claimsPath+claim, "", nil) {
		k.createClaim(claim, "ReadWriteOnce")
	}
	if cmd := k.command(p, p.Spec.Containers[0], "sluice"); cmd != nil {
		d := process.Command(cmd.Path, []string{}, "")
		d.Env = cmd.Env
		must(k.t, d.Spawn())
		k.t.Cleanup(d.Kill)
		k.members[p.Metadata.Name] = d
	}
}

func (k *kubelet) deletePod(name string) {
	if d := k.members[name]; d != nil {
		_ = d.Stop() // it may have exited
		delete(k.members, name)
	}
}

// runHook returns the pod's final phase.
func (k *kubelet) runHook(p podObject) string {
	if strings.HasSuffix(p.Metadata.Name, "-restore") {
		k.restores++
	}
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		if c.Command[0] == "etcdctl" {
			k.awaitReady() // the Service has only ready members
		}
		var out []byte
		var err error
		eventually(k.t, func() bool {
			out, err = k.command(p, c, slices.Concat(c.Command, c.Args)...).CombinedOutput()
			return err == nil || p.Spec.RestartPolicy == "Never"
		}, func() string { return string(out) })
		if err != nil {
			k.t.Logf("%s: %v\n%s", p.Metadata.Name, err, out[max(0, len(out)-500):])
			return "Failed"
		}
	}
	return "Succeeded"
}

func (k *kubelet) awaitReady() {
	for name, d := range k.members {
		eventually(k.t, func() bool { return get("http://"+k.address(name, ":2381")+"/readyz") == "ok\n" }, d.Log)
	}
}
