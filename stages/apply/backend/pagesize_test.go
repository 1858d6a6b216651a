package backend

import (
	"os"
	"strconv"
	"testing"
)

const pageSizeVariable = "SLUICE_TEST_PAGE_BYTES"

func setPageSizeFromEnv() {
	if n, err := strconv.Atoi(os.Getenv(pageSizeVariable)); err == nil {
		newPageBytes = n
	}
}

func TestGrowthIsEstimatedFromThePagesThatChange(t *testing.T) {
	const records = 40_000
	for name, c := range map[string]struct {
		valueBytes, records, stride int64
		outgrows                    bool
	}{
		"neighboring deletes":         {valueBytes: 200, records: records, stride: 1},
		"deletes in every leaf":       {valueBytes: 200, records: records, stride: 8, outgrows: true},
		"deletes beside large values": {valueBytes: 1 << 20, records: 12, stride: 2, outgrows: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, Config{Path: dbPath(t), UnsafeNoFsync: true})
			value := make([]byte, c.valueBytes)
			for i := range c.records {
				r.Writer().Put(Key, revKey(i, 0), value)
			}
			r.commit(1)
			r.shutInOrder()
			b, err := Open(r.cfg)
			noError(t, err)
			defer func() { noError(t, b.Close()) }()
			for i := range c.records / max(c.stride, 8/c.stride) {
				b.Writer().Delete(Key, revKey(i*c.stride, 0))
			}
			total, _ := b.Size()
			b.file.mapped = total + total/2 + 64*int64(newPageBytes)
			if got := b.outgrows([]*buffer{b.current}); got != c.outgrows {
				t.Errorf("%d deletes in a file of %d bytes outgrow %d bytes: %t", b.current.ops, total, b.file.mapped, got)
			}
		})
	}
}
