//go:build long

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestChangeIsRefusedWhenDirectoryAndVariableNameDifferentClusters(t *testing.T) {
	t.Parallel()
	exported, local := testkit.StartMember(t), testkit.StartMember(t, "--archive-url="+t.TempDir())
	putRevision(t, connect(t, "", exported), "k-exported")
	putRevision(t, connect(t, "", local), "k-local")
	revert := "revert --prefix k --apply --from " + saveSnapshot(t, connect(t, "", exported))
	shell := terminal{T: t}.with("ETCD_DATA_DIR=" + local.Dir)
	for _, variable := range []string{
		"ETCDCTL_ENDPOINTS=" + exported.Client, "ETCDCTL_ENDPOINTS=" + need.Address(t),
		"ETCDCTL_DISCOVERY_SRV=cluster.invalid",
	} {
		name, _, _ := strings.Cut(variable, "=")
		for _, change := range []string{revert, "tune mailbox-watch=7", "tune --cluster mailbox-watch=7", "archive base"} {
			shell.with(variable).run(2, change, name, "--endpoints", "--data-dir "+local.Dir)
		}
	}
	shell.run(2, revert+" --endpoints=", "--endpoints is empty")
	wantKeyNames(t, "k-local", local)

	both := shell.with("ETCDCTL_ENDPOINTS=" + exported.Client)
	both.run(0, "tune mailbox-watch")
	both.run(0, strings.Replace(revert, "--apply", "", 1))
	both.run(0, "tune mailbox-watch=7 --data-dir "+local.Dir)
	for _, same := range []string{local.Client, strings.Replace(local.Client, "http://127.0.0.1", "localhost", 1)} {
		shell.with("ETCDCTL_ENDPOINTS="+same).run(0, "tune mailbox-watch=8")
	}
	shell.with("ETCDCTL_ENDPOINTS="+local.Client).run(0, revert)
	wantKeyNames(t, "k-exported", local)
}

func TestVariableOfTheFirstStateStopsAnEmptyMemberWithoutAuto(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"ETCD_INITIAL_ROOT_PASSWORD_FILE", "ETCD_INITIAL_RESTORE"} {
		t.Run(name, func(t *testing.T) {
			d := testkit.Member(t, testkit.Sluice(t))
			usual, variable := d.Env, name+"="+writtenFile(t, password)
			d.Env = append(slices.Clip(usual), variable)
			wantRefusedStart(t, d, "needs --initial-cluster-state=auto")
			d.Env = usual
			testkit.Start(t, d)
			d.Env = append(slices.Clip(usual), variable)
			restartAdding(t, d)
			awaitFinding(t, "cannot use "+name, "--data-dir", d.Dir)
		})
	}
}

func TestRecipientBesideAConfigurationFileLeavesNoUnencryptedArchive(t *testing.T) {
	t.Parallel()
	archive := t.TempDir()
	recipient, _ := archiveKey(t)
	d := testkit.Member(t, testkit.Sluice(t))
	plain := fmt.Sprintf("name: m1\ndata-dir: %s\nlisten-client-urls: %s\nadvertise-client-urls: %[2]s\n"+
		"listen-peer-urls: %s\ninitial-advertise-peer-urls: %[3]s\n", d.Dir, d.Client, d.Peer)
	archiving := []string{"--config-file=" + writtenFile(t, plain+"archive-url: "+archive), recipient}
	t.Run("empty", func(t *testing.T) {
		defer d.Kill()
		d.Extra = archiving
		wantRefusedStart(t, d, "set archive-recipient in the file")
	})
	d.Extra = []string{"--config-file=" + writtenFile(t, plain)}
	testkit.Start(t, d)
	restartAdding(t, d, archiving...)
	putRevision(t, connect(t, "", d), "secret")
	check(t, d.Stop()) // an orderly stop uploads the rest
	if written := entriesOf(t, archive); len(written) > 0 {
		t.Fatalf("the archive has %q", written)
	}
	testkit.Start(t, d)
	awaitFinding(t, "cannot use --archive-recipient, so --archive-url is off", "--data-dir", d.Dir)
}
