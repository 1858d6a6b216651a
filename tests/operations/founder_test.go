//go:build integration || long

package operations

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/runtime/backup/archive/format"
	"sluice/tests/testkit"
	"sluice/tests/testkit/s3dir"
)

// startOnS3 is startLatest for an archive that the members reach through an S3 server.
func startOnS3(t *testing.T, size int, flags ...string) (all []*process.Daemon, s3 *s3dir.Server, archive string) {
	t.Helper()
	archive = t.TempDir()
	s3 = s3dir.Start(t, archive)
	all = autoMembers(t, size, slices.Concat(flags, s3.Flags(), []string{latest})...)
	for _, d := range all {
		d.Env = s3dir.Env()
	}
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	putArchived(t, all[0], archive, "k0")
	return all, s3, archive
}

// restartAdding restarts a member with further flags, which override its earlier ones.
func restartAdding(t *testing.T, d *process.Daemon, flags ...string) {
	t.Helper()
	check(t, d.Stop())
	d.Extra = slices.Concat(d.Extra, flags)
	testkit.Start(t, d)
}

func TestFounderThatMayNotDownloadIsReported(t *testing.T) {
	t.Parallel()
	all, s3, _ := startOnS3(t, 1)
	s3.Set(s3dir.Faults{Deny: http.MethodGet})
	awaitFinding(t, unrestorable+": m1 cannot read the archive", "--data-dir", all[0].Dir)
	loseDisks(t, all...)
	spawnAll(t, all...)
	if page := awaitReadyz(t, all[0], "s3:GetObject"); strings.Contains(page, "damaged") {
		t.Errorf("the advice suspects damage: %s", page)
	}
	s3.Set(s3dir.Faults{})
	awaitVoters(t, "", all...)
	wantKeyNames(t, "k0", all...)
}

func TestFoundersKeyIsReportedOnlyWhileItIsWrong(t *testing.T) {
	t.Parallel()
	recipient, identity := archiveKey(t)
	_, another := archiveKey(t)
	keyFile := func(flag string) string { return flag[strings.LastIndex(flag, "=")+1:] }
	file := keyFile(another)
	wrong, err := os.ReadFile(file)
	check(t, err)
	all, _ := startLatest(t, 1, recipient, another)
	for _, correct := range []func() error{
		func() error { return os.Truncate(file, 0) },
		func() error { return os.Remove(file) },
		func() error { return os.Rename(keyFile(identity), file) },
	} {
		check(t, os.WriteFile(file, wrong, 0o600))
		awaitFinding(t, unrestorable+": m1 cannot use its --identity: no key in", "--data-dir", all[0].Dir)
		check(t, correct())
		awaitNotice(t, all[0], "founded an empty cluster")
	}
}

func TestFounderWithOtherSettingsIsReported(t *testing.T) {
	t.Parallel()
	all, _ := startLatest(t, 3)
	restartAdding(t, all[0], "--initial-restore=")
	awaitFinding(t, "in --initial-restore. Give every member the same value", "--data-dir", all[2].Dir)
	restartAdding(t, all[0], latest)
	awaitNotice(t, all[2], "founded an empty cluster")
}

func TestChecksListAnOldTimelineOnlyOnce(t *testing.T) {
	t.Parallel()
	all, s3, archive := startOnS3(t, 1)
	log := filepath.Join(timelinesIn(t, archive)[0], format.LogDir)
	ended := time.Now()
	loseAndReturn(t, all)
	check(t, all[0].Stop())
	check(t, os.MkdirAll(log, 0o700))
	const segments = 1000
	for i := range uint64(segments) {
		s := format.Segment{Point: format.Point{Position: format.Position{Index: 100 + i}, Revision: 2, Time: ended}}
		check(t, os.WriteFile(filepath.Join(log, s.Name()), nil, 0o600))
	}
	s3.Listed.Store(0)
	s3.Downloads.Store(0)
	testkit.Start(t, all[0])
	eventually(t, func(context.Context) error {
		if listed := s3.Listed.Load(); listed >= 2*segments {
			t.Fatalf("the member has listed %d names, of about %d", listed, segments)
		}
		if s3.Downloads.Load() < 4 { // each check downloads one object, and the uploader up to two
			return errors.New("the member has not checked twice")
		}
		return nil
	})
}

func TestArchiveCatchesUpAfterAValueThatTheStoreRefuses(t *testing.T) {
	t.Parallel()
	all, s3, archive := startOnS3(t, 1)
	s3.Set(s3dir.Faults{BodyBytesMax: 1 << 20})
	value := make([]byte, 1_300_000)
	check(t, errOf(rand.Read(value)))
	client := connect(t, "", all[0])
	check(t, errOf(client.Put(bounded(t), "k1", string(value))))
	awaitArchiveEnd(t, all[0], putRevision(t, client, "k2"), archive)
	loseAndReturn(t, all)
	wantKeyNames(t, "k0 k1 k2", all...)
}

func TestBackupFromAClockThatWasAheadStopsNoRestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	all := autoMembers(t, 1, latest, "--backup-dir="+dir, "--backup-interval=200ms", "--backup-keep=2")
	d, program := all[0], all[0].Program
	d.Program = testkit.SluiceWithClock(t, 2*time.Hour)
	testkit.Start(t, d)
	awaitBackup(t, dir, putRevision(t, connect(t, "", d), "k0"))
	d.Program = program
	restartAdding(t, d)
	for _, key := range []string{"k1", "k2"} {
		awaitBackup(t, dir, putRevision(t, connect(t, "", d), key))
		loseAndReturn(t, all)
	}
	wantKeyNames(t, "k0 k1 k2", d)
	awaitNotice(t, d, "restored the cluster")
}

func TestPrintedTimelineIsAddedToTheFlagsThatNameTheKey(t *testing.T) {
	t.Parallel()
	recipient, identity := archiveKey(t)
	all, archive := startLatest(t, 1, recipient, identity)
	snapshot, timeline := saveSnapshot(t, connect(t, "", all[0])), "--timeline="+filepath.Base(timelinesIn(t, archive)[0])
	putArchived(t, all[0], archive, "k1")
	giveFlags(all, "--initial-restore="+snapshot)
	loseAndReturn(t, all)
	testkit.AwaitLog(t, all[0], timeline+" added to --initial-restore-flags")
	giveFlags(all, "--initial-restore="+archive, identity+" "+timeline)
	loseAndReturn(t, all)
	wantKeyNames(t, "k0 k1", all...)
}
