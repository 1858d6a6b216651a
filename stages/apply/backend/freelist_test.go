package backend

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"strings"
	"testing"

	"sluice/stages/apply/backend/internal/boltfile"
)

// startLarge returns a backend with free pages and enough data for a stored freelist.
func startLarge(t *testing.T, cfg Config) *running {
	t.Helper()
	const valueBytes = 1 << 20
	cfg.Path, cfg.UnsafeNoFsync = dbPath(t), true
	r := start(t, cfg)
	for i := range int64(freelistFileBytesMin/valueBytes + 4) {
		r.Writer().Put(Key, revKey(i, 0), bytes.Repeat([]byte{byte(i)}, valueBytes))
	}
	r.commit(1)
	r.Writer().Delete(Key, revKey(0, 0))
	r.commit(2)
	return r
}

// newestMeta returns two fields of the meta page with the higher transaction ID.
func newestMeta(t *testing.T, path string) (freelistPage, txID uint64) {
	t.Helper()
	const freelistAt, txIDAt = 48, 64
	h, err := os.Open(path)
	noError(t, err)
	head := make([]byte, 2*newPageBytes)
	_, err = h.ReadAt(head, 0)
	noError(t, errors.Join(err, h.Close()))
	for _, page := range [][]byte{head, head[newPageBytes:]} {
		if id := binary.NativeEndian.Uint64(page[txIDAt:]); id >= txID {
			freelistPage, txID = binary.NativeEndian.Uint64(page[freelistAt:]), id
		}
	}
	return freelistPage, txID
}

func hasFreelist(t *testing.T, path string) bool {
	t.Helper()
	page, _ := newestMeta(t, path)
	return page != math.MaxUint64
}

func checkFileWithBolt(t *testing.T, path string) {
	t.Helper()
	database, err := os.ReadFile(path)
	noError(t, err)
	checkWithBolt(t, database)
}

func TestStoredFreelistServesOneStart(t *testing.T) {
	r := startLarge(t, Config{})
	hash := func() uint32 {
		defer r.serve(2)()
		sum, err := r.Hash(t.Context())
		noError(t, err)
		return sum
	}
	want, held := hash(), r.Acquire() // a reader must not delay the commit
	noError(t, r.PrepareRestart(t.Context()))
	held.Release()
	r.shutInOrder()
	if !hasFreelist(t, r.cfg.Path) {
		t.Fatal("no freelist was stored")
	}
	checkFileWithBolt(t, r.cfg.Path)

	r = start(t, r.cfg)
	if index, _ := r.ConsistentIndex(); index != 2 || hash() != want {
		t.Errorf("index %d and hash %x, want 2 and %x", index, hash(), want)
	}
	before, _ := r.Size()
	r.Writer().Put(Lease, []byte("new"), make([]byte, 100<<10))
	r.commit(3)
	if after, _ := r.Size(); after != before {
		t.Errorf("the file grew from %d to %d bytes although it had free pages", before, after)
	}
	r.shutInOrder()
	if hasFreelist(t, r.cfg.Path) {
		t.Error("a later commit kept the freelist")
	}
	checkFileWithBolt(t, r.cfg.Path)
}

func TestCommitAfterPrepareRestartDropsTheFreelist(t *testing.T) {
	r := startLarge(t, Config{})
	noError(t, r.PrepareRestart(t.Context()))
	r.Writer().Delete(Key, revKey(1, 0))
	r.commit(3)
	r.shutInOrder()
	if hasFreelist(t, r.cfg.Path) {
		t.Error("the file still has a freelist")
	}
	checkFileWithBolt(t, r.cfg.Path)
}

func TestFreelistIsNotStoredWithoutNeedOrRoom(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T) *running{
		"small file":  func(t *testing.T) *running { return start(t, Config{Path: dbPath(t)}) },
		"full volume": func(t *testing.T) *running { return startLarge(t, Config{Volume: &testVolume{}}) },
		"full mapping": func(t *testing.T) *running {
			r := startLarge(t, Config{})
			r.file.mapped, _ = r.Size()
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := prepare(t)
			_, before := newestMeta(t, r.cfg.Path)
			noError(t, r.PrepareRestart(t.Context()))
			r.shutInOrder()
			if _, after := newestMeta(t, r.cfg.Path); after != before {
				t.Errorf("the file went from transaction %d to %d", before, after)
			}
		})
	}
}

func TestFreelistIsNotStoredInADamagedFile(t *testing.T) {
	r := startLarge(t, Config{})
	_, txID := newestMeta(t, r.cfg.Path)
	patchFile(t, r.cfg.Path, int(txID%2)*newPageBytes+16, []byte("none"))
	wantDamage(t, r.PrepareRestart(t.Context()), r.cfg.Path, "meta page")
	if hasFreelist(t, r.cfg.Path) {
		t.Error("a freelist was stored")
	}
}

func TestStartChecksWhatTheFreelistCommitWrote(t *testing.T) {
	r := startLarge(t, Config{})
	noError(t, r.PrepareRestart(t.Context()))
	r.shutInOrder()
	path := r.cfg.Path
	database, err := os.ReadFile(path)
	noError(t, err)
	page, _ := newestMeta(t, path)
	tree, err := boltfile.Open(database)
	noError(t, err)
	meta, err := tree.Bucket([]byte(Meta.String()))
	noError(t, err)
	if meta.Sequence()>>32 != tree.TxID() {
		t.Errorf("the checksum is of transaction %d, want %d", meta.Sequence()>>32, tree.TxID())
	}
	const firstIDAt = 16
	patchFile(t, path, int(page)*newPageBytes+firstIDAt, binary.NativeEndian.AppendUint64(nil, page))
	_, err = Open(r.cfg)
	wantDamage(t, err, path, "referenced twice")
}

func TestDamageToOnlyTheFreelistIsToldApart(t *testing.T) {
	r := startLarge(t, Config{})
	noError(t, r.PrepareRestart(t.Context()))
	r.shutInOrder()
	path := r.cfg.Path
	database, err := os.ReadFile(path)
	noError(t, err)
	page, _ := newestMeta(t, path)
	start := int(page) * newPageBytes
	for name, c := range map[string]struct {
		offset      int
		patch       []byte
		rebuildable bool
	}{
		"zeroed header":                  {0, make([]byte, 512), true},
		"wrong page type":                {8, make([]byte, 2), true},
		"zeroed entries":                 {512, make([]byte, 512), true},
		"zeroed entry, then a used page": {16, binary.NativeEndian.AppendUint64(make([]byte, 8), page), false},
	} {
		patchFile(t, path, start+c.offset, c.patch)
		_, err := Open(r.cfg)
		if !errors.Is(err, ErrDamaged) || errors.Is(err, ErrFreelist) != c.rebuildable ||
			strings.Contains(err.Error(), "restore a backup") == c.rebuildable {
			t.Errorf("%s: %v", name, err)
		}
		patchFile(t, path, start, database[start:start+newPageBytes])
	}
}

// stalledVolume blocks until resume is closed.
type stalledVolume struct{ entered, resume chan struct{} }

func (v stalledVolume) CheckCopy(int64) error {
	close(v.entered)
	<-v.resume
	return nil
}

func TestPrepareRestartStopsWaitingForAStalledDisk(t *testing.T) {
	volume := stalledVolume{make(chan struct{}), make(chan struct{})}
	r := startLarge(t, Config{Volume: volume})
	defer close(volume.resume)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-volume.entered
		cancel()
	}()
	if err := r.PrepareRestart(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}
