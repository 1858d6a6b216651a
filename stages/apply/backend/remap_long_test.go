//go:build long

package backend

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"sluice/tests/testkit/need"
)

// The writer's own idea of the mapping never exceeds the real one, which the kernel knows.
func TestMappingIsNotOverestimated(t *testing.T) {
	r := start(t, Config{Path: dbPath(t), MappingBytes: 1})
	for i := int64(1); i <= 40; i++ {
		r.Writer().Put(Key, revKey(i, 0), make([]byte, 9000*i))
		r.commit(uint64(i))
		if real := mappedBytes(t, r.cfg.Path); r.file.mapped > real {
			t.Fatalf("mapping of %d bytes taken for %d", real, r.file.mapped)
		}
	}
	r.shutInOrder()
}

// mappedBytes reads how much of the file at path this process has mapped.
func mappedBytes(t *testing.T, path string) int64 {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		need.SkipMissing(t, err)
	}
	var from, to, total int64
	for line := range bytes.Lines(maps) {
		if bytes.Contains(line, []byte(path)) {
			if _, err := sscanRange(string(line), &from, &to); err != nil {
				t.Fatal(err)
			}
			total += to - from
		}
	}
	return total
}

func sscanRange(line string, from, to *int64) (int, error) {
	return fmt.Sscanf(line, "%x-%x", from, to)
}
