package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestMailboxIsResizedWhileTheMemberRuns(t *testing.T) {
	t.Parallel()
	d := start(t, 1, "--mailbox-propose=1").Members[0]
	wantCapacity := func(want float64) {
		t.Helper()
		if got := retry(t, d.Scrape)[`sluice_mailbox_capacity{mailbox="propose"}`]; got != want {
			t.Fatalf("the mailbox holds %v requests, want %v", got, want)
		}
	}
	wantCapacity(1)
	sluice(t, "tune", "--data-dir", d.Dir, "mailbox-propose=77")
	wantCapacity(77)
	create(t, testkit.Connect(t, d), "k", clientv3.NoLease)
	wantKeys(t, d, "k=v")
}

func TestBenchmarkReportsItsPutsAndRemovesTheirKeys(t *testing.T) {
	t.Parallel()
	d := start(t, 1).Members[0]
	client := testkit.Connect(t, d)
	create(t, client, "k", clientv3.NoLease)
	out := sluice(t, "bench", "--endpoints", d.Client, "--workload=put", "--clients=4", "--ops=100")
	if !regexp.MustCompile(`\bput( +[1-9]\d*){3} `).MatchString(out) {
		t.Errorf("the report has no rate of puts:\n%s", out)
	}
	after := retry(t, func(ctx context.Context) (*clientv3.GetResponse, error) { return client.Get(ctx, "k") })
	if writes := after.Header.Revision - after.Kvs[0].ModRevision; writes < 100 {
		t.Errorf("the benchmark made %d writes, want at least 100", writes)
	}
	wantKeys(t, d, "k=v")
}

func TestBackupRestoresALostMember(t *testing.T) {
	t.Parallel()
	d, dir := start(t, 1).Members[0], t.TempDir()
	create(t, testkit.Connect(t, d), "k", clientv3.NoLease)
	check(t, d.Stop())
	d.Extra = []string{"--backup-dir=" + dir, "--backup-interval=1s"} // only now, so that every backup has the key
	check(t, d.Start(t.Context()))
	var backups []string
	wait.For(t, "a backup", func() bool {
		backups, _ = filepath.Glob(filepath.Join(dir, "*.db")) // the pattern is valid
		return len(backups) > 0
	})
	d.Kill()
	check(t, os.RemoveAll(d.Dir))

	sluice(t, "restore", backups[0], "--data-dir", d.Dir, "--name", d.Name,
		"--initial-cluster", d.Name+"="+d.Peer, "--initial-advertise-peer-urls", d.Peer)
	check(t, d.Start(t.Context()))
	wantKeys(t, d, "k=v")
}
