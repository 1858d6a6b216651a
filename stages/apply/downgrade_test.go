package apply

import (
	"bytes"
	"os"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/backend"
	"sluice/tests/testkit/wait"
)

const readyToDowngrade = "The server is ready to downgrade"

func setClusterVersion(v string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: v}}
}

func (m *member) awaitReadyToDowngrade() {
	m.t.Helper()
	wait.For(m.t, "readiness to downgrade", func() bool { return m.logs.FilterMessage(readyToDowngrade).Len() > 0 })
}

// awaitCheckpoint returns the index of the next disk snapshot that apply requests.
func (m *member) awaitCheckpoint() uint64 {
	m.t.Helper()
	for {
		select {
		case a := <-m.out.acks:
			if a.Checkpoint != nil {
				return a.Checkpoint.GetMetadata().GetIndex()
			}
		case <-time.After(time.Minute):
			m.t.Fatal("no disk snapshot is requested")
		}
	}
}

// startDowngrade returns a member whose cluster version was lowered at entry 2. Its snapshot is not saved yet.
func startDowngrade(t *testing.T, dir string) *member {
	m := start(t, dir, func(c *Config) { c.CheckpointsConfirmed = true })
	m.disk.SetBatch(time.Hour, 1<<20)
	m.do(setClusterVersion("3.7.0"))
	m.do(setClusterVersion("3.6.0"))
	m.awaitCheckpoint()
	return m
}

// wantDowngraded waits for the announcement, kills m and checks its database.
func (m *member) wantDowngraded(t *testing.T, dir string) {
	t.Helper()
	m.awaitReadyToDowngrade()
	reported := m.stage.Tables().StorageVersion
	m.kill()
	b, err := backend.Open(backend.Config{Path: dir + "/db", MappingBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	s := b.Acquire()
	stored := string(s.Get(backend.Meta, keyStorageVersion))
	s.Release()
	if err := b.Close(); err != nil || stored != "3.6.0" || reported != "3.6.0" {
		t.Errorf("storage version %q is stored and %q is reported: %v", stored, reported, err)
	}
}

func TestDowngradeIsAnnouncedOnlyWhenDurable(t *testing.T) {
	dir := t.TempDir()
	m := startDowngrade(t, dir)
	m.stage.CheckpointSaved(1) // an earlier snapshot
	for range 3 {
		m.do(put("a", "1"))
		if _, err := m.stage.Hash(t.Context()); err != nil { // waits for a commit
			t.Fatal(err)
		}
	}
	if v := m.stage.Tables().StorageVersion; v != "3.7.0" || m.logs.FilterMessage(readyToDowngrade).Len() > 0 {
		t.Errorf("storage version %s before the snapshot is saved", v)
	}
	m.stage.CheckpointSaved(2)
	m.wantDowngraded(t, dir)
}

func TestDowngradeResumesAfterACrash(t *testing.T) {
	for name, saved := range map[string]uint64{"before the snapshot": 0, "after the snapshot": 2} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			startDowngrade(t, dir).kill()
			m := start(t, dir, func(c *Config) { c.CheckpointsConfirmed, c.CheckpointIndex = true, saved })
			if saved == 0 {
				m.stage.CheckpointSaved(m.awaitCheckpoint())
			}
			m.wantDowngraded(t, dir)
		})
	}
}

func TestDowngradeResumesAfterAnInstall(t *testing.T) {
	leader := startDowngrade(t, t.TempDir())
	defer leader.stop()
	stream, err := leader.stage.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Close() }()
	var image bytes.Buffer
	if _, err := stream.WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	m := start(t, dir, func(c *Config) { c.CheckpointsConfirmed = true })
	if err := os.WriteFile(m.cfg.SnapshotFile(stream.Index), image.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	m.send(Install{&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &stream.Index, Term: &stream.Term}}})
	m.wantDowngraded(t, dir)
}
