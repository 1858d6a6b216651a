//go:build integration || long

package guest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// kubernetesDir holds Kubernetes' programs, Helm and CoreDNS in conda/bin.
var kubernetesDir = sync.OnceValues(func() (string, error) {
	return cached("kubernetes-1.34.3", `micromamba create -qy -p ./conda -c conda-forge \
		kubernetes-{server,client}=1.34.3 kubernetes-helm=4.2.0 coredns=1.8.4`)
})

// crictlDir holds crictl, which neither Debian nor conda-forge has.
var crictlDir = sync.OnceValues(func() (string, error) {
	return cached("crictl-1.34.0", `
		go mod init tools
		go get "$1@v1.34.0"
		CGO_ENABLED=0 go build -ldflags=-s "$1"`, "sigs.k8s.io/cri-tools/cmd/crictl")
})

// nodeFiles returns the release, the kubelet and further programs of kubernetesDir, for filesDisk.
func nodeFiles(t *testing.T, programs ...string) map[string]string {
	t.Helper()
	files := map[string]string{"release": artifact(t, buildDir, "amd64")}
	for _, name := range append(programs, "kubelet") {
		files[name] = artifact(t, kubernetesDir, "conda/bin/"+name)
	}
	return files
}

// cluster is a Kubernetes cluster whose only node is a guest. Its control plane, Helm and kubectl run on the host,
// which is many times faster.
type cluster struct {
	dir  string // the working directory of the scripts
	bin  string
	node *machine
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{dir: t.TempDir(), bin: artifact(t, kubernetesDir, "conda/bin")}
	// The guest's clock falls behind the host's, so a later certificate would not be valid yet.
	must(t, host(c.dir, `. "$1"; for dir in client peer; do certificate $dir secure restored; done`, helmPrelude()))
	api := c.startControlPlane(t)
	files := nodeFiles(t, "kube-proxy", "coredns")
	for _, name := range []string{"kubeconfig", "cert.pem"} {
		files[name] = filepath.Join(c.dir, name)
	}
	// With restrict=on, the guest reaches nothing but the API server.
	_, port, _ := strings.Cut(need.Address(t), ":")
	network := fmt.Sprintf("user,id=host,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:%s-:%s,"+
		"guestfwd=tcp:10.0.2.100:443-cmd:socat - TCP:%s", port, port, strings.TrimPrefix(api.URL, "https://"))
	c.node = boot(t, asNode, filesDisk(t, files),
		"-netdev", network, "-device", "virtio-net-pci,netdev=host,romfile=")
	c.node.step(t, "make the image and start the node", `
		echo '. /mnt/node.sh' >profile
		. profile
		start_containerd
		sh /mnt/release/deploy/image.sh localhost/sluice:test
		join `+port)
	c.run(t, step{"prepare the namespace", `
		kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
		offer_volumes
		printf '%s\n' 'image: {repository: localhost/sluice, tag: test}' 'shareNodes: true' \
			'resources: {requests: {cpu: 100m, memory: 256Mi}}' \
			'settings: {heartbeat-interval: 500, election-timeout: 3000, bcrypt-cost: 4}' >small.yaml
		await kubectl wait --for=condition=Ready node/localhost`})
	return c
}

func (c *cluster) startControlPlane(t *testing.T) *process.APIServer {
	t.Helper()
	store := testkit.Member(t, artifact(t, buildDir, "amd64/sluice"))
	testkit.Start(t, store)
	api, err := process.NewAPIServer(filepath.Join(c.bin, "kube-apiserver"), c.dir, store,
		"--kubelet-preferred-address-types=Hostname", "--disable-admission-plugins=TaintNodesByCondition")
	must(t, err)
	t.Cleanup(api.Kill)
	must(t, api.Start(t.Context()))
	for program, flags := range map[string][]string{
		"kube-scheduler": nil,
		"kube-controller-manager": {
			"--controllers=statefulset,job,endpointslice,persistentvolume-binder,pvc-protection,garbagecollector,disruption",
		},
	} {
		d, err := api.Component(filepath.Join(c.bin, program), append(flags, "--leader-elect=false")...)
		must(t, err)
		must(t, d.Spawn())
		t.Cleanup(d.Kill)
	}
	return api
}

func helmPrelude() string { return filepath.Join(programs.Root(), "tests/guest/testdata/helm.sh") }

// shell runs a script on the host after testdata/helm.sh. Its environment names no other cluster.
func (c *cluster) shell(script string) ([]byte, error) {
	cmd := exec.Command("timeout", fmt.Sprint(2*hangTimeout.Seconds()), "bash", "-c", script)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + c.bin + ":" + os.Getenv("PATH"), "HOME=" + c.dir, "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig"),
		"CHART=" + filepath.Join(programs.Root(), "deploy/chart"),
		"BASH_ENV=" + helmPrelude(),
	}
	return cmd.CombinedOutput()
}

// run ends the test at the first step that fails.
func (c *cluster) run(t *testing.T, steps ...step) {
	t.Helper()
	for _, s := range steps {
		began := time.Now()
		if out, err := c.shell(s.script); err != nil {
			state, _ := c.shell("kubectl get pods,pvc; kubectl events | tail -n 30") // only for the report
			t.Fatalf("%s: %v\n%s\noutput:\n%s\nstate:\n%s\n%s",
				s.name, err, s.script, out, state, c.node.run(t, "diagnose"))
		}
		t.Logf("%s (%s)", s.name, time.Since(began).Round(time.Second))
	}
}
