package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	bolt "go.etcd.io/bbolt"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantDamage(t *testing.T, err error, path, text string) {
	t.Helper()
	damage, ok := errors.AsType[*DamageError](err)
	if !ok || damage.Path != path || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want damage to %s with %q", err, path, text)
	}
}

func patchFile(t *testing.T, path string, offset int, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	noError(t, err)
	_, err = f.WriteAt(data, int64(offset))
	noError(t, errors.Join(err, f.Close()))
}

// editWithBolt changes the database as another program would. It leaves a stored freelist.
func editWithBolt(t testing.TB, path string, fn func(*bolt.Tx) error) {
	t.Helper()
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	noError(t, err)
	noError(t, errors.Join(db.Update(fn), db.Close()))
}

// branched returns a backend whose bucket key has a branch page as its root, and the number of that page.
func branched(t testing.TB) (r *running, root int) {
	r = start(t, Config{Path: dbPath(t), MappingBytes: 64 << 20, UnsafeNoFsync: true})
	for i := range int64(12) {
		r.Writer().Put(Key, revKey(i, 0), bytes.Repeat([]byte{'v'}, newPageBytes/5))
	}
	r.commit(1)
	s := r.Acquire()
	defer s.Release()
	return r, int(s.base.wait().tx.Bucket([]byte("key")).Root())
}

func TestStructuralDamageStopsEveryAccess(t *testing.T) {
	read := func(fn func(Reader)) func(*running) error {
		return func(r *running) error {
			s := r.Acquire()
			defer s.Release()
			return r.Guard(func() error { fn(s); return nil })
		}
	}
	accesses := map[string]func(*running) error{
		"get":        read(func(s Reader) { s.Get(Key, revKey(0, 1)) }),
		"scan":       read(func(s Reader) { s.Scan(Key, nil, nil, func(_, _ []byte) bool { return true }) }),
		"hash":       func(r *running) error { _, err := r.Hash(t.Context()); return err },
		"defragment": func(r *running) error { return r.Defragment(t.Context()) },
		"commit": func(r *running) error {
			r.Writer().Delete(Key, revKey(0, 0))
			r.seal(2)
			return r.Flush(t.Context())
		},
	}
	// Each returns an offset in the branch page and the bytes to write there.
	damages := map[string]func(root int) (int, []byte){
		"cycle":          func(id int) (int, []byte) { return 24, binary.NativeEndian.AppendUint64(nil, uint64(id)) },
		"child too far":  func(int) (int, []byte) { return 24, binary.NativeEndian.AppendUint64(nil, 1<<40) },
		"fewer elements": func(int) (int, []byte) { return 10, binary.NativeEndian.AppendUint16(nil, 1) },
		"huge overflow":  func(int) (int, []byte) { return 12, binary.NativeEndian.AppendUint32(nil, 1<<31) },
		"huge key":       func(int) (int, []byte) { return 20, binary.NativeEndian.AppendUint32(nil, 1<<30) },
	}
	for damageName, damage := range damages {
		for accessName, access := range accesses {
			t.Run(damageName+"/"+accessName, func(t *testing.T) {
				r, root := branched(t)
				path := r.cfg.Path
				offset, data := damage(root)
				patchFile(t, path, root*newPageBytes+offset, data)
				wantDamage(t, access(r), path, "page")
				wantDamage(t, <-r.run, path, "page")
				wantDamage(t, r.Close(), path, "page")
				_, err := IndexOf(path)
				wantDamage(t, err, path, "page")
				_, err = Open(Config{Path: path})
				wantDamage(t, err, path, "page")
			})
		}
	}
}

// bbolt would fall back to the other meta page, and commit a higher consistent index without the last transaction.
func TestCommitRefusesToDropThePreviousCommit(t *testing.T) {
	r, _ := branched(t)
	patchFile(t, r.cfg.Path, r.commits(t)%2*newPageBytes, make([]byte, 512))
	r.seal(2)
	wantDamage(t, r.Flush(t.Context()), r.cfg.Path, "meta page")
}

// Even bbolt's Info touches the first page of the mapping.
func TestWriterEndsWhenTheFileIsEmptied(t *testing.T) {
	r, _ := branched(t)
	noError(t, os.Truncate(r.cfg.Path, 0))
	r.seal(2)
	wantDamage(t, <-r.run, r.cfg.Path, "")
	wantDamage(t, r.Close(), r.cfg.Path, "")
}

func TestChangedConsistentIndexFailsTheChecksum(t *testing.T) {
	r, _ := branched(t)
	defragNow(t, r)
	content, err := os.ReadFile(r.cfg.Path)
	noError(t, err)
	patchFile(t, r.cfg.Path, bytes.Index(content, metaIndex)+len(metaIndex)+7, []byte{3})
	wantDamage(t, r.Defragment(t.Context()), r.cfg.Path, "checksum")
	_, err = IndexOf(r.cfg.Path)
	wantDamage(t, err, r.cfg.Path, "checksum")
}

func TestCommitOfAnotherProgramVoidsTheChecksum(t *testing.T) {
	path := written(t)
	editWithBolt(t, path, func(tx *bolt.Tx) error {
		return tx.Bucket([]byte("meta")).Put(metaIndex, binary.BigEndian.AppendUint64(nil, 200))
	})
	if index, err := IndexOf(path); err != nil || index != 200 {
		t.Errorf("index %d, error %v", index, err)
	}
}

func TestMissingBucketIsDamage(t *testing.T) {
	for _, name := range bucketNames {
		path := written(t)
		editWithBolt(t, path, func(tx *bolt.Tx) error { return tx.DeleteBucket([]byte(name)) })
		_, err := Open(Config{Path: path})
		wantDamage(t, err, path, `"`+name+`" is missing`)
	}
}

func TestBugsAreNotReportedAsDamage(t *testing.T) {
	r, _ := branched(t)
	released := r.Acquire()
	released.Release()
	r.commit(2)
	hashOf(t, r) // the writer has released the old transaction
	s := r.Acquire()
	defer s.Release()
	unreadable, err := syscall.Mmap(-1, 0, 1, syscall.PROT_NONE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	noError(t, err)
	defer func() { noError(t, syscall.Munmap(unreadable)) }()
	for name, bug := range map[string]func(key, _ []byte) bool{
		"index out of range":     func(key, _ []byte) bool { return key[100] == 0 },
		"fault outside the file": func(_, _ []byte) bool { return unreadable[0] == 0 },
		"use after release":      func(key, _ []byte) bool { return released.Get(Key, key) == nil },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if p := recover(); p == nil || r.Damage() != nil {
					t.Errorf("panic %v, damage %v", p, r.Damage())
				}
			}()
			_ = r.Guard(func() (err error) {
				defer Catch(s, &err, debug.SetPanicOnFault(true))
				s.Scan(Key, nil, nil, bug)
				return nil
			})
		})
	}
}

// FuzzOpen overwrites part of a database that has a stored freelist. If Open accepts it, bbolt must be able to use it.
func FuzzOpen(f *testing.F) {
	r, _ := branched(f)
	r.shutInOrder()
	editWithBolt(f, r.cfg.Path, func(*bolt.Tx) error { return nil })
	content, err := os.ReadFile(r.cfg.Path)
	noError(f, err)
	content = content[:min(len(content), 16*newPageBytes)]
	for page := range uint8(12) {
		for _, offset := range []uint16{8, 10, 12, 16, 24} {
			f.Add(page, offset, []byte{5})
		}
	}
	f.Fuzz(func(t *testing.T, page uint8, offset uint16, data []byte) {
		damaged, path := slices.Clone(content), dbPath(t)
		copy(damaged[(int(page)*newPageBytes+int(offset))%len(damaged):], data)
		noError(t, os.WriteFile(path, damaged, 0o600))
		b, err := Open(Config{Path: path, MappingBytes: 1 << 20, UnsafeNoFsync: true})
		if err != nil {
			wantDamage(t, err, path, "")
			return
		}
		r := startOpened(t, b)
		for i := range int64(12) {
			r.Writer().Delete(Key, revKey(i, 0))
		}
		r.commit(b.index)
		_, err = IndexOf(path)
		noError(t, err)
		r.shutInOrder()
	})
}
