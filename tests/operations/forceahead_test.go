//go:build long

package operations

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/bench/process"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/wire"
	"sluice/tests/testkit"
)

// lastMember is the killed survivor of a cluster. Its database has applied its whole log.
type lastMember struct {
	*process.Daemon
	files    fs.FS // its member directory, without the log
	flags    []string
	keys     string
	snapshot wal.Snapshot
	log      wal.Contents
	// early is an index of the log. Puts, an election and three membership changes follow it.
	early uint64
}

func newLastMember(t *testing.T, receivesSnapshot bool) *lastMember {
	c := newQuickCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, 3))
	// With so short a log, any member that starts late gets a snapshot, so only the test that wants one may have it.
	if receivesSnapshot {
		for _, d := range c.Members[:2] {
			d.Extra = append(d.Extra, "--snapshot-count=5", "--snapshot-catchup-entries=1")
		}
	}
	check(t, c.Start(t.Context()))
	first, second, d := c.Members[0], c.Members[1], c.Members[2]
	makeLeader(t, "", c, first)
	client := connect(t, "", first)
	if receivesSnapshot {
		check(t, d.Stop())
		for i := range 40 {
			putRevision(t, client, fmt.Sprint("k-missed-", i))
		}
		check(t, d.Start(t.Context()))
	}
	putRevision(t, client, "k-early")
	status, err := first.Status(t.Context())
	check(t, err)

	makeLeader(t, "", c, d)
	putRevision(t, client, "k-elected")
	check(t, errOf(c.Announce(t.Context(), d.Program, true)))
	check(t, c.Remove(t.Context(), second))
	check(t, errOf(c.Announce(t.Context(), d.Program, false)))
	putRevision(t, client, "k-last")
	m := &lastMember{Daemon: d, flags: d.Extra, keys: keyNames(t, connect(t, "", d)), early: status.RaftIndex}
	saveSnapshot(t, connect(t, "", d)) // commits the database
	c.Kill()

	dir := filepath.Join(d.Dir, "member")
	found, err := wal.Inspect(filepath.Join(dir, "wal"), wal.Snapshot{})
	check(t, err)
	m.files, m.snapshot, m.log = os.DirFS(dir), found.Recovery.Snapshot, found.Recovery.Contents
	if m.snapshot.Index > m.early || receivesSnapshot != (m.snapshot.Index > 0) {
		t.Fatalf("the log begins at %d, and the last changes at %d", m.snapshot.Index, m.early)
	}
	check(t, os.RemoveAll(filepath.Join(dir, "wal")))
	return m
}

// force starts the member with --force-new-cluster on a copy of its database and the given log. Without trackSyncs the
// log is like one from etcd or from a member with --unsafe-no-fsync, which can lack entries that the database has.
func (m *lastMember) force(t *testing.T, entries []*raftpb.Entry, commit uint64, trackSyncs bool) (before []string) {
	m.Dir, m.Extra = t.TempDir(), append(slices.Clone(m.flags), forceFlag)
	dir := filepath.Join(m.Dir, "member")
	check(t, os.CopyFS(dir, m.files))
	config := wal.Config{Dir: filepath.Join(dir, "wal"), TrackSyncs: trackSyncs, SegmentBytes: 1 << 20}
	w, err := wal.Create(config, m.log.Metadata)
	check(t, err)
	if m.snapshot.Index > 0 {
		w.AppendSnapshot(m.snapshot)
	}
	for _, e := range entries {
		w.AppendEntry(e)
	}
	w.AppendState(wal.HardState{Term: entries[len(entries)-1].GetTerm(), Commit: commit})
	check(t, w.Close())
	before = m.storedData(t)
	t.Cleanup(m.Kill)
	check(t, m.Spawn())
	return before
}

// storedData returns the contents of the log, the snapshot files and the database, without preallocated space.
func (m *lastMember) storedData(t *testing.T) (contents []string) {
	for _, pattern := range []string{"wal/*.wal", "snap/*.snap", "snap/db"} {
		paths, err := filepath.Glob(filepath.Join(m.Dir, "member", pattern))
		check(t, err)
		for _, path := range paths {
			content, err := os.ReadFile(path)
			check(t, err)
			contents = append(contents, strings.TrimRight(string(content), "\x00"))
		}
	}
	return contents
}

// wantAlone checks that the member has all keys and no peers, and applies new writes, also after two more kills.
func (m *lastMember) wantAlone(t *testing.T) {
	want := m.keys
	for round := range 3 {
		if round > 0 {
			m.Kill()
			m.Extra = m.flags
			check(t, m.Spawn())
		}
		eventually(t, func(ctx context.Context) error {
			if hasExited(m.Daemon) {
				t.Fatalf("start %d has failed:\n%s", round, m.Log())
			}
			return errOf(m.Status(ctx))
		})
		wantKeyNames(t, want, m.Daemon)
		client, key := connect(t, "", m.Daemon), fmt.Sprint("new-", round)
		list, err := client.MemberList(bounded(t))
		check(t, err)
		if len(list.Members) != 1 {
			t.Fatalf("start %d has the members %v", round, list.Members)
		}
		check(t, errOf(client.Put(bounded(t), key, "v")))
		want += " " + key
	}
}

func (m *lastMember) wantRefusal(t *testing.T, reason string, before []string) {
	awaitExitWith(t, reason, m.Daemon)
	if m.State().Success() || !slices.Equal(m.storedData(t), before) {
		t.Errorf("the start has changed the data or reported success: %v\n%s", m.State(), m.Log())
	}
}

func TestForcedStartKeepsADatabaseThatIsAheadOfItsLog(t *testing.T) {
	t.Parallel()
	for name, receivesSnapshot := range map[string]bool{"whole log": false, "received snapshot": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newLastMember(t, receivesSnapshot)
			all := m.log.Entries
			early, last := slices.Clip(all[:m.early-m.snapshot.Index]), all[len(all)-1]
			deposed := early
			for index := m.early + 1; index <= last.GetIndex()+5; index++ {
				deposed = append(deposed, wire.NewEntry(raftpb.EntryNormal, early[len(early)-1].GetTerm(), index, nil))
			}
			t.Run("commit index lost", func(t *testing.T) {
				m.force(t, all, m.early, true)
				m.wantAlone(t)
			})
			for name, entries := range map[string][]*raftpb.Entry{
				"all changes lost": early, "last change lost": all[:len(all)-2], "entries of a deposed leader": deposed,
			} {
				t.Run(name, func(t *testing.T) {
					m.force(t, entries, m.early, false)
					m.wantAlone(t)
				})
			}
			t.Run("synced entries lost", func(t *testing.T) {
				m.wantRefusal(t, "but the database has applied entry", m.force(t, early, m.early, true))
				awaitExitWith(t, "adjusted commit index is ahead of the last WAL entry", m.Daemon) // etcd's message
			})
			t.Run("own removal not yet applied", func(t *testing.T) {
				data, err := proto.Marshal(members.Remove(m.log.Metadata.NodeID))
				check(t, err)
				removal := wire.NewEntry(raftpb.EntryConfChange, last.GetTerm(), last.GetIndex()+1, data)
				before := m.force(t, append(slices.Clip(all), removal), removal.GetIndex(), true)
				m.wantRefusal(t, "has been removed", before)
			})
		})
	}
}
