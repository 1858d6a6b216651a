package apply

import (
	"io"
	"math/rand/v2"
	"regexp"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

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
