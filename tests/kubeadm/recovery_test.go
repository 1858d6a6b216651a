//go:build integration || long

package kubeadm

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestStaticPodKeepsBackupsAndUnreadyMembers(t *testing.T) {
	var pod struct {
		Spec struct {
			Containers []container
			Volumes    []struct {
				Name     string
				HostPath struct{ Path string }
			}
		}
	}
	check(t, yaml.Unmarshal([]byte(readPage(t, "kubeadm.md")["The static pod"]), &pod))
	c, mounted := pod.Spec.Containers[0], false
	for _, v := range pod.Spec.Volumes {
		mounted = mounted || v.HostPath.Path == backupPath && slices.Contains(c.VolumeMounts, mount{v.Name, backupPath})
	}
	if !mounted {
		t.Errorf("%s is not on the node", backupPath)
	}
	if !c.SecurityContext.ReadOnlyRootFilesystem {
		t.Error("backups to an unmounted directory would succeed, and vanish with the container")
	}
	if path := c.StartupProbe.HTTPGet.Path; path != "/livez" {
		t.Errorf("the startup probe %q would kill a fenced member", path)
	}
	if !strings.Contains(c.Image, "/etcd:") {
		t.Errorf("kubeadm's configuration cannot name the image %s", c.Image)
	}
}

// crictl stands in for a runtime whose container runs while the file "running" exists.
const crictl = `crictl() {
  case $1 in
  ps) if [ -e running ]; then echo ID; fi ;;
  exec) [ "$2" = ID ] && shift 2 && "$@" ;;
  *) exit 2 ;;
  esac
}
`

// recovery follows the runbooks on static pods.
type recovery struct {
	t        *testing.T
	programs programs
	nodes    []*node
	block    func(heading string) string // of docs/kubeadm.md
	shell    func(*node, string)
}

func (r recovery) stop(n *node) {
	// The container outlives its manifest, so the commands must wait.
	r.shell(n, crictl+"touch running; sleep() { rm running; }\n"+r.block("Stop a member")+
		`[ ! -e running ]; [ -z "$(ls /etc/kubernetes/manifests)" ]`)
	check(r.t, n.member.Stop())
	n.member = nil
}

func (r recovery) start(n *node) {
	r.shell(n, r.block("Start a member"))
	n.restartPod(r.programs)
}

// restore brings all members back to a periodic backup.
func (r recovery) restore() {
	first := r.nodes[0]
	r.shell(first, "until etcdctl put state saved; do sleep 1; done")
	r.stop(first)
	r.shell(first, r.block("Start a member"))
	first.restartPod(r.programs, first.local.Replace("--backup-dir="+backupPath), "--backup-interval=1s")
	r.shell(first, "until cp $(ls "+backupPath+"/*.db | head -1) backup; do sleep 0.1; done\n"+
		"until etcdctl put state lost; do sleep 1; done")

	runbooks, err := os.ReadFile("../../docs/runbooks.md")
	check(r.t, err)
	steps := regexp.MustCompile(`(?s)mv DIR/member DIR/member.replaced.*?TOKEN\n`).FindString(string(runbooks))
	for _, n := range r.nodes {
		r.stop(n)
		n.write("/var/lib/cluster", initialCluster(r.nodes))
		token := "restored $(cat " + first.root + "/bump)"
		if n == first { // the first attempt prints the bump
			r.shell(n, "(sluice restore backup --data-dir none --name "+n.name+" --initial-cluster $(cat /var/lib/cluster) "+
				"--initial-cluster-token restored 2>&1 || true) | grep -o -e '--bump-revision=[0-9]*' >bump")
		}
		r.shell(n, strings.NewReplacer(
			"mv WAL_DIR", "#", "WAL_DIR", "/var/lib/etcd/member/wal", "DIR", "/var/lib/etcd", "NAME", n.name,
			"FILE", first.root+"/backup", "INITIAL_CLUSTER", "$(cat /var/lib/cluster)", "TOKEN", token,
		).Replace(steps))
	}
	for _, n := range r.nodes {
		r.start(n)
		n.await(n.container().StartupProbe) // the first has no quorum yet
	}
	for _, n := range r.nodes {
		r.wantSavedState(n)
	}
}

// replace empties the first node, whose manifest would found a cluster of its own.
func (r recovery) replace() {
	n := r.nodes[0]
	r.stop(n)
	r.nodes[1].write("/var/lib/url", n.local.Replace("https://10.0.0.1:2380"))
	r.shell(r.nodes[1], `
		until members=$(etcdctl member list); do sleep 1; done
		until etcdctl member remove $(echo "$members" | grep ', cp1,' | cut -d, -f1); do sleep 0.5; done
		until etcdctl member add cp1 --peer-urls $(cat /var/lib/url); do sleep 0.5; done`)
	r.wantSavedState(r.nodes[2]) // so it has applied the change before the new member asks
	r.shell(n, "mv /var/lib/etcd/member /var/lib/etcd/member.damaged\n"+
		strings.ReplaceAll(r.block("Rejoin a member"), "INITIAL_CLUSTER", "'$(cat /var/lib/cluster)'"))
	r.start(n)
	r.wantSavedState(n)
}

func (r recovery) wantSavedState(n *node) {
	n.awaitProbes()
	r.shell(n, "etcdctl --command-timeout=1m get state | grep -x saved")
}
