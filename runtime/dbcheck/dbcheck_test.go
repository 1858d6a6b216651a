package dbcheck

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
)

const (
	testPageBytes = 1024
	lastRevision  = 40
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func encode(t testing.TB, m proto.Message) []byte {
	b, err := proto.Marshal(m)
	must(t, err)
	return b
}

func number(n uint64) []byte   { return binary.BigEndian.AppendUint64(nil, n) }
func revision(n uint64) []byte { return slices.Concat(number(n), []byte("_"), number(0)) }

// database returns a file with data in every bucket, and with branch, overflow, inline and freelist pages.
func database(t testing.TB, storageVersion string, valueBytes int) []byte {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bolt.Open(path, 0o600, &bolt.Options{PageSize: testPageBytes, NoSync: true, NoGrowSync: true})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		put := func(name backend.Bucket, key string, value []byte) {
			b, err := tx.CreateBucketIfNotExists([]byte(name.String()))
			must(t, err)
			must(t, b.Put([]byte(key), value))
		}
		put(backend.Alarm, "\x08\x07\x10\x01", nil)
		put(backend.Auth, "authEnabled", []byte{1})
		put(backend.AuthRoles, "root", encode(t, &authpb.Role{
			Name: []byte("root"), KeyPermission: []*authpb.Permission{{Key: []byte("a"), RangeEnd: []byte("z")}},
		}))
		put(backend.AuthUsers, "root", encode(t, &authpb.User{Name: []byte("root"), Roles: []string{"root"}}))
		put(backend.Cluster, "clusterVersion", []byte("3.7.0"))
		put(backend.Lease, string(number(5)), []byte("\x08\x05\x10\x3c"))
		put(backend.Members, "7", []byte(`{"id":7,"peerURLs":["http://a"],"name":"a"}`))
		put(backend.MembersRemoved, "8", []byte("removed"))
		put(backend.Meta, "consistent_index", number(50))
		put(backend.Meta, "term", number(3))
		put(backend.Meta, "finishedCompactRev", revision(4))
		put(backend.Meta, "storageVersion", []byte(storageVersion))
		for rev := int64(2); rev <= lastRevision; rev++ {
			key := fmt.Append(nil, "key-", rev)
			kv := &mvccpb.KeyValue{Key: key, CreateRevision: rev, ModRevision: rev, Version: 1}
			if rev == lastRevision/2 {
				kv.Value = bytes.Repeat([]byte("v"), valueBytes)
			}
			put(backend.Key, string(revision(uint64(rev))), encode(t, kv))
		}
		return nil
	}))
	must(t, db.Close())
	content, err := os.ReadFile(path)
	must(t, err)
	return content
}

func soundDatabase(t testing.TB) []byte { return database(t, "3.7.0", 1500) }

func withTrailer(content []byte) []byte {
	sum := sha256.Sum256(content)
	return slices.Concat(content, sum[:])
}

func writeFile(t testing.TB, content []byte) string {
	path := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(path, content, 0o400))
	return path
}

func TestCheckReturnsTheFactsOfASoundFile(t *testing.T) {
	content := soundDatabase(t)
	f, err := Check(t.Context(), writeFile(t, withTrailer(content)), Options{Trailer: RequireTrailer})
	must(t, err)
	got := fmt.Sprint(f.Index, f.Term, f.Revision, f.CompactRevision, f.Members.List(), f.Members.RemovedIDs(),
		f.Alarms, f.StorageVersion, f.AuthEnabled, f.HasRecords, f.HasTrailer)
	const want = "50 3 40 4 [{7 [http://a] false a []}] [8] [{7 NOSPACE}]3.7.0true true true"
	if got != want || f.Bytes != int64(len(content)) {
		t.Errorf("facts %s, %d bytes; want %s, %d bytes", got, f.Bytes, want, len(content))
	}
}

func TestCheckTellsDamageFromOtherFailures(t *testing.T) {
	sound := soundDatabase(t)
	replace := func(b []byte, from, to string) []byte { return bytes.Replace(b, []byte(from), []byte(to), 1) }
	changedValue := replace(withTrailer(sound), "vvv", "vwv")
	badRecord := replace(sound, "\x05key-9", "\x06key-9")
	locked := writeFile(t, sound)
	holder, err := os.Open(locked)
	must(t, err)
	defer func() { _ = holder.Close() }()
	must(t, syscall.Flock(int(holder.Fd()), syscall.LOCK_EX))
	for name, c := range map[string]struct {
		path    string
		trailer Trailer
		want    error
	}{
		"optional trailer is absent": {writeFile(t, sound), OptionalTrailer, nil},
		"required trailer is absent": {writeFile(t, sound), RequireTrailer, ErrNoTrailer},
		"changed value":              {writeFile(t, changedValue), OptionalTrailer, ErrDamaged},
		"changed value, no checksum": {writeFile(t, changedValue), IgnoreTrailer, nil},
		"truncated backup":           {writeFile(t, sound[:len(sound)/2]), RequireTrailer, ErrDamaged},
		"only a trailer":             {writeFile(t, withTrailer(nil)), RequireTrailer, ErrDamaged},
		"empty":                      {writeFile(t, nil), IgnoreTrailer, ErrDamaged},
		"bad member":                 {writeFile(t, replace(sound, `"id":7`, `"id":9`)), IgnoreTrailer, ErrDamaged},
		"bad record":                 {writeFile(t, badRecord), IgnoreTrailer, ErrDamaged},
		"newer version":              {writeFile(t, database(t, "3.8.0", 1)), IgnoreTrailer, backend.ErrNewerVersion},
		"missing":                    {filepath.Join(t.TempDir(), "db"), IgnoreTrailer, fs.ErrNotExist},
		"locked":                     {locked, IgnoreTrailer, ErrLocked},
	} {
		_, err := Check(t.Context(), c.path, Options{Trailer: c.trailer})
		if !errors.Is(err, c.want) || errors.Is(err, ErrDamaged) != (c.want == ErrDamaged) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	pipe := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(pipe, 0o600))
	for _, path := range []string{pipe, t.TempDir()} {
		if _, err := Check(t.Context(), path, Options{}); err == nil || errors.Is(err, ErrDamaged) {
			t.Errorf("%s is not a regular file: %v", path, err)
		}
	}
}

func TestCheckSurvivesInterruption(t *testing.T) {
	content := database(t, "3.7.0", 2*progressStepBytes)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Check(ctx, writeFile(t, content), Options{Progress: func(_, _ int64) { cancel() }})
	if !errors.Is(err, context.Canceled) || errors.Is(err, ErrDamaged) {
		t.Errorf("cancelled: %v", err)
	}

	path := writeFile(t, content)
	must(t, os.Chmod(path, 0o600))
	_, err = Check(t.Context(), path, Options{Progress: func(_, _ int64) { must(t, os.Truncate(path, 0)) }})
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("truncated while mapped: %v", err)
	}
}

// FuzzCheck overwrites parts of a sound file. edits is a list of (offset, offset, byte). Check must return, and bbolt
// must be able to read whatever passes.
func FuzzCheck(f *testing.F) {
	sound := soundDatabase(f)
	for page := range len(sound) / testPageBytes {
		for _, at := range []int{0, 8, 10, 12, 16, 20, 24, 28} { // the header and the first element
			f.Add(append(binary.BigEndian.AppendUint16(nil, uint16(page*testPageBytes+at)), byte(page+1)))
		}
	}
	path := filepath.Join(f.TempDir(), "db")
	f.Fuzz(func(t *testing.T, edits []byte) {
		content := slices.Clone(sound)
		for ; len(edits) >= 3; edits = edits[3:] {
			content[int(binary.BigEndian.Uint16(edits))%len(content)] = edits[2]
		}
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600) // truncating is slow
		must(t, err)
		_, err = file.Write(content)
		must(t, errors.Join(err, file.Close()))
		_, err = Check(t.Context(), path, Options{})
		if errors.Is(err, ErrDamaged) || errors.Is(err, backend.ErrNewerVersion) {
			return
		}
		must(t, err)
		db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, PreLoadFreelist: true})
		if err != nil {
			return // a clean refusal
		}
		must(t, db.View(func(tx *bolt.Tx) error {
			return tx.ForEach(func(_ []byte, b *bolt.Bucket) error {
				return b.ForEach(func(_, _ []byte) error { return nil })
			})
		}))
		must(t, db.Close())
	})
}
