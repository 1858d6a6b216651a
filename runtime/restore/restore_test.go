package restore

import (
	"context"
	"crypto/sha256"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sluice/runtime/dbcheck"
	"sluice/stages/apply/backend"
	"sluice/stages/persist/wal"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

// setUp enters an empty directory and describes a restore into its subdirectory data. It also returns the backup.
func setUp(t *testing.T) (Config, []byte) {
	t.Chdir(t.TempDir())
	path := filepath.Join(t.TempDir(), "backup.db")
	db, err := backend.Open(backend.Config{Path: path, UnsafeNoFsync: true, MappingBytes: 1 << 16})
	check(t, err)
	check(t, db.Close())
	content, err := os.ReadFile(path)
	check(t, err)
	sum := sha256.Sum256(content)
	content = append(content, sum[:]...)
	check(t, os.WriteFile(path, content, 0o600))
	const url = "http://127.0.0.1:1"
	return Config{
		File: path, Name: "a", DataDir: "data", AdvertisePeerURLs: []string{url}, InitialCluster: "a=" + url,
		RevisionBump: 100, Progress: func(string, int64, int64) {},
	}, content
}

// create makes files, and directories for the paths that end in a slash.
func create(t *testing.T, paths ...string) {
	for _, path := range paths {
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		if !strings.HasSuffix(path, "/") {
			check(t, os.WriteFile(path, []byte("data"), 0o600))
		}
	}
}

func tree(t *testing.T) (paths []string) {
	check(t, filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	}))
	return paths
}

func wantRefusal(ctx context.Context, t *testing.T, cfg Config, text string) {
	t.Helper()
	before := tree(t)
	_, err := Run(ctx, cfg)
	wantError(t, err, text)
	if after := tree(t); !slices.Equal(before, after) {
		t.Errorf("files changed from %q to %q", before, after)
	}
}

func wantRestored(t *testing.T, cfg Config) {
	t.Helper()
	result, err := Run(t.Context(), cfg)
	check(t, err)
	d, err := newDirs(cfg.DataDir, cfg.WALDir)
	check(t, err)
	facts, err := dbcheck.Check(t.Context(), d.database(), dbcheck.Options{})
	check(t, err)
	log, err := dbcheck.CheckLog(d.wal, wal.Snapshot{})
	check(t, err)
	want := result.BackupRevision + int64(cfg.RevisionBump)
	if list := facts.Members.List(); facts.Revision != want || facts.CompactRevision != want || facts.HasTrailer ||
		len(list) != 1 || list[0].ID != log.MemberID || log.MemberID != result.MemberID ||
		log.LastIndex != facts.Index {
		t.Errorf("result %+v, database %+v, log %+v", result, facts, log)
	}
	if paths := tree(t); strings.Contains(strings.Join(paths, " "), ".tmp") {
		t.Errorf("temporary files remain: %q", paths)
	}
	check(t, CheckFinished(cfg.DataDir))
}

func TestLinkedDirectoriesStayLinks(t *testing.T) {
	cfg, _ := setUp(t)
	create(t, "data/member/")
	check(t, os.Symlink("../../volume", "data/member/snap"))
	wantRefusal(t.Context(), t, cfg, "which does not exist")
	create(t, "volume/")
	wantRestored(t, cfg)
	if !exists("volume/db") {
		t.Errorf("the database is not on the linked volume: %q", tree(t))
	}
}

func TestExistingDataIsRefused(t *testing.T) {
	const segment = "0000000000000000-0000000000000000.wal"
	for _, paths := range [][]string{
		{"data/notes.txt"}, {"data/member/snap/db"}, {"data/member/wal/" + segment}, {"log/" + segment},
		{"data/.restore.tmp/", "data/member/snap/db"}, {"data/.restore.tmp/", "log/" + segment},
	} {
		cfg, _ := setUp(t)
		cfg.WALDir = "log"
		create(t, paths...)
		wantRefusal(t.Context(), t, cfg, "is not empty")
	}
}

func TestBackupMayBeInTheDataDirectory(t *testing.T) {
	cfg, content := setUp(t)
	cfg.File = "data/backup.db"
	create(t, "data/")
	check(t, os.WriteFile(cfg.File, content, 0o400))
	wantRestored(t, cfg)
}

func TestUnusableBackupLeavesNothingBehind(t *testing.T) {
	cfg, sound := setUp(t)
	cfg.DataDir, cfg.WALDir = "new/data", "logs/wal"
	changed := slices.Clone(sound)
	changed[1000] ^= 1 // in no page's used part
	database := sound[:len(sound)-sha256.Size]
	for _, c := range []struct {
		content  []byte
		skipHash bool
		want     string
	}{
		{changed, false, "SHA-256 checksum does not match"},
		{database, false, "--skip-hash-check"},
		{sound[:2*os.Getpagesize()], false, cfg.File + " is damaged"},
		{sound[:2*os.Getpagesize()], true, cfg.File + " is damaged"},
		{[]byte("text"), true, cfg.File + " is damaged"},
		{nil, false, "empty"},
	} {
		check(t, os.WriteFile(cfg.File, c.content, 0o600))
		cfg.SkipHashCheck = c.skipHash
		wantRefusal(t.Context(), t, cfg, c.want)
	}
	cfg.SkipHashCheck = true
	for dir, content := range map[string][]byte{"wrong-checksum": changed, "no-checksum": database} {
		cfg.DataDir, cfg.WALDir = dir, ""
		check(t, os.WriteFile(cfg.File, content, 0o600))
		wantRestored(t, cfg)
	}
}

func TestDatabaseOfARunningMemberIsRefused(t *testing.T) {
	cfg, _ := setUp(t)
	f, err := os.Open(cfg.File)
	check(t, err)
	check(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX))
	wantRefusal(t.Context(), t, cfg, "in use by a running member")
	check(t, f.Close())
}

func TestCancelledRestoreLeavesNothingBehind(t *testing.T) {
	for _, step := range []string{"Copying", "Verifying", "Writing"} {
		cfg, _ := setUp(t)
		ctx, cancel := context.WithCancel(t.Context())
		cfg.Progress = func(current string, _, _ int64) {
			if strings.HasPrefix(current, step) {
				cancel()
			}
		}
		wantRefusal(ctx, t, cfg, context.Canceled.Error())
		cancel()
	}
}

func TestClusterTokenMustBeNew(t *testing.T) {
	cfg, _ := setUp(t)
	several := cfg
	several.InitialCluster += ",b=http://127.0.0.1:2"
	wantRefusal(t.Context(), t, several, "needs --initial-cluster-token")

	cfg.InitialClusterToken = "first"
	wantRestored(t, cfg)
	cfg.File, cfg.SkipHashCheck, cfg.DataDir = "data/member/snap/db", true, "second"
	wantRefusal(t.Context(), t, cfg, "choose a new token")
	cfg.InitialClusterToken = ""
	wantRestored(t, cfg)
}

func TestBumpIsLimited(t *testing.T) {
	if got, err := bump(5, revisionMax-5); got != revisionMax || err != nil {
		t.Errorf("a bump to the limit gives %d, %v", got, err)
	}
	for _, by := range []uint64{revisionMax - 4, math.MaxUint64} {
		_, err := bump(5, by)
		wantError(t, err, "--bump-revision")
	}
}

func TestFileInPlaceOfADirectoryIsRefused(t *testing.T) {
	cfg, _ := setUp(t)
	create(t, "file")
	for _, paths := range [][2]string{{cfg.File, ""}, {"file", ""}, {"data", "file"}} {
		cfg.DataDir, cfg.WALDir = paths[0], paths[1]
		wantRefusal(t.Context(), t, cfg, "not a directory")
	}
}
