//go:build integration || long

package kubeadm

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

const (
	manifestPath = "/etc/kubernetes/manifests/etcd.yaml"
	pkiPath      = "/etc/kubernetes/pki"
	backupPath   = "/var/backups/sluice"
)

// node is a control plane node: a directory in place of its file system, and loopback ports in place of its addresses.
type node struct {
	t              *testing.T
	name, ip, root string
	local          *strings.Replacer // turns the node's paths and addresses into the test's
	member         *process.Daemon
	clusterConfig  string // further lines of kubeadm's ClusterConfiguration
}

func newNode(t *testing.T, number int) *node {
	n := &node{t: t, name: fmt.Sprint("cp", number), ip: fmt.Sprint("10.0.0.", number), root: t.TempDir()}
	pairs := []string{"/etc/kubernetes", n.root + "/etc/kubernetes", "/var/lib", n.root + "/var/lib"}
	pairs = append(pairs, backupPath, n.root+backupPath)
	for _, address := range []string{"127.0.0.1:2379", "127.0.0.1:2381", n.ip + ":2379", n.ip + ":2380"} {
		pairs = append(pairs, address, need.Address(t))
	}
	n.local = strings.NewReplacer(pairs...)
	check(t, os.MkdirAll(n.local.Replace("/var/lib/etcd"), 0o700))
	t.Cleanup(func() {
		if n.member != nil {
			n.member.Kill()
			if log := n.member.Log(); t.Failed() {
				t.Logf("%s:\n%s", n.name, log[max(0, len(log)-3000):])
			}
		}
	})
	return n
}

func (n *node) read(path string) string {
	n.t.Helper()
	text, err := os.ReadFile(n.local.Replace(path))
	check(n.t, err)
	return string(text)
}

func (n *node) write(path, text string) {
	n.t.Helper()
	path = n.local.Replace(path)
	check(n.t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(n.t, os.WriteFile(path, []byte(text), 0o600))
}

// run runs a program with only these environment variables.
func (n *node) run(environ []string, program string, args ...string) string {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = n.root, environ, time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s: %s %s: %v\n%s", n.name, program, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// The version, address and runtime socket are given, so kubeadm looks nothing up.
const kubeadmConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %s}
nodeRegistration: {name: %s, criSocket: "unix:///nonexistent"}
patches: {directory: %q}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
certificatesDir: %q
encryptionAlgorithm: ECDSA-P256
`

// kubeadm runs a phase of kubeadm init. A dry run writes to the directory /etc/kubernetes/dry.
func (n *node) kubeadm(p programs, phase string) {
	n.t.Helper()
	patches, dry := n.local.Replace("/etc/kubernetes/patches"), n.local.Replace("/etc/kubernetes/dry")
	check(n.t, os.MkdirAll(patches, 0o700))
	const config = "/etc/kubernetes/kubeadm.yaml"
	n.write(config,
		fmt.Sprintf(kubeadmConfig, n.ip, n.name, patches, p.version, n.local.Replace(pkiPath))+n.clusterConfig)
	n.run([]string{"KUBEADM_INIT_DRYRUN_DIR=" + dry}, p.kubeadm,
		append(strings.Fields("init phase "+phase), "--config="+n.local.Replace(config))...)
}

// generateManifest returns the manifest that kubeadm would write on a real node.
func (n *node) generateManifest(p programs) string {
	n.t.Helper()
	n.kubeadm(p, "etcd local --dry-run")
	return strings.ReplaceAll(n.read("/etc/kubernetes/dry/etcd.yaml"), n.root, "")
}

type probe struct {
	HTTPGet struct{ Host, Port, Path string }
}

type mount struct{ Name, MountPath string }

type container struct {
	Image   string
	Command []string
	Ports   []struct {
		Name          string
		ContainerPort int
	}
	StartupProbe, LivenessProbe, ReadinessProbe probe

	VolumeMounts    []mount
	SecurityContext struct{ ReadOnlyRootFilesystem bool }
}

func (n *node) container() container {
	n.t.Helper()
	var pod struct {
		Spec struct{ Containers []container }
	}
	check(n.t, yaml.Unmarshal([]byte(n.read(manifestPath)), &pod))
	return pod.Spec.Containers[0]
}

// restartPod does the kubelet's part: it stops the member and runs the manifest's command.
func (n *node) restartPod(p programs, extra ...string) {
	n.t.Helper()
	if n.member != nil {
		check(n.t, n.member.Stop())
	}
	c, image := n.container(), p.etcdImage
	if strings.Contains(c.Image, "/sluice/") {
		image = p.sluiceImage
	}
	args := strings.Fields(n.local.Replace(strings.Join(c.Command[1:], " ")))
	if strings.Contains(strings.Join(args, " "), "10.0.0.") {
		n.t.Fatalf("an address was not replaced: %q", args)
	}
	n.member = process.Command(filepath.Join(image, c.Command[0]), append(args, extra...),
		n.local.Replace("http://127.0.0.1:2381"))
	check(n.t, n.member.Spawn())
}

// awaitProbes waits until each probe of the manifest passes.
func (n *node) awaitProbes() {
	n.t.Helper()
	c := n.container()
	n.await(c.StartupProbe, c.LivenessProbe, c.ReadinessProbe)
}

func (n *node) await(probes ...probe) {
	n.t.Helper()
	c, ports := n.container(), map[string]int{}
	for _, port := range c.Ports {
		ports[port.Name] = port.ContainerPort
	}
	for _, p := range probes {
		url := n.local.Replace(fmt.Sprintf("http://%s:%d%s", p.HTTPGet.Host, ports[p.HTTPGet.Port], p.HTTPGet.Path))
		eventually(n.t, func(ctx context.Context) error {
			select {
			case <-n.member.Exited():
				n.t.Fatalf("%s has exited", n.name)
			default:
			}
			response, err := request(ctx, http.DefaultClient, http.MethodGet, url, "")
			if err != nil {
				return err
			}
			return response.Body.Close()
		})
	}
}
