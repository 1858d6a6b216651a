package mvcc

import (
	"bytes"
	"testing"

	"sluice/stages/wire"
)

func TestLeadingKeyIsTheDecodedKey(t *testing.T) {
	for _, n := range []int{0, 1, 127, 128, 16383, 16384} {
		record := (&wire.KeyValue{Key: bytes.Repeat([]byte("k"), n), Version: 1, Value: []byte("v")}).Append(nil)
		if got := leadingKey(record, n); !bytes.Equal(got, recordKey(record)) || cap(got) != n {
			t.Errorf("a key of %d bytes: got %.20q with capacity %d", n, got, cap(got))
		}
	}
}
