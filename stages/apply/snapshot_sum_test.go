//go:build integration || long

package apply

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/changed"
	"sluice/stages/apply/mvcc"
	"sluice/tests/testkit/longtest"
)

// flipNear changes one bit in every copy of a record that contains text: in its value, its fields or its revision.
func flipNear(rng *rand.Rand, text string) func([]byte) []byte {
	const before = 30 // the length of the revision and of the fields that precede a value
	distance, bit := rng.IntN(before+len(text))-before, byte(1)<<rng.IntN(8)
	return func(db []byte) []byte {
		for _, match := range regexp.MustCompile(text).FindAllIndex(db, -1) {
			db[match[0]+distance] ^= bit
		}
		return db
	}
}

func snapshotError(t *testing.T, s *Stage) error {
	stream, err := s.SnapshotForPeer(t.Context())
	if err == nil {
		must(t, stream.Close())
	}
	return err
}

func downloadError(t *testing.T, s *Stage) error {
	_, content, err := s.Download(t.Context())
	if err == nil {
		_, err = io.Copy(io.Discard, content)
		must(t, content.Close())
	}
	return err
}

// A snapshot for a member only adds up checksums, whereas a download decodes every record.
func TestSnapshotFindsTheDamageThatADownloadFinds(t *testing.T) {
	for seed := range uint64(longtest.Pick(10, 200)) {
		for name, check := range map[string]func(*testing.T, *Stage) error{
			"snapshot": snapshotError, "download": downloadError,
		} {
			dir := t.TempDir()
			m := startWithoutRemaps(t, dir, func(c *Config) { c.Store.ValueCacheBytes = -1 })
			fillForScrub(m)
			must(t, check(t, m.stage))
			m.damaged.Store(true)
			editInPlace(t, dir, flipNear(rand.New(rand.NewPCG(seed, 0)), []string{"old value", "new value"}[seed%2]))
			if check(t, m.stage) == nil {
				t.Errorf("seed %d: the %s has passed", seed, name)
			}
			m.kill()
		}
	}
}

// Without a matching sum, every snapshot would take the slow path, and no other test would notice.
func TestHealthySnapshotMatchesItsSum(t *testing.T) {
	m := startWithoutRemaps(t, t.TempDir(), nil)
	defer m.stop()
	rng := rand.New(rand.NewPCG(1, 0))
	for round := range 20 {
		for range 20 {
			m.do(randomRequest(rng, m.stage.Revision()))
		}
		m.do(put("a", "2"))
		_, results := m.do(&request{Compaction: &pb.CompactionRequest{Revision: m.stage.Revision(), Physical: true}})
		<-results[0].Physical
		stream, err := m.stage.Snapshot(t.Context())
		must(t, err)
		matches, err := mvcc.MatchesSum(t.Context(), stream.Reader())
		view := m.stage.View()
		if !matches || err != nil || view.KV.CompactionStrayed() {
			t.Errorf("round %d: got %t, %v; strayed: %t", round, matches, err, view.KV.CompactionStrayed())
		}
		view.Release()
		must(t, stream.Close())
	}
}

// differences counts what is reported as a difference between the database and the state in memory.
type differences struct {
	changed.Ignore
	count atomic.Int32
}

func (d *differences) Differs(error)    { d.count.Add(1) }
func (*differences) Matches()           {}
func (*differences) Summed(_, _ uint32) {}

func TestChangedRoleReachesNoSnapshotOrBackup(t *testing.T) {
	for _, check := range []func(*testing.T, *Stage) error{snapshotError, downloadError} {
		dir, found := t.TempDir(), new(differences)
		m := startWithoutRemaps(t, dir, func(c *Config) { c.Store.Changed = found })
		m.do(&request{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "app"}},
			&request{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{
				Name: "app", Perm: &authpb.Permission{Key: []byte("/app/"), RangeEnd: []byte("/app0")},
			}})
		must(t, check(t, m.stage))
		editInPlace(t, dir, replacing("/app0", "/qpp0"))
		if err := check(t, m.stage); err == nil || found.count.Load() == 0 {
			t.Errorf("got %v and %d reports, want a failure and a report", err, found.count.Load())
		}
		m.kill()
	}
}

func TestSnapshotDuringAnInstallReportsNoDamage(t *testing.T) {
	leader := start(t, t.TempDir(), nil)
	defer leader.stop()
	leader.do(put("a", "1"), put("a", "2"), put("a", "3"), put("a", "4"))
	_, results := leader.do(&request{Compaction: &pb.CompactionRequest{Revision: 5, Physical: true}})
	<-results[0].Physical
	stream, err := leader.stage.Snapshot(t.Context())
	must(t, err)
	var image bytes.Buffer
	_, err = stream.WriteTo(&image)
	must(t, errors.Join(err, stream.Close()))

	clock, found := new(hookedClock), new(differences)
	m := start(t, t.TempDir(), func(c *Config) { clock.Clock, c.Clock, c.Store.Changed = c.Clock, clock, found })
	defer m.stop()
	m.do(put("a", "1"), put("a", "2"))
	replaced, checked := make(chan struct{}), make(chan struct{})
	pause := func() { // between the replacement of the file and the publication of its index
		if index, _ := m.disk.Durable(); index == stream.Index && m.stage.Installed() == 0 && clock.hook.Swap(nil) != nil {
			close(replaced)
			<-checked
		}
	}
	must(t, os.WriteFile(m.cfg.SnapshotFile(stream.Index), image.Bytes(), 0o600))
	verify, err := m.stage.snapshotVerifier()
	must(t, err)
	clock.hook.Store(&pause)
	m.send(Install{&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &stream.Index, Term: &stream.Term}}})
	<-replaced
	installed := m.disk.Acquire() // what a snapshot pins if its seal has come just before the install
	err = verify(t.Context(), installed)
	installed.Release()
	close(checked)
	if found.count.Load() > 0 || err == nil || !strings.Contains(err.Error(), "replaced") {
		t.Errorf("got %v and %d reports of damage, want an error about the install and no report", err, found.count.Load())
	}
}
