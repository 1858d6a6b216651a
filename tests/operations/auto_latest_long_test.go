//go:build long

package operations

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/s3"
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

func TestClusterReturnsByItselfFromThreeLossesOfEveryDisk(t *testing.T) {
	t.Parallel()
	server, ca := need.S3(t), pki.NewCA(t, "ca")
	url, endpoint := "s3://"+s3.Bucket+"/cluster", "--archive-endpoint="+server.Endpoint
	recipient, identity := archiveKey(t)
	all := autoMembers(t, 3, latest, "--archive-url="+url, endpoint, recipient, identity)
	requireClientCertificates(t, ca, all)
	requirePeerCertificates(t, ca, all)
	for _, d := range all {
		d.Env = server.Env()
	}
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	enableAuth(t, all[0])

	for loss := range 3 {
		client := connect(t, "root", all...)
		watch := client.Watch(bounded(t), "k", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		awaitValue(t, "the watch", watch)
		end := make(chan error, 1)
		go func() { // the client drops most errors unless they are read at once
			var last error
			for response := range watch {
				last = response.Err()
			}
			end <- last
		}()
		var revision int64
		for i := range 20 {
			revision = putRevision(t, client, fmt.Sprint("k", loss, "/", i))
		}
		keys := keyNames(t, client)
		awaitArchiveEnd(t, all[0], revision, url, endpoint)
		loseDisks(t, all...)
		if loss == 1 {
			server.Kill()
		}
		spawnAll(t, all...)
		if loss == 1 {
			awaitReadyz(t, all[2], "waits to restore the latest state: list "+url)
			check(t, server.Start(t.Context()))
		}

		awaitVoters(t, "root", all...)
		for _, d := range all {
			c := connect(t, "root", d)
			if got, now := keyNames(t, c), currentRevision(t, c); got != keys || now <= revision || now >= 1e14 {
				t.Fatalf("%s has %q at revision %d, want %q above %d", d.Name, got, now, keys, revision)
			}
		}
		if _, err := connect(t, "", all[1]).Get(bounded(t), "k"); err == nil {
			t.Error("a client without a user can read")
		}
		ended := <-end
		if !errors.Is(ended, rpctypes.ErrCompacted) {
			t.Errorf("after loss %d, the watch has ended with %v", loss+1, ended)
		}
		awaitNotice(t, all[1], fmt.Sprint("m1 restored the cluster from revision ", revision))
	}
}
