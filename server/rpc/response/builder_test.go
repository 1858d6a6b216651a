package response

import (
	"testing"
)

// Bytes beyond the limit are counted but not stored.
func TestBuilderDropsExcess(t *testing.T) {
	a := NewBuilder(new(Pool), 0)
	a.max = 100
	for range 10 {
		copy(a.Reserve(10), "head......")
		a.Append([]byte("some bytes"))
	}
	if r := a.Finish(); !a.TooLarge() || r.Len() != 200 || r.bufs.Len() != 100 {
		t.Errorf("%d bytes of %d are stored", r.bufs.Len(), r.Len())
	}
}
