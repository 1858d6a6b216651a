//go:build integration || long

package guest

import (
	"regexp"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
)

func TestKubeletMigratesRestoresAndRollsBackTheStaticPod(t *testing.T) {
	t.Parallel()
	steps := staticPodSteps(t)
	files := nodeFiles(t, "kubeadm")
	files["crictl"], files["etcd"] = artifact(t, crictlDir, "crictl"), need.Older(t, "3.6").Etcd
	m := boot(t, asNode, filesDisk(t, files))
	for _, s := range steps {
		m.step(t, s.name, s.script)
	}
}

// staticPodSteps follows docs/kubeadm.md on a cluster of one member.
func staticPodSteps(t *testing.T) []step {
	t.Helper()
	manual := func(headings ...string) string { return blocksUnder(t, "kubeadm.md", headings...) }
	image := regexp.MustCompile(`registry\.example\.com/[^|]+`).FindString(manual("Change one node"))
	return []step{
		{"make the image", "cat >profile <<'END'\n. /mnt/kubeadm.sh" + manual("Upgrade") + `END
			. profile
			start_containerd
			sh /mnt/release/deploy/image.sh --kubeadm ` + image},
		{"start etcd", `
			start_etcd_pod
			await ready
			etcdctl put before etcd`},
		{"migrate", manual("Prepare", "Change one node", "Wait for Sluice") + `
			await ready
			prints etcd value before
			etcdctl put after saved` + manual("Sluice's commands")},
		{"turn on backups, and an archive that is not mounted", `
			env='{name: ETCD_BACKUP_DIR, value: /var/backups/sluice}, {name: ETCD_BACKUP_INTERVAL, value: 10s}'
			env+=', {name: ETCD_ARCHIVE_URL, value: /var/backups/archive}'
			sed "s|env: \[|&$env, |" /etc/kubernetes/manifests/etcd.yaml >/etc/kubernetes/etcd-next.yaml` +
			manual("Later changes") + `
			await ready
			await sh -c 'sluice status | grep "read-only file system"'
			await sh -c 'ls /var/backups/sluice/*.db >backups'
			etcdctl put after lost`},
		{"restore a backup that has outlived the pod", manual("Stop a member") + restoreCommands(t) +
			manual("Start a member", "Wait for Sluice") + `
			await ready
			prints saved value after
			etcdctl put restored sluice`},
		{"roll back", manual("Lower the cluster version", "Restore one node", "Wait for etcd") + `
			await ready
			etcdctl endpoint status -w json | grep '"version":"3.6'
			prints etcd value before
			prints saved value after
			prints sluice value restored`},
	}
}

// restoreCommands returns the runbook's commands, with kubeadm's values for the words in capitals.
func restoreCommands(t *testing.T) string {
	t.Helper()
	text := section{page: "runbooks.md", heading: "Restore a cluster"}.text(t)
	commands := regexp.MustCompile(`(?s)mv DIR/member DIR/member.replaced.*?TOKEN\n`).FindString(text)
	if commands == "" {
		t.Fatal("the runbook has no commands for a restore")
	}
	return strings.NewReplacer(
		"mv WAL_DIR", "#", "WAL_DIR", "/var/lib/etcd/member/wal", "DIR", "/var/lib/etcd", "NAME", "cp1",
		"FILE", "$(tail -1 backups)", "INITIAL_CLUSTER", "cp1=https://10.0.0.1:2380", "TOKEN", "restored",
	).Replace(commands)
}
