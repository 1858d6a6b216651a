package wal

import (
	"fmt"
	"path/filepath"
)

// CheckNotLost returns an error if c.Dir, which has no segment, held a log of this member that had more than its
// header. The hidden watermark shows that: it survives the deletion of the segments, and its checksum covers m.
func CheckNotLost(c Config, m Metadata) error {
	c = c.filled()
	durable, found, _ := readWatermark(c, m.Append(nil))
	if found && (durable.seq > 0 || durable.offset > sectorBytes) {
		return fmt.Errorf("there is no log in %s, but %s shows that member %x had one",
			c.Dir, filepath.Join(c.Dir, watermarkName), m.NodeID)
	}
	return nil
}
