package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/restore"
	"sluice/runtime/workers/fence"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// archiveBeside gives all members whose data directories have one parent the same archive.
func archiveBeside(cfg *Config) {
	cfg.Archive.URL = filepath.Join(filepath.Dir(cfg.DataDir), "archive")
	_ = os.MkdirAll(cfg.Archive.URL, 0o700) // the uploader reports a missing directory
	cfg.UnsafeNoFsync, cfg.MappingBytes = true, 64<<20
}

// inArchiveCluster runs a test on three members whose archive has its first base.
func inArchiveCluster(t *testing.T, change func(*Config), test func(*testing.T, *cluster, replay.Source)) {
	t.Helper()
	inClusterSized(t, map[string]Mailboxes{"size 1": tiny}, 3, func(cfg *Config) {
		archiveBeside(cfg)
		if change != nil {
			change(cfg)
		}
	}, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		test(t, c, sourceOf(c.configs[0]))
	})
}

// withArchive runs a test with the configuration of a sole member.
func withArchive(t *testing.T, test func(*testing.T, Config)) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		cfg := testConfig(t, filepath.Join(dir, "m1"), Mailboxes{})
		archiveBeside(&cfg)
		test(t, cfg)
	})
}

func sourceOf(cfg Config) replay.Source {
	return replay.Source{Location: cfg.Archive.Location}
}

func histories(t *testing.T, source replay.Source, want int) []replay.History {
	t.Helper()
	list, err := source.List(t.Context())
	if err != nil || len(list) != want {
		t.Fatalf("got %+v and %v, want %d histories", list, err, want)
	}
	err = source.Verify(t.Context(), func(v replay.Verdict) { expectErr(t, "verdict", v.Err, nil) })
	expectErr(t, "verify", err, nil)
	return list
}

// unbroken checks that the archive is one chain, from the first revision to the given one.
func unbroken(t *testing.T, source replay.Source, revision int64) {
	t.Helper()
	ranges := histories(t, source, 1)[0].Ranges
	if r := ranges[0]; len(ranges) != 1 || r.Bases != 1 || r.First.Revision != 1 || r.Last.Revision != revision {
		t.Fatalf("want one chain up to revision %d: %+v", revision, ranges)
	}
}

// restoreArchive restores a sole member without a bump, and returns its configuration.
func restoreArchive(t *testing.T, source replay.Source, target replay.Target) (Config, restore.Result) {
	t.Helper()
	cfg := testConfig(t, t.TempDir(), Mailboxes{})
	cfg.UnsafeNoFsync, cfg.MappingBytes = true, 64<<20
	result, err := restore.Run(t.Context(), restore.Config{
		Archive: source, Target: target, Name: cfg.Name, DataDir: cfg.DataDir,
		InitialClusterToken: "after " + source.History,
		AdvertisePeerURLs:   cfg.AdvertisePeerURLs, InitialCluster: cfg.InitialCluster,
	})
	expectErr(t, "restore", err, nil)
	return cfg, result
}

func restoresTo(t *testing.T, source replay.Source, target replay.Target, want kvHash) {
	t.Helper()
	cfg, _ := restoreArchive(t, source, target)
	m := run(t, cfg)
	defer stop(t, m)
	if got := hashOf(t, m); got != want {
		t.Errorf("%+v gives %+v, want %+v", target, got, want)
	}
}

func commit(t *testing.T, m *Member, r *wire.Request) {
	t.Helper()
	if result, err := m.Propose(t.Context(), r, propose.Client); err != nil || result.Err != nil {
		t.Fatal(err, result.Err)
	}
}

func uploaders(c *cluster) (list []int) {
	for i, m := range c.members {
		if m == nil {
			continue
		}
		if status := m.board.Local().Archive; status != nil && status.Uploading {
			list = append(list, i)
		}
	}
	return list
}

func TestArchiveHasOnlyCommittedEntries(t *testing.T) {
	inArchiveCluster(t, nil, func(t *testing.T, c *cluster, s replay.Source) {
		old, followers := c.leader(), c.followers()
		put(t, c.members[old], "k", "committed")
		c.stop(followers[0])
		c.stop(followers[1])
		lost := &wire.Request{Put: &wire.PutRequest{Key: []byte("k"), Value: []byte("lost")}}
		if _, err := c.members[old].Propose(t.Context(), lost, propose.Client); err == nil {
			t.Fatal("a write succeeded without a quorum")
		}
		c.kill(old)
		c.start(followers[0])
		c.start(followers[1])
		c.ready(followers[0])

		// The old leader's WAL has both versions of an index, and it is the one to upload it.
		root := s.URL + ".away"
		expectErr(t, "rename", os.Rename(s.URL, root), nil)
		expectErr(t, "block", os.WriteFile(s.URL, nil, 0o600), nil)
		m := c.start(old)
		c.ready(old)
		put(t, m, "k", "new")
		expectErr(t, "transfer", c.members[c.leader()].MoveLeader(t.Context(), m.MemberID()), nil)
		time.Sleep(2 * time.Second)
		expectErr(t, "unblock", os.Remove(s.URL), nil)
		expectErr(t, "rename", os.Rename(root, s.URL), nil)
		time.Sleep(10 * time.Second)
		unbroken(t, s, 3)
		restoresTo(t, s, replay.Target{}, hashOf(t, m))
	})
}

func TestIdleClusterUploadsOnlyIdleRecords(t *testing.T) {
	scrubbing := func(cfg *Config) { cfg.ScrubInterval, cfg.Archive.Keep = time.Second, 10*time.Second }
	inArchiveCluster(t, scrubbing, func(t *testing.T, c *cluster, s replay.Source) {
		m := c.members[c.leader()]
		put(t, m, "k", "v")
		time.Sleep(5 * time.Second)
		objects := func() []string { files, _ := filepath.Glob(filepath.Join(s.URL, "*/*/*")); return files }
		before, index := objects(), m.AppliedIndex()
		time.Sleep(10 * time.Second)
		if m.AppliedIndex() == index {
			t.Fatal("the scrubber has added no entries")
		}
		c.stopAll()
		c.startAll()
		c.kill(c.leader())
		time.Sleep(10 * time.Second)
		for _, name := range objects() {
			if !slices.Contains(before, name) && filepath.Base(filepath.Dir(name)) != "idle" {
				t.Errorf("uploaded %s", name)
			}
		}
		if status := c.members[c.leader()].board.Local().Archive; status.Lag != 0 {
			t.Errorf("status %+v", status)
		}
	})
}

func TestStoppingAllMembersFlushesTheArchive(t *testing.T) {
	inArchiveCluster(t, nil, func(t *testing.T, c *cluster, s replay.Source) {
		revision := put(t, c.members[0], "k", "v")
		c.stopAll()
		unbroken(t, s, revision)
	})
}

func TestFollowerUploadsForALeaderWithoutArchive(t *testing.T) {
	inArchiveCluster(t, func(cfg *Config) {
		if cfg.Name == "m3" {
			cfg.Archive = archive.Options{}
		}
	}, func(t *testing.T, c *cluster, s replay.Source) {
		time.Sleep(5 * time.Second)
		expectErr(t, "transfer", c.members[c.leader()].MoveLeader(t.Context(), c.members[2].MemberID()), nil)
		for round := range 2 {
			revision := put(t, c.members[2], "k", "v")
			time.Sleep(5 * time.Second)
			unbroken(t, s, revision)
			if active := uploaders(c); len(active) != 1 {
				t.Fatalf("the uploaders are %v", active)
			} else if round == 0 {
				c.kill(active[0])
			}
		}
	})
}

func TestFencedMembersUploadNothing(t *testing.T) {
	inArchiveCluster(t, withoutScrubCalls, func(t *testing.T, c *cluster, s replay.Source) {
		c.members[c.leader()].fence.Raise(fence.DataDiffers, "")
		time.Sleep(time.Second)
		m := c.members[c.leader()]
		archived := put(t, m, "k", "a sound member takes over")
		time.Sleep(3 * time.Second)
		put(t, m, "k", "just before the fence")
		for _, m := range c.members {
			m.fence.Raise(fence.DataDiffers, "")
		}
		time.Sleep(10 * time.Second)
		c.stopAll()
		unbroken(t, s, archived)
	})
}

func TestRestoreFromArchiveKeepsLeasesUsersAndRoles(t *testing.T) {
	withArchive(t, func(t *testing.T, cfg Config) {
		m := run(t, cfg)
		time.Sleep(time.Second)
		for _, r := range []*pb.InternalRaftRequest{
			{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 1}}, // raised to the minimum
			{LeaseGrant: &pb.LeaseGrantRequest{ID: 2, TTL: 600}},
			{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "role"}},
			{AuthUserAdd: &pb.AuthUserAddRequest{Name: "user", Options: &authpb.UserAddOptions{NoPassword: true}}},
			{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "user", Role: "role"}},
		} {
			commit(t, m, &wire.Request{Other: r})
		}
		commit(t, m, &wire.Request{Put: &wire.PutRequest{Key: []byte("leased"), Lease: 1}})
		state := func(m *Member) string {
			view := m.View()
			defer view.Release()
			short, _ := view.Leases.Get(1)
			return fmt.Sprint(hashOf(t, m), view.Leases.Len(), short.TTL, view.Auth.Revision())
		}
		at, before := time.Now(), state(m)
		time.Sleep(5 * time.Second)
		after := state(m)
		stop(t, m)
		if before == after {
			t.Fatal("the lease has not expired")
		}
		for target, want := range map[replay.Target]string{{Time: at}: before, {}: after} {
			restored, first := restoreArchive(t, sourceOf(cfg), target)
			if _, second := restoreArchive(t, sourceOf(cfg), target); first.ClusterID != second.ClusterID {
				t.Error("two restores of one point are different clusters")
			}
			m = run(t, restored)
			if got := state(m); got != want {
				t.Errorf("%+v gives %s, want %s", target, got, want)
			}
			stop(t, m)
		}
	})
}

// writeAndStop runs a member, puts a value that many times, and returns the resulting state.
func writeAndStop(t *testing.T, cfg Config, value string, n int) kvHash {
	t.Helper()
	m := run(t, cfg)
	defer stop(t, m)
	for range n {
		put(t, m, "k", value)
		time.Sleep(2 * time.Second)
	}
	return hashOf(t, m)
}

func TestRollbackToAnEarlierTermGetsItsOwnHistory(t *testing.T) {
	withArchive(t, func(t *testing.T, cfg Config) {
		writeAndStop(t, cfg, "common", 1)
		rolledBack := cfg
		rolledBack.DataDir += "-copy"
		expectErr(t, "copy", os.CopyFS(rolledBack.DataDir, os.DirFS(cfg.DataDir)), nil)
		for range 3 { // each start is a new term
			writeAndStop(t, cfg, "old", 1)
		}
		dir := cfg.Archive.URL
		expectErr(t, "break the store", errors.Join(os.Rename(dir, dir+"-away"), os.WriteFile(dir, nil, 0o600)), nil)
		m := run(t, rolledBack)
		defer stop(t, m)
		for range 20 { // past the archive's end
			put(t, m, "k", "new")
		}
		expectErr(t, "mend the store", errors.Join(os.Remove(dir), os.Rename(dir+"-away", dir)), nil)
		time.Sleep(time.Minute)
		histories(t, sourceOf(cfg), 2)
	})
}

func TestDeadArchiveKeepsNoWALSegment(t *testing.T) {
	withArchive(t, func(t *testing.T, cfg Config) {
		cfg.SegmentBytes, cfg.WALsMax, cfg.SnapshotCount, cfg.CatchUpEntries = 64<<10, 2, 10, 1
		writeAndStop(t, cfg, "archived", 2)
		url := cfg.Archive.URL
		expectErr(t, "rename", os.Rename(url, url+".away"), nil)
		expectErr(t, "block", os.WriteFile(url, nil, 0o600), nil)
		m := run(t, cfg)
		defer stop(t, m)
		for range 100 { // 13 segments
			put(t, m, "k", strings.Repeat("v", 8000))
			time.Sleep(10 * time.Millisecond) // lets each checkpoint finish, which releases segments
		}
		time.Sleep(time.Minute)
		segments, _ := filepath.Glob(filepath.Join(cfg.walDir(), "*.wal"))
		if a := m.Health().Members[m.MemberID()].Archive; len(segments) > 4 || a.Lag < time.Minute-time.Second {
			t.Errorf("%d WAL segments, and the status %+v", len(segments), a)
		}
		expectErr(t, "unblock", os.Remove(url), nil)
		expectErr(t, "rename", os.Rename(url+".away", url), nil)
		time.Sleep(15 * time.Second)
		if ranges := histories(t, sourceOf(cfg), 1)[0].Ranges; len(ranges) != 2 {
			t.Errorf("want a new chain: %+v", ranges)
		}
		restoresTo(t, sourceOf(cfg), replay.Target{}, hashOf(t, m))
	})
}
