package backend

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// crashedLarge returns a large database with scattered free pages and no stored freelist.
func crashedLarge(t *testing.T) Config {
	t.Helper()
	r, random := startLarge(t, Config{}), rand.New(rand.NewPCG(1, 2))
	for index := range uint64(20) {
		for range 200 {
			r.Writer().Put(Key, revKey(100+random.Int64N(2000), 0), make([]byte, 1+random.IntN(9000)))
			r.Writer().Delete(Key, revKey(100+random.Int64N(2000), 0))
		}
		r.commit(3 + index)
	}
	r.shutInOrder()
	return r.cfg
}

// freePages lists the pages that db would reuse.
func freePages(t *testing.T, db *bolt.DB) (free []byte) {
	t.Helper()
	noError(t, db.View(func(tx *bolt.Tx) error {
		free = make([]byte, tx.Size()/int64(db.Info().PageSize))
		for id := range free {
			page, err := tx.Page(id)
			if err != nil {
				return err
			}
			if page.Type == "free" {
				free[id] = 1
			}
		}
		return nil
	}))
	return free
}

func TestStartAfterACrashFindsTheFreePagesWithoutAWalkOrAWrite(t *testing.T) {
	cfg := crashedLarge(t)
	before, err := os.ReadFile(cfg.Path)
	noError(t, err)
	db, err := bolt.Open(cfg.Path, fileMode, &bolt.Options{NoFreelistSync: true})
	noError(t, err)
	want := freePages(t, db)
	noError(t, db.Close())
	for _, cfg.FreelistType = range []string{"map", "array"} {
		cfg.fill()
		f, err := openFile(&cfg, cfg.Path)
		noError(t, err)
		if walks := f.db.Stats().TxN; walks != 0 { // bbolt walks in a read transaction
			t.Errorf("%s: bbolt began %d transactions", cfg.FreelistType, walks)
		}
		if !bytes.Equal(freePages(t, f.db), want) || !bytes.Contains(want, []byte{1}) {
			t.Errorf("%s: the free pages differ from those that bbolt finds", cfg.FreelistType)
		}
		f.leave()
	}
	after, err := os.ReadFile(cfg.Path)
	noError(t, err)
	if !bytes.Equal(before, after) {
		t.Error("the start changed the file")
	}
}

func TestFileOpenedWithAStandInIsLockedAndGrowsThroughARemap(t *testing.T) {
	cfg := crashedLarge(t)
	cfg.MappingBytes = 1 // the file's size, rounded up
	r := start(t, cfg)
	h, err := os.Open(cfg.Path)
	noError(t, err)
	defer func() { noError(t, h.Close()) }()
	if err := syscall.Flock(int(h.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Fatalf("a second lock: %v", err)
	}
	mapped, value := r.file.mapped, bytes.Repeat([]byte("v"), 1<<20)
	for index, size := uint64(100), int64(0); size <= mapped; size, _ = r.Size() {
		index++
		r.Writer().Put(Key, revKey(int64(index)<<10, 0), value)
		r.seal(index)
		end := r.serve(index)
		noError(t, r.Flushed(t.Context()))
		end()
		s := r.Acquire()
		if !bytes.Equal(s.Get(Key, revKey(int64(index)<<10, 0)), value) {
			t.Fatalf("the value of entry %d is wrong", index)
		}
		s.Release()
	}
	r.shutInOrder()
	noError(t, syscall.Flock(int(h.Fd()), syscall.LOCK_SH|syscall.LOCK_NB))
	checkFileWithBolt(t, cfg.Path)
}

func TestUnusableStandInLeavesTheFreelistToBolt(t *testing.T) {
	cfg := crashedLarge(t)
	h, err := os.OpenFile(cfg.Path, os.O_RDWR, 0)
	noError(t, err)
	core, logs := observer.New(zap.InfoLevel)
	db, _, err := openChecked(h, 0, make([]byte, 1<<16), *cfg.boltOptions(0), zap.New(core))
	noError(t, err)
	if db.Stats().FreePageN == 0 || logs.Len() != 1 {
		t.Errorf("%d free pages and %d log lines", db.Stats().FreePageN, logs.Len())
	}
	noError(t, db.Close())
}
