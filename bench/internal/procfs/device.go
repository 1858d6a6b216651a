package procfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Writes is what a block device has written since the machine started, for all its users.
type Writes struct{ Operations, Bytes int64 }

// ReadWrites returns the writes of the device that holds path. A file system without a block device has none.
func ReadWrites(path string) Writes { return parseWrites(deviceStat(path)) }

// Reads is like Writes.
type Reads Writes

// DeviceReads returns the reads of the device that holds path.
func DeviceReads(path string) (r Reads) {
	var merged, sectors int64
	_, _ = fmt.Sscan(deviceStat(path), &r.Operations, &merged, &sectors) // without a device, all stay 0
	r.Bytes = sectors * sectorBytes
	return r
}

const sectorBytes = 512 // whatever the device's own sectors are

func deviceStat(path string) string {
	var file unix.Stat_t
	if unix.Stat(path, &file) != nil {
		return ""
	}
	device := uint64(file.Dev) //nolint:unconvert // the field's type depends on the platform
	stat, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	return string(stat)
}

// parseWrites reads a device's stat file, whose fifth column counts write requests, and whose seventh counts sectors.
func parseWrites(stat string) Writes {
	var other, requests, sectors int64
	if _, err := fmt.Sscan(stat, &other, &other, &other, &other, &requests, &other, &sectors); err != nil {
		return Writes{}
	}
	return Writes{Operations: requests, Bytes: sectors * sectorBytes}
}
