package backend

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// emptyFile returns an unsynced file that is closed when the test ends.
func emptyFile(t *testing.T) *file {
	t.Helper()
	r := start(t, Config{Path: dbPath(t), UnsafeNoFsync: true})
	f, err := openTemp(&r.cfg, 0)
	noError(t, err)
	t.Cleanup(f.leave)
	return f
}

// packedFile writes values of the given sizes in one transaction, as etcd's defragmentation does.
func packedFile(t *testing.T, sizes []int) *file {
	t.Helper()
	f := emptyFile(t)
	_, err := f.update(func(tx *bolt.Tx) error {
		for _, name := range bucketNames {
			_, err := tx.CreateBucket([]byte(name))
			noError(t, err)
		}
		records := tx.Bucket([]byte(Key.String()))
		records.FillPercent = copyFill
		for i, size := range sizes {
			noError(t, records.Put(revKey(int64(i), 0), bytes.Repeat([]byte{byte(i)}, size)))
		}
		return nil
	})
	noError(t, err)
	return f
}

func copyPortion(t *testing.T, c *copier, from *file, portionBytes int64) {
	t.Helper()
	src, err := from.begin(0, 0)
	noError(t, err)
	defer src.close()
	noError(t, c.copy(src, copyKeysMax, portionBytes))
}

// recordSums returns the checksum of each record of f, and the size of f.
func recordSums(t *testing.T, f *file) (sums map[string]uint32, size int64) {
	t.Helper()
	sums = map[string]uint32{}
	noError(t, f.view(func(tx *bolt.Tx) error {
		size = tx.Size()
		return tx.Bucket([]byte(Key.String())).ForEach(func(k, v []byte) error {
			sums[string(k)] = crc32.ChecksumIEEE(v)
			return nil
		})
	}))
	return sums, size
}

func TestCopyInPortionsWastesNoSpace(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	mixes := map[string][]int{"small tail": {1e6, 1e6, 1e6, 1e6, 1e6, 1e6, 10, 10, 10, 10}}
	for size, n := range map[int]int{100: 30000, 1500: 3000, 17e3: 400, 1e5: 100, 5e5: 30, 1e6: 16, 14e5: 11} {
		name := fmt.Sprint(size, " bytes")
		for range n {
			mixes[name] = append(mixes[name], size)
		}
	}
	for range 100 {
		mixes["mixed"] = append(mixes["mixed"], random.IntN(14e5)>>random.IntN(14))
	}
	for name, sizes := range mixes {
		t.Run(name, func(t *testing.T) {
			src := packedFile(t, sizes)
			want, packed := recordSums(t, src)
			for _, portionBytes := range []int64{256 << 10, copyBytesMax} {
				c := &copier{dst: emptyFile(t)}
				for !c.done {
					copyPortion(t, c, src, portionBytes)
				}
				got, size := recordSums(t, c.dst)
				if !maps.Equal(got, want) {
					t.Errorf("portions of %d bytes: the records differ", portionBytes)
				}
				if size > packed+packed/100+16*int64(newPageBytes) {
					t.Errorf("portions of %d bytes: the copy has %d bytes, the original %d", portionBytes, size, packed)
				}
			}
		})
	}
}

func TestCopyOmitsKeysDeletedJustAheadOfIt(t *testing.T) {
	const copied = 2
	size := 3 * newPageBytes
	for deleted := int64(1); deleted <= 5; deleted++ {
		src := packedFile(t, []int{size, size, size, size, size, size, size})
		c := &copier{dst: emptyFile(t)}
		copyPortion(t, c, src, 1)
		if !bytes.Equal(c.key, revKey(copied-1, 0)) {
			t.Fatalf("the portion ends at %x, want it to end with the first leaf", c.key)
		}
		_, err := src.update(func(tx *bolt.Tx) error {
			for i := range deleted {
				noError(t, tx.Bucket([]byte(Key.String())).Delete(revKey(copied+i, 0)))
			}
			return nil
		})
		noError(t, err)
		for !c.done {
			copyPortion(t, c, src, 1)
		}
		want, _ := recordSums(t, src)
		if got, _ := recordSums(t, c.dst); !maps.Equal(got, want) {
			t.Errorf("after %d deletions, the copy has %x, want %x", deleted, got, want)
		}
	}
}
