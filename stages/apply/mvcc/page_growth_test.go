package mvcc

import (
	"bytes"
	"testing"
)

func TestFillingAPageCopiesLongKeysOnce(t *testing.T) {
	const keyBytes = 10_000
	p, copied := new(page), 0
	for i := range pageKeysMax {
		before := p.keys
		p.insert(i, bytes.Repeat([]byte{byte(i)}, keyBytes), entry{})
		if cap(p.keys) != cap(before) {
			copied += len(before)
		}
	}
	if total := pageKeysMax * keyBytes; copied > 3*total/2 || cap(p.keys) > 3*total/2 {
		t.Errorf("%d bytes of keys: %d were copied, and the block has %d", total, copied, cap(p.keys))
	}
}
