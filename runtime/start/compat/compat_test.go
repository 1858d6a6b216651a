//go:build integration || long

package compat

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/tests/testkit/external"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// unpack returns a directory that a real etcd wrote; see testdata/make.sh.
func unpack(t *testing.T, name string) Paths {
	t.Helper()
	external.Need(t)
	dir := t.TempDir()
	must(t, exec.Command("tar", "-xzf", filepath.Join("testdata", name+".tar.gz"), "-C", dir).Run())
	member := filepath.Join(dir, "member")
	return Paths{
		DataDir: dir, MemberDir: member, SnapDir: filepath.Join(member, "snap"),
		Database: filepath.Join(member, "snap", "db"), LogDir: filepath.Join(member, "wal"),
	}
}

func TestVerdictOnDirectoriesOfOldReleases(t *testing.T) {
	const ownDatabase = "member.old/snap/db --skip-hash-check"
	for _, c := range []struct {
		name         string
		words, never []string // of the refusal; none if the directory is accepted
	}{
		{"3.4-snapshot", []string{"a cluster of etcd 3.4", ownDatabase, "--name m "}, []string{"holds v2 keys"}},
		{"3.5-snapshot", []string{"etcd 3.5", ownDatabase, "To avoid downtime"}, []string{"holds v2 keys"}},
		{"3.5-killed", []string{"etcd 3.5", "snapshot save"}, []string{ownDatabase}}, // its database lacks writes
		{"3.5-v2", []string{"holds v2 keys"}, []string{"To avoid downtime"}},
		{"3.4-restored", []string{"restored by a tool that is too old", ownDatabase}, []string{"PEER_URL"}},
		{"3.4-restored-killed", []string{"too old", "snapshot save"}, []string{ownDatabase}},
		{"3.6-former-member", []string{"is in the database, but not in the log"}, []string{"To avoid downtime"}},
		{name: "3.5-restored"},
		{name: "3.6-upgraded"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, err := Read(t.Context(), unpack(t, c.name), zap.NewNop())
			if d == nil {
				t.Fatalf("unreadable: %v", err)
			}
			refusal := d.Verdict()
			if (refusal == nil) != (c.words == nil) {
				t.Fatalf("verdict %v, want %q", refusal, c.words)
			}
			for _, word := range c.words {
				if !strings.Contains(refusal.Error(), word) {
					t.Errorf("no %q in: %v", word, refusal)
				}
			}
			for _, word := range c.never {
				if strings.Contains(refusal.Error(), word) {
					t.Errorf("%q in: %v", word, refusal)
				}
			}
		})
	}
}

// Otherwise a start that overlaps with the old etcd's exit would skip the check.
func TestReadWaitsForTheDatabaseLock(t *testing.T) {
	p := unpack(t, "3.5-snapshot")
	f, err := os.Open(p.Database)
	must(t, err)
	must(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Read(ctx, p, zap.NewNop()); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("while locked: %v", err)
	}
	time.AfterFunc(50*time.Millisecond, func() { _ = f.Close() })
	if d, err := Read(t.Context(), p, zap.NewNop()); d == nil || d.Verdict() == nil {
		t.Fatalf("no refusal after the lock was released: %v", err)
	}
}
