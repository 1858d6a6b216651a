package mvcc

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"sluice/stages/apply/backend"
)

// watchedReader calls scanned before each record of a scan.
type watchedReader struct {
	backend.Reader
	scanned func()
}

func (r watchedReader) Scan(b backend.Bucket, from, to []byte, fn func(key, value []byte) bool) {
	r.Reader.Scan(b, from, to, func(key, value []byte) bool {
		r.scanned()
		return fn(key, value)
	})
}

func TestAbandonedHashReadsNoFurther(t *testing.T) {
	m := newMemory()
	s, err := Load(m.snapshot(), m, Config{}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		mustPut(t, s, fmt.Sprint(i), "v")
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	records := 0
	view := s.Publish(watchedReader{m.snapshot(), func() {
		records++
		if records == 10 {
			cancel()
		}
	}})
	if _, _, _, err := view.HashKVContext(ctx, 0); !errors.Is(err, context.Canceled) || records != 10 {
		t.Errorf("read %d records, with the error %v", records, err)
	}
}
