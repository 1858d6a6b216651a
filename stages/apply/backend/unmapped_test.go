package backend

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestCopyUnmappedCopiesValuesOfFileAndBuffers(t *testing.T) {
	r := start(t, Config{Path: dbPath(t)})
	random := rand.NewChaCha8([32]byte{})
	var values [][]byte
	for _, committed := range []bool{true, false} {
		for _, size := range []int{1, unmappedBytesMin - 1, unmappedBytesMin, 3000, 100_000} {
			value := make([]byte, size)
			_, _ = random.Read(value) // never fails
			values = append(values, value)
			r.Writer().Put(Key, revKey(int64(len(values)), 0), value)
		}
		if committed {
			r.commit(1)
		}
	}
	s := r.Acquire()
	defer s.Release()
	for i, want := range values {
		got := make([]byte, len(want)+8)
		s.CopyUnmapped(got, s.Get(Key, revKey(int64(i+1), 0)))
		if !bytes.Equal(got[:len(want)], want) || !bytes.Equal(got[len(want):], make([]byte, 8)) {
			t.Errorf("value %d of %d bytes was copied wrongly", i, len(want))
		}
	}
}
