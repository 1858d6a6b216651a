//go:build long

package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

func TestLatestWaitsForABackupOnAnotherMachineAndRefusesAForeignOne(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir() // before the members, so that they stop before these are removed
	all := autoMembers(t, 2, latest)
	giveFlags(all[:1], "--backup-dir="+first)
	giveFlags(all[1:], "--backup-dir="+second, "--backup-interval=200ms", "--backup-keep=0")
	spawnAll(t, all...)
	awaitBackup(t, first, 1)
	awaitBackup(t, second, putRevision(t, connect(t, "", all...), "kept"))
	loseDisks(t, all...)
	check(t, os.Rename(second, second+"-unmounted"))
	spawnAll(t, all...)
	awaitReadyz(t, all[0], "a directory is missing on m2")
	check(t, os.Rename(second+"-unmounted", second))
	awaitReadyz(t, all[0], "on m2. Copy it")
	backup := slices.Max(backupsIn(t, second, ""))
	check(t, os.Link(backup, filepath.Join(first, filepath.Base(backup))))
	awaitVoters(t, "", all...)
	wantKeyNames(t, "kept", all...)

	stranger := autoMembers(t, 1, latest, "--backup-dir="+first)[0]
	spawnAll(t, stranger)
	awaitReadyz(t, stranger, "is from a cluster at other addresses")
}

func TestRestoreThatStaysInPlaceReusesNoRevision(t *testing.T) {
	t.Parallel()
	older, newer := twoBackups(t)
	all := autoMembers(t, 3, "--initial-restore="+newer)
	giveFlags(all[:1], "--initial-restore="+older)
	restore := func(flags ...string) int64 {
		loseDisks(t, all...)
		giveFlags(all, flags...)
		spawnAll(t, all...)
		awaitVoters(t, "", all...)
		return putRevision(t, connect(t, "", all...), "k")
	}
	if first, second := restore(), restore(); second <= first {
		t.Errorf("the revision has gone from %d to %d", first, second)
	}
	awaitNotice(t, all[1], "It ignored the --initial-restore of m2")
	if exact := restore("--initial-restore-flags=--bump-revision=1000"); exact/1000 != 1 {
		t.Errorf("an explicit bump of 1000 gives revision %d", exact)
	}
}

func TestWhichPasswordARestoredRootHas(t *testing.T) {
	const initial, reset = "from the file", "--initial-restore-flags=--reset-root-password"
	for name, row := range map[string]struct {
		old, want      string
		enabled, reset bool
	}{
		"enabled":         {old: password, enabled: true, want: password},
		"an unused root":  {old: password, want: password},
		"no password":     {want: initial},
		"a lost password": {old: password, enabled: true, reset: true, want: initial},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := testkit.StartMember(t, auto)
			client := connect(t, "", d)
			putRevision(t, client, "kept")
			if row.enabled {
				enableAuth(t, d)
				client = connect(t, "root", d)
			} else {
				options := &clientv3.UserAddOptions{NoPassword: row.old == ""}
				check(t, errOf(client.UserAddWithOptions(bounded(t), "root", row.old, options)))
			}
			d.Extra = append(d.Extra, "--initial-restore="+saveSnapshot(t, client), rootPasswordFlag(t, initial))
			if row.reset {
				d.Extra = append(d.Extra, reset)
			}
			loseDisks(t, d)
			testkit.Start(t, d)
			check(t, errOf(testkit.Etcdctl(bounded(t), d, "--dial-timeout=1m", "--user=root:"+row.want, "user", "list")))
			if _, err := connect(t, "", d).Get(bounded(t), "kept"); err == nil {
				t.Error("a client without a user can read")
			}
			testkit.AwaitLog(t, d, fmt.Sprint(`"initial-root":`, row.want == initial))
			if row.want != initial {
				testkit.AwaitLog(t, d, "keeps its password")
			}
		})
	}
}
