//go:build integration || long

package kubeadm

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const attemptTimeout, waitTimeout = 10 * time.Second, 2 * time.Minute

func TestMain(m *testing.M) { testkit.Main(m) }

var check = testkit.Check

var eventually = testkit.Wait{Limit: waitTimeout, Attempt: attemptTimeout, Pause: 100 * time.Millisecond}.Until

type programs struct {
	kubeadm, apiServer, version string
	etcdImage, sluiceImage      string // directories that have the command etcd
	path                        string // the operator's PATH
}

func needPrograms(t *testing.T) (p programs) {
	p.kubeadm, p.apiServer = need.Kubeadm(t)
	p.etcdImage, p.sluiceImage = filepath.Dir(need.Older(t, "3.6").Etcd), t.TempDir()
	check(t, os.Symlink(testkit.Sluice(t), filepath.Join(p.sluiceImage, "etcd")))
	check(t, os.Symlink(testkit.Sluice(t), filepath.Join(p.sluiceImage, "sluice")))
	p.path = filepath.Dir(need.Oracle(t).Etcdctl) + ":" + p.sluiceImage + ":" + os.Getenv("PATH")
	return p
}

// page holds the sh and yaml blocks of the page by heading.
type page map[string]string

func readPage(t *testing.T, name string) page {
	text, err := os.ReadFile("../../docs/" + name)
	check(t, err)
	blocks, heading := page{}, ""
	parts := regexp.MustCompile("(?m)^#+ (.*)$|^```(?:sh|yaml)\n((?s).*?)^```$")
	for _, match := range parts.FindAllStringSubmatch(string(text), -1) {
		if match[1] != "" {
			heading = match[1]
		} else {
			blocks[heading] += match[2]
		}
	}
	return blocks
}

// newNodes has kubeadm write the certificates and manifests of three nodes that share etcd's CA.
func newNodes(t *testing.T, p *programs) (nodes []*node) {
	for number := 1; number <= 3; number++ {
		n := newNode(t, number)
		if number == 1 {
			p.version = strings.TrimSpace(n.run([]string{}, p.kubeadm, "version", "-o", "short"))
			n.kubeadm(*p, "certs etcd-ca")
			n.kubeadm(*p, "certs apiserver-etcd-client")
		} else {
			for _, name := range []string{pkiPath + "/etcd/ca.crt", pkiPath + "/etcd/ca.key"} {
				n.write(name, nodes[0].read(name))
			}
		}
		for _, name := range []string{"etcd-server", "etcd-peer", "etcd-healthcheck-client"} {
			n.kubeadm(*p, "certs "+name)
		}
		n.write(manifestPath, n.generateManifest(*p))
		nodes = append(nodes, n)
	}
	return nodes
}

func wantSamePod(t *testing.T, what, got, want string) {
	t.Helper()
	canonical := func(text string) string {
		json, err := yaml.YAMLToJSON([]byte(strings.TrimSuffix(text, "status: {}\n")))
		check(t, err)
		return string(json)
	}
	if canonical(got) != canonical(want) {
		t.Fatalf("%s is\n%s\nwant\n%s", what, canonical(got), canonical(want))
	}
}

func initialCluster(nodes []*node) string {
	var founders []string
	for _, n := range nodes {
		founders = append(founders, n.local.Replace(n.name+"=https://"+n.ip+":2380"))
	}
	return strings.Join(founders, ",")
}

func startControlPlane(t *testing.T, p programs, nodes []*node) *process.APIServer {
	for _, n := range nodes {
		n.restartPod(p, "--initial-cluster="+initialCluster(nodes)) // in place of kubeadm join
	}
	for _, n := range nodes {
		n.awaitProbes()
	}
	local := nodes[0].local.Replace
	return startAPIServer(t, p.apiServer, local("https://127.0.0.1:2379"),
		local("--etcd-cafile="+pkiPath+"/etcd/ca.crt"), local("--etcd-certfile="+pkiPath+"/apiserver-etcd-client.crt"),
		local("--etcd-keyfile="+pkiPath+"/apiserver-etcd-client.key"))
}

func startAPIServer(t *testing.T, program, endpoints string, flags ...string) *process.APIServer {
	api, err := process.NewAPIServer(program, t.TempDir(), &process.Daemon{Client: endpoints}, flags...)
	check(t, err)
	t.Cleanup(api.Kill)
	runAPIServer(t, api)
	return api
}

// runAPIServer starts api, and waits until it is ready.
func runAPIServer(t *testing.T, api *process.APIServer) {
	err := api.Start(t.Context())
	for i := 0; i < 2 && errors.Is(err, context.DeadlineExceeded); i++ { // it needs much CPU time to start
		err = api.AwaitReady(t.Context())
	}
	check(t, err)
}

// changePod follows a procedure whose last line waits for the kubelet to restart the pod.
func changePod(n *node, p programs, procedure string, shell func(*node, string)) {
	const command = "    - etcd\n"
	n.write("/etc/kubernetes/etcd-next.yaml",
		strings.Replace(n.read(manifestPath), command, command+"    - --quota-backend-bytes=3000000000\n", 1))
	// The old pod is healthy, but must not end the wait.
	shell(n, `sleep() { if [ "$old" ]; then echo "$old" > old; exit 0; fi; }`+"\n"+procedure+"exit 1")
	n.restartPod(p)
	shell(n, "mv() { old=$(cat old); }\n"+procedure+ // resumes the wait
		"curl -s http://127.0.0.1:2381/metrics | grep -x 'etcd_server_quota_backend_bytes 3e+09'")
}

func TestPageUpgradesAndRollsBackUnderTheAPIServer(t *testing.T) {
	p, blocks, unused := needPrograms(t), readPage(t, "kubeadm.md"), readPage(t, "kubeadm.md")
	block := func(heading string) string {
		if blocks[heading] == "" {
			t.Fatalf("the page has no block under %q", heading)
		}
		delete(unused, heading)
		return blocks[heading]
	}
	shell := func(n *node, script string) {
		n.run([]string{"PATH=" + p.path}, "sh", "-ec", n.local.Replace(block("Upgrade")+script))
	}
	follow := func(n *node, heading string) { shell(n, block(heading)) }
	nodes := newNodes(t, &p)
	api := startControlPlane(t, p, nodes)
	tr := startTraffic(t, api)
	tr.awaitProgress()

	follow(nodes[0], "Prepare")
	for _, n := range nodes {
		follow(n, "Change one node")
		n.clusterConfig = block("kubeadm upgrade")
		if pod := n.generateManifest(p); !strings.Contains(pod, "image: "+n.container().Image+"\n") {
			t.Errorf("without a patch, kubeadm does not keep Sluice:\n%s", pod)
		}
		n.write("/etc/kubernetes/patches/etcd.yaml", block("The static pod"))
		wantSamePod(t, "the patched manifest", n.generateManifest(p), strings.ReplaceAll(n.read(manifestPath), n.root, ""))
		n.restartPod(p)
		follow(n, "Wait for Sluice")
		n.awaitProbes()
		tr.awaitProgress()
	}

	shell(nodes[0], crictl+"touch running\n"+block("Sluice's commands"))
	changePod(nodes[1], p, block("Later changes"), shell)
	tr.awaitProgress()
	wantQuietStatus(t, nodes[0], p)

	shell(nodes[0], `until etcdctl endpoint status -w json | grep -q '"storageVersion":"3.7'; do sleep 1; done`)
	follow(nodes[0], "Lower the cluster version")
	for _, n := range nodes {
		follow(n, "Restore one node")
		n.restartPod(p)
		follow(n, "Wait for etcd")
		n.awaitProbes()
		tr.awaitProgress()
	}
	tr.stop()
	t.Logf("%d writes acknowledged, %d failed; the watch needed %d lists", len(tr.created), tr.failed, tr.lists)

	api.Kill()
	// Until etcd has ended the downgrade, a backup would carry it, and no member of version 3.7 could join.
	shell(nodes[0], `until status=$(etcdctl endpoint status -w fields) &&
		echo "$status" | grep '"DowngradeEnabled" *: false'; do sleep 0.2; done`)
	for _, n := range nodes {
		follow(n, "Change one node")
	}
	r := recovery{t: t, programs: p, nodes: nodes, block: block, shell: shell}
	r.restore()
	r.replace()
	for heading := range unused {
		t.Errorf("the block under %q was not used", heading)
	}
}

// wantQuietStatus checks that the API server, the probes and the rolling changes do not look like an outage.
func wantQuietStatus(t *testing.T, n *node, p programs) {
	t.Helper()
	script := n.local.Replace("sluice status --data-dir /var/lib/etcd || true") // a busy machine is truly slow
	out := n.run([]string{"PATH=" + p.path}, "sh", "-ec", script)
	t.Log(out)
	outage := regexp.MustCompile(`keeps-restarting|keeps-changing|cannot-connect|attempts`)
	if !strings.Contains(out, "UPTIME") || outage.MatchString(out) {
		t.Error("the status reports an outage")
	}
}
