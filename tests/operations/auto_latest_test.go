//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/s3"
)

const latest = "--initial-restore=latest"

// awaitArchiveEnd waits until a timeline ends at revision.
func awaitArchiveEnd(t *testing.T, d *process.Daemon, revision int64, archive ...string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		list := exec.CommandContext(bounded(t), d.Program, append([]string{"archive", "list"}, archive...)...)
		list.Env = d.Env
		if out, _ := list.CombinedOutput(); !regexp.MustCompile(fmt.Sprintf(`(?m)^ *\d+\D+%d\s`, revision)).Match(out) {
			return fmt.Errorf("revision %d is not archived:\n%s", revision, out)
		}
		return nil
	})
}

// archiveKey returns the flags that encrypt and decrypt an archive.
func archiveKey(t *testing.T) (recipient, identity string) {
	key, err := age.GenerateX25519Identity()
	check(t, err)
	return "--archive-recipient=" + key.Recipient().String(), "--initial-restore-flags=--identity=" + writtenFile(t, key.String())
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

func TestLatestWaitsWhileTheArchiveIsInDoubt(t *testing.T) {
	t.Parallel()
	archive := filepath.Join(t.TempDir(), "archive")
	recipient, identity := archiveKey(t)
	all := autoMembers(t, 1, latest)
	d := all[0]
	restartEmpty := func(flags ...string) {
		loseDisks(t, d)
		giveFlags(all, flags...)
		spawnAll(t, d)
	}
	restartEmpty()
	awaitExitWith(t, "needs --archive-url or --backup-dir", d)
	restartEmpty("--archive-url="+archive, recipient)
	awaitReadyz(t, d, "run mkdir -p "+archive)
	check(t, os.Mkdir(archive, 0o700))
	awaitNotice(t, d, "founded an empty cluster")
	putRevision(t, connect(t, "", d), "kept")
	awaitArchiveEnd(t, d, putRevision(t, connect(t, "", d), "kept"), archive)

	restartEmpty()
	awaitReadyz(t, d, "--identity")
	stranger := autoMembers(t, 1, latest, "--archive-url="+archive, identity)[0]
	spawnAll(t, stranger)
	awaitReadyz(t, stranger, "is from a cluster at other addresses")
	stranger.Kill()
	restartEmpty(none)
	testkit.AwaitLog(t, d, "It passed over revision 3")
	awaitArchiveEnd(t, d, putRevision(t, connect(t, "", d), "stray"), archive)
	restartEmpty(latest, identity)
	page := awaitReadyz(t, d, "either of two states")

	settings := regexp.MustCompile(`revision 3 \((\S+) and with (\S+) added to`).FindStringSubmatch(page)
	if settings == nil {
		t.Fatalf("no settings in %s", page)
	}
	restartEmpty(settings[1], identity+" "+settings[2])
	wantKeyNames(t, "kept", d)

	check(t, d.Stop())
	giveFlags(all, latest)
	testkit.Start(t, d)
	awaitFinding(t, "--timeline needs the archive's URL", "--data-dir", d.Dir)
}
