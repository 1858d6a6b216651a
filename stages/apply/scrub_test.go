package apply

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/tests/testkit/longtest"
)

type request = pb.InternalRaftRequest

func proceed() error { return nil }

// startWithoutRemaps starts a member whose file never outgrows its mapping. A check during a remap abstains.
func startWithoutRemaps(t *testing.T, dir string, change func(*Config)) *member {
	t.Helper()
	return startMapped(t, dir, 256<<20, change)
}

// scrubAll returns the digests of all slices of a view, up to the first error.
func scrubAll(s *Stage, v *View, sliceBytes int64) (digests []Digest, err error) {
	for from := (mvcc.Position{}); ; {
		d, err := s.CheckSlice(v, from, sliceBytes, proceed)
		digests, from = append(digests, d), d.Next
		if err != nil || from == (mvcc.Position{}) {
			return digests, err
		}
	}
}

func (m *member) scrub() ([]Digest, error) {
	v := m.stage.View()
	defer v.Release()
	return scrubAll(m.stage, v, 1000)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// randomRequest draws a change. revision is a recent revision of the store.
func randomRequest(rng *rand.Rand, revision int64) *request {
	key, lease := fmt.Appendf(nil, "k%02d", rng.IntN(90)), 1+rng.Int64N(5)
	putOp := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: key}}}
	deleteOp := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: key, RangeEnd: fmt.Appendf(nil, "%s9", key[:2])},
	}}
	name := fmt.Sprint("name", lease)
	others := []*request{
		{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{deleteOp, putOp}}},
		{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{putOp, deleteOp}}},
		{DeleteRange: &pb.DeleteRangeRequest{Key: key}},
		{Put: &pb.PutRequest{Key: key, Lease: lease}},
		{Compaction: &pb.CompactionRequest{Revision: revision - rng.Int64N(3)}},
		{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: rng.Int64N(100)}},
		{LeaseRevoke: &pb.LeaseRevokeRequest{ID: lease}},
		{LeaseCheckpoint: &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: lease, Remaining_TTL: 1}}}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, Password: "hashed by each member"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: name}},
		{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: &authpb.Permission{Key: key}}},
	}
	if rng.IntN(2) == 0 {
		return others[rng.IntN(len(others))]
	}
	return put(string(key), strings.Repeat("v", rng.IntN(300)))
}

// The members differ in compaction progress, caches, flags, batching, restarts and defragmentations.
func TestDigestsAtAMarkAreEqualWhateverDiffersLocally(t *testing.T) {
	views := make(chan *View, 1)
	configure := func(i int) func(*Config) {
		return func(c *Config) {
			c.Marked = func(_ uint64, acquire func() *View) { views <- acquire() }
			c.BcryptCost, c.UnreadViews, c.LeaseTTLMin = 4, 1, []int64{1, 2, 75}[i]
			c.Store.ValueCacheBytes = []int64{0, 1, 0}[i]
			c.CompactionRecordsMax, c.CompactionPause = []int{0, 3, 7}[i], []time.Duration{1, time.Hour, 1e6}[i]
		}
	}
	var cluster []*member
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for i, dir := range dirs {
		cluster = append(cluster, startWithoutRemaps(t, dir, configure(i)))
	}
	defer func() {
		for _, m := range cluster {
			m.stop()
		}
	}()
	rng, revision := rand.New(rand.NewPCG(1, 2)), int64(1)
	for round := range longtest.Pick(30, 200) {
		var batch []*request
		for range 20 {
			batch = append(batch, randomRequest(rng, revision))
		}
		at := rng.IntN(len(batch))
		batch = slices.Insert(batch, at, Mark(7))
		var want []Digest
		for i, m := range cluster {
			index := m.index + uint64(at) + 1
			_, results := m.do(batch...)
			v := <-views
			got, err := scrubAll(m.stage, v, 1000)
			v.Release()
			if i == 0 {
				want, revision = got, results[len(results)-1].Revision
			}
			if err != nil || v.Index != index || !slices.Equal(got, want) {
				t.Fatalf("round %d, member %d: index %d, want %d; %v\n got %v\nwant %v", round, i, v.Index, index, err, got, want)
			}
		}
		switch i := rng.IntN(len(cluster)); rng.IntN(8) {
		case 0:
			cluster[i].stop()
			cluster[i] = startWithoutRemaps(t, dirs[i], configure(i))
		case 1:
			must(t, cluster[i].stage.Defragment(t.Context()))
		}
	}
}

// fillForScrub writes a store whose key "old" lies below the compaction revision, and "new" above it.
func fillForScrub(m *member) {
	m.do(put("old", "old value"), put("gone", "x"), &request{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("gone")}})
	_, results := m.do(&request{Compaction: &pb.CompactionRequest{Revision: 4, Physical: true}})
	<-results[0].Physical
	for i := range 40 {
		m.do(put(fmt.Sprint("filler", i), strings.Repeat("f", 300)))
	}
	m.do(put("new", "new value"), put("last", "x"),
		&request{LeaseGrant: &pb.LeaseGrantRequest{ID: 0x1122334455667788, TTL: 100}},
		&request{AuthUserAdd: &pb.AuthUserAddRequest{Name: "user", HashedPassword: "cGFzc3dvcmQgaGFzaA=="}},
		&request{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "role"}},
		&request{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{
			Name: "role", Perm: &authpb.Permission{Key: []byte("permitted")},
		}})
	must(m.t, m.stage.sealed())
	m.do(&request{AuthStatus: &pb.AuthStatusRequest{}}) // publishes a view that reads the file
}

// editInPlace changes a database file without replacing it.
func editInPlace(t *testing.T, dir string, edit func(db []byte) []byte) {
	t.Helper()
	db, err := os.ReadFile(filepath.Join(dir, "db"))
	must(t, err)
	f, err := os.OpenFile(filepath.Join(dir, "db"), os.O_WRONLY, 0)
	must(t, err)
	db = edit(db)
	_, err = f.Write(db)
	must(t, errors.Join(err, f.Truncate(int64(len(db))), f.Close()))
}

func replacing(old, with string) func([]byte) []byte {
	return func(db []byte) []byte { return bytes.ReplaceAll(db, []byte(old), []byte(with)) }
}

func zeroPagesWithNewValue(db []byte) []byte {
	for page := range slices.Chunk(db, os.Getpagesize()) {
		if bytes.Contains(page, []byte("new value")) {
			clear(page)
		}
	}
	return db
}

func TestScrubReportsDamageWithoutStoppingTheBackend(t *testing.T) {
	for name, c := range map[string]struct {
		edit func([]byte) []byte
		want string
	}{
		"value":         {replacing("new value", "NEW VALUE"), "has changed since it was written"},
		"key":           {replacing("\n\x03new", "\n\x03wen"), "is not in the index"},
		"compacted key": {replacing("\n\x03old", "\n\x03dlo"), "but the index has 1"},
		"lease TTL":     {replacing("\x11\x10\x64", "\x11\x10\x65"), "differs from the one in memory"},
		"password":      {replacing("password hash", "PASSWORD HASH"), "users and roles differ"},
		"permission":    {replacing("permitted", "forbidden"), "users and roles differ"},
		"zeroed page":   {zeroPagesWithNewValue, "page"},
		"truncation":    {func(db []byte) []byte { return db[:2*os.Getpagesize()] }, "cannot read offset"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			m := startWithoutRemaps(t, dir, nil)
			defer m.kill()
			fillForScrub(m)
			_, err := m.scrub()
			must(t, err)
			editInPlace(t, dir, c.edit)
			if _, err := m.scrub(); !errors.Is(err, backend.ErrDamaged) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want damage that mentions %q", err, c.want)
			}
			must(t, m.disk.Damage())
		})
	}
}

// These changes pass a member's own checks after a restart, so only a comparison can find them.
func TestDigestCoversStoredData(t *testing.T) {
	source := t.TempDir()
	m := startWithoutRemaps(t, source, nil)
	fillForScrub(m)
	want, err := m.scrub()
	must(t, err)
	m.stop()
	revisionKey := func(main byte, suffix string) []byte {
		return []byte("\x00\x00\x00\x00\x00\x00\x00" + string(main) + "_\x00\x00\x00\x00\x00\x00\x00\x00" + suffix)
	}
	role, err := proto.Marshal(&authpb.Role{Name: []byte("role")})
	must(t, err)
	for name, c := range map[string]struct {
		edit  func([]byte) []byte
		write func(backend.Writer)
		equal bool
	}{
		"value":       {edit: replacing("old value", "OLD VALUE")},
		"lease TTL":   {edit: replacing("\x11\x10\x64", "\x11\x10\x65")},
		"missing key": {write: func(w backend.Writer) { w.Delete(backend.Key, revisionKey(2, "")) }},
		"permission":  {write: func(w backend.Writer) { w.Put(backend.AuthRoles, []byte("role"), role) }},
		"alarm":       {write: func(w backend.Writer) { w.Put(backend.Alarm, []byte("\x08\x01\x10\x01"), nil) }},
		"tombstone that etcd compacts": {
			write: func(w backend.Writer) { w.Delete(backend.Key, revisionKey(4, "t")) }, equal: true,
		},
		"record of a bumped revision": {
			write: func(w backend.Writer) { w.Put(backend.Key, revisionKey(1, ""), nil) }, equal: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, os.CopyFS(dir, os.DirFS(source)))
			if c.edit != nil {
				editInPlace(t, dir, c.edit)
			} else { // the write must precede the stage's goroutine
				startWithoutRemaps(t, dir, func(cfg *Config) { c.write(cfg.Backend.Writer()) }).stop()
			}
			m := startWithoutRemaps(t, dir, nil)
			defer m.stop()
			got, err := m.scrub()
			must(t, err)
			if slices.Equal(got, want) != c.equal {
				t.Errorf("got %v, undamaged %v; want equal: %t", got, want, c.equal)
			}
		})
	}
}

func TestPassEndsAtItsFirstRevisionAndCanBeInterrupted(t *testing.T) {
	m := startWithoutRemaps(t, t.TempDir(), nil)
	defer m.stop()
	large := strings.Repeat("v", 200<<10)
	m.do(put("a", large), put("b", large))
	check := func(from mvcc.Position, bytesMax int64, proceed func() error) (Digest, error) {
		v := m.stage.View()
		defer v.Release()
		return m.stage.CheckSlice(v, from, bytesMax, proceed)
	}
	stop := errors.New("stop")
	if _, err := check(mvcc.Position{}, 1<<20, func() error { return stop }); !errors.Is(err, stop) ||
		errors.Is(err, backend.ErrDamaged) {
		t.Errorf("interrupted check: got %v, want %v", err, stop)
	}
	first, err := check(mvcc.Position{}, 1, proceed)
	if want := (mvcc.Position{Revision: 3, Last: 3}); err != nil || first.Next != want {
		t.Fatalf("first slice: next %v, want %v; %v", first.Next, want, err)
	}
	m.do(put("c", "1"))
	if second, err := check(first.Next, 1, proceed); err != nil || second.Next != (mvcc.Position{}) {
		t.Errorf("second slice: next %v, want the end; %v", second.Next, err)
	}
}
