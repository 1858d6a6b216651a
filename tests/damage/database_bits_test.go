//go:build integration || long

package damage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const (
	databaseFile     = "member/snap/db"
	databaseSector   = 512
	variedCompaction = 12
)

// startDaemon starts a single member and connects to it.
func startDaemon(t *testing.T, program string, flags ...string) (*process.Daemon, *clientv3.Client) {
	t.Helper()
	d := testkit.MemberIn(t, tempDir(t), program, flags...)
	testkit.Start(t, d)
	return d, testkit.Connect(t, d)
}

func errorOf[T any](_ T, err error) error { return err }

// usedPages returns a database without the preallocated space at its end.
func usedPages(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	must(t, err)
	must(t, db.View(func(tx *bolt.Tx) error {
		content = content[:tx.Size()]
		return nil
	}))
	must(t, db.Close())
	return content
}

// variedDatabase has program write a database with data in all ten buckets, branch and overflow pages, tombstones,
// transactions and a compaction.
func variedDatabase(t *testing.T, program string) []byte {
	d, c := startDaemon(t, program, "--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200")
	ctx := t.Context()
	lease, err := c.Grant(ctx, 3600)
	must(t, err)
	for i := range 48 {
		key := fmt.Sprint("key-", i%7)
		ops := []clientv3.Op{clientv3.OpPut(key, strings.Repeat("v", 3*i))}
		switch i % 6 {
		case 2:
			ops = append(ops, clientv3.OpPut(fmt.Sprint("leased-", i), "x", clientv3.WithLease(lease.ID)))
		case 5:
			ops[0] = clientv3.OpDelete(key)
		}
		must(t, errorOf(c.Txn(ctx).Then(ops...).Commit()))
	}
	must(t, errorOf(c.Put(ctx, "large", strings.Repeat("L", 4200))))
	must(t, errorOf(c.Compact(ctx, variedCompaction, clientv3.WithCompactPhysical())))
	absent := testkit.Member(t, program)
	learner, err := c.MemberAddAsLearner(ctx, []string{absent.Peer})
	must(t, err)
	must(t, errorOf(c.MemberRemove(ctx, learner.Member.ID)))
	must(t, errorOf(c.RoleAdd(ctx, "root")))
	must(t, errorOf(c.RoleGrantPermission(ctx, "root", "a", "z", clientv3.PermissionType(clientv3.PermWrite))))
	must(t, errorOf(c.UserAdd(ctx, "root", "secret")))
	must(t, errorOf(c.UserGrantRole(ctx, "root", "root")))
	must(t, errorOf(pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx,
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 7, Alarm: pb.AlarmType_NOSPACE})))
	must(t, errorOf(c.AuthEnable(ctx)))
	must(t, d.Stop())
	return usedPages(t, filepath.Join(d.Dir, databaseFile))
}

type storedPair struct {
	bucket     backend.Bucket
	key, value string
}

// loadDatabase loads content the way a start does and returns all buckets.
func loadDatabase(path string, content []byte) (pairs []storedPair, err error) {
	if err := os.WriteFile(path, content, 0o600); err != nil {
		return nil, err
	}
	b, err := backend.Open(backend.Config{Path: path, MappingBytes: 1 << 20})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	r := b.Acquire()
	defer r.Release()
	cfg := apply.Config{Backend: b, ServerVersion: members.Version{Major: 3, Minor: 7, Patch: 3}, LearnersMax: 1}
	cfg.Store.ValueCacheBytes = -1
	stage, err := apply.New(cfg)
	if err != nil {
		return nil, err
	}
	defer stage.Close()
	for bucket := backend.Alarm; bucket <= backend.Meta; bucket++ {
		r.Scan(bucket, nil, nil, func(key, value []byte) bool {
			pairs = append(pairs, storedPair{bucket, string(key), string(value)})
			return true
		})
	}
	return pairs, nil
}

// blindSpot names the documented reason why one member cannot notice that want became got, or returns "".
func blindSpot(want, got storedPair, checksummed bool) string {
	switch want.bucket {
	case backend.Key:
		return recordBlindSpot(want, got)
	case backend.Lease, backend.AuthUsers, backend.AuthRoles:
		if want.key == got.key {
			return "lease TTL, password hash, role list or permission"
		}
	default:
		if !checksummed {
			return "metadata without a checksum"
		}
	}
	return ""
}

func recordBlindSpot(want, got storedPair) string {
	var w, g wire.KeyValue
	if w.Decode([]byte(want.value)) != nil || g.Decode([]byte(got.value)) != nil || w.ModRevision != g.ModRevision {
		return ""
	}
	renumbered := w.Version != g.Version || w.CreateRevision != g.CreateRevision
	switch {
	case want.key != got.key && binary.BigEndian.Uint64([]byte(want.key)) > variedCompaction,
		renumbered && w.CreateRevision > variedCompaction:
		return ""
	case want.key != got.key, renumbered:
		return "numbers of a key created before the compaction"
	case !bytes.Equal(w.Key, g.Key):
		return "key name"
	case w.Lease != g.Lease:
		return "lease ID of a key"
	}
	return "value bytes"
}

// judgeLoad classifies the result of loading a damaged database. It returns an error for a forbidden result.
func judgeLoad(want, got []storedPair, checksummed bool) (class string, err error) {
	if len(got) != len(want) {
		return "", fmt.Errorf("loaded %d pairs, want %d", len(got), len(want))
	}
	class = string(intact)
	for i := range want {
		if want[i] == got[i] {
			continue
		}
		reason := blindSpot(want[i], got[i], checksummed)
		if reason == "" || want[i].bucket != got[i].bucket {
			return "", fmt.Errorf("%#v silently became %#v", want[i], got[i])
		}
		class = "silent: " + reason
	}
	return class, nil
}

// redirects reports whether the damage changed one page number into another.
func redirects(content, damaged []byte) bool {
	isPage := func(b []byte) bool {
		id := binary.LittleEndian.Uint64(b)
		return id >= 2 && id < uint64(len(content)/os.Getpagesize())
	}
	for at := range len(content) - 8 {
		if content[at] != damaged[at] {
			return isPage(content[at:]) && isPage(damaged[at:])
		}
	}
	return false
}

// bitCases zeroes every sector and flips every bit that is within 16 bytes of a non-zero byte. It leaves out the two
// meta pages: their loss needs the log, so the sweep with the daemon covers them.
func bitCases(content []byte) (cases []mutation) {
	for at := 2 * os.Getpagesize(); at < len(content); at++ {
		if at%databaseSector == 0 {
			cases = append(cases, zeroRange(databaseFile, at, databaseSector))
		}
		if slices.Max(content[at-16:min(at+16, len(content))]) == 0 {
			continue
		}
		for bit := range 8 {
			cases = append(cases, flipBit(databaseFile, at, bit))
		}
	}
	return cases
}

func logClasses(t *testing.T, counts map[string]int) {
	t.Helper()
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%7d %s", counts[class], class)
	}
}

func TestDatabaseBitSweep(t *testing.T) {
	t.Run("sluice", func(t *testing.T) { sweepBits(t, testkit.Sluice(t), true) })
	t.Run("etcd", func(t *testing.T) { sweepBits(t, need.Oracle(t).Etcd, false) })
}

func sweepBits(t *testing.T, program string, checksummed bool) {
	content, path := variedDatabase(t, program), filepath.Join(tempDir(t), "db")
	want, err := loadDatabase(path, content)
	must(t, err)
	counts := map[string]int{}
	for _, m := range sample(bitCases(content), 1500) {
		damaged := m.apply(slices.Clone(content))
		got, err := loadDatabase(path, damaged)
		class := string(refused)
		switch damage, ok := errors.AsType[*backend.DamageError](err); {
		case err == nil:
			class, err = judgeLoad(want, got, checksummed)
			lost := func(p storedPair) bool { return !slices.Contains(got, p) }
			if err != nil && redirects(content, damaged) && (!checksummed || !slices.ContainsFunc(want, lost)) {
				class, err = "silent: reference to an old copy of a page", nil
			}
		case ok && damage.Path == path:
			err = nil
		case !checksummed && strings.Contains(err.Error(), "version"):
			class, err = "refused as a newer version", nil
		}
		if err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
		counts[class]++
	}
	logClasses(t, counts)
	if counts[string(refused)] == 0 || counts["silent: value bytes"] == 0 {
		t.Error("the sweep missed the live pages")
	}
}
