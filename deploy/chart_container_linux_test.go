//go:build integration || long

package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sluice/bench/process"
	"sluice/internal/text"
	"sluice/tests/testkit/need"
)

type reference struct {
	Name, SecretName, ClaimName, Key string
	Optional                         bool
}

// check drops the error for an optional object that is missing.
func (r reference) check(err error) error {
	if r.Optional && errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

type podObject struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Spec     struct {
		NodeName, RestartPolicy    string
		InitContainers, Containers []podContainer
		Volumes                    []podVolume
	}
	Status struct{ Phase string }
}

type podVolume struct {
	Name                          string
	Secret, PersistentVolumeClaim reference
}

type podContainer struct {
	Name, Image   string
	Command, Args []string
	EnvFrom       []struct{ ConfigMapRef reference }
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef reference
		}
	}
	VolumeMounts   []struct{ Name, MountPath string }
	ReadinessProbe probe
}

type secretObject struct{ Data map[string][]byte }

// start runs a container, and leaves its log, its process ID and a script for kubectl exec in the pod's directory.
func (k *kubelet) start(p *runningPod, c podContainer) error {
	env, err := k.environment(p, c)
	if err != nil {
		return err
	}
	var mounts []string
	for _, m := range c.VolumeMounts {
		i := slices.IndexFunc(p.Spec.Volumes, func(v podVolume) bool { return v.Name == m.Name })
		dir, err := k.mount(p, p.Spec.Volumes[i])
		if err != nil {
			return err
		}
		mounts = append(mounts, m.MountPath, dir)
	}
	local := func(text string) string { return k.resolve(p, strings.NewReplacer(mounts...).Replace(text)) }
	script := fmt.Sprintf("cd %q\n", k.podFile(p, ""))
	for name, value := range env {
		script += fmt.Sprintf("export %s=%s\n", name, text.Quote(local(value)))
	}
	for _, name := range []string{"sluice", "etcdctl"} {
		script += fmt.Sprintf("[ $1 != %s ] || set -- %q \"${@:2}\"\n",
			name, cmp.Or(k.programs[name+" "+c.Image], k.programs[name]))
	}
	script += fmt.Sprintf("exec \"${@//\\/var\\/lib\\/sluice/%s}\"\n", local("/var/lib/sluice"))

	file := k.podFile(p, c.Name)
	words := []string{file}
	if c.Command == nil {
		words = append(words, "sluice")
	}
	for _, word := range slices.Concat(c.Command, c.Args) {
		words = append(words, local(expandVariables(word, env)))
	}
	if all := fmt.Sprint(script, words); strings.Count(all, "://") != strings.Count(all, "://127.0.0.1:") {
		return fmt.Errorf("an address is not a pod's: %s", all)
	}
	if err := errors.Join(os.MkdirAll(k.podFile(p, ""), 0o700),
		os.WriteFile(file+".next", []byte(script), 0o600), os.Rename(file+".next", file)); err != nil {
		return err
	}
	d := process.Command("bash", words, "")
	if d.Output, err = os.OpenFile(file+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		return err
	}
	if err := errors.Join(d.Spawn(), d.Output.Close()); err != nil {
		return err
	}
	p.containers[c.Name] = d
	return os.WriteFile(file+".pid", fmt.Appendln(nil, d.PID()), 0o600)
}

func expandVariables(text string, env map[string]string) string {
	for name, value := range env {
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return text
}

func (k *kubelet) environment(p *runningPod, c podContainer) (map[string]string, error) {
	env := map[string]string{"ETCDCTL_ENDPOINTS": "http://0.0.0.0:2379"} // etcdctl's default is its own pod
	for _, source := range c.EnvFrom {
		var settings kubeObject
		if err := source.ConfigMapRef.check(k.get("configmaps/"+source.ConfigMapRef.Name, &settings)); err != nil {
			return nil, err
		}
		maps.Copy(env, settings.Data)
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": k.namespace}
	for _, e := range c.Env {
		env[e.Name] = expandVariables(e.Value, env) + fields[e.ValueFrom.FieldRef.FieldPath]
		if ref := e.ValueFrom.SecretKeyRef; ref.Name != "" {
			var secret secretObject
			if err := k.get("secrets/"+ref.Name, &secret); err != nil {
				return nil, err
			}
			env[e.Name] = string(secret.Data[ref.Key])
		}
	}
	return env, nil
}

// mount returns a volume's directory.
func (k *kubelet) mount(p *runningPod, v podVolume) (string, error) {
	if name := v.PersistentVolumeClaim.ClaimName; name != "" {
		return k.attach(p, name)
	}
	dir := k.podFile(p, "volumes/"+v.Name)
	err := os.MkdirAll(dir, 0o700)
	if name := v.Secret.SecretName; name != "" && len(p.containers) == 0 {
		var secret secretObject
		err = errors.Join(err, v.Secret.check(k.get("secrets/"+name, &secret)))
		for key, value := range secret.Data {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, key), value, 0o600))
		}
	}
	return dir, err
}

// attach refuses a ReadWriteOnce claim that another node uses.
func (k *kubelet) attach(p *runningPod, name string) (string, error) {
	var claim struct {
		Spec struct {
			VolumeName  string
			AccessModes []string
		}
	}
	if err := k.get("persistentvolumeclaims/"+name, &claim); err != nil {
		return "", err
	}
	for _, other := range k.pods {
		uses := func(v podVolume) bool { return v.PersistentVolumeClaim.ClaimName == name }
		if other.Spec.NodeName != p.Spec.NodeName && strings.Contains(other.reported, "Running") &&
			slices.ContainsFunc(other.Spec.Volumes, uses) && !slices.Contains(claim.Spec.AccessModes, "ReadWriteMany") {
			return "", fmt.Errorf("claim %s is attached to %s", name, other.Spec.NodeName)
		}
	}
	dir := filepath.Join(k.root, "volumes", claim.Spec.VolumeName)
	return dir, os.MkdirAll(dir, 0o700)
}

// resolve translates the addresses in a pod's text. A client Service leads to its first member.
func (k *kubelet) resolve(p *runningPod, text string) string {
	host := regexp.MustCompile(`(?:0\.0\.0\.0|([\w-]+)(?:\.[\w-]+)?\.` + k.namespace + `\.svc)(:\d+)`)
	return host.ReplaceAllStringFunc(text, func(address string) string {
		match := host.FindStringSubmatch(address)
		return k.address(cmp.Or(strings.Replace(match[1], "-client", "-0", 1), p.Metadata.Name) + match[2])
	})
}

func (k *kubelet) address(podAndPort string) string {
	if k.addresses[podAndPort] == "" {
		k.addresses[podAndPort] = need.Address(k.t)
		entry := strings.Replace(podAndPort, ":", ".svc:", 1) + " " + k.addresses[podAndPort] + "\n"
		write(k.t, filepath.Join(k.root, "hosts", podAndPort), entry) // for testdata/kubectl
	}
	return k.addresses[podAndPort]
}
