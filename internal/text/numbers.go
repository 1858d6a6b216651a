package text

import (
	"fmt"
	"strconv"
)

// Hex formats a member or cluster ID as etcd does: in hexadecimal, without leading zeros.
func Hex(id uint64) string { return strconv.FormatUint(id, 16) }

// Bytes formats a size in binary units, with one decimal from 1 KiB on.
func Bytes(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	value, units := float64(n)/1024, []string{"KiB", "MiB", "GiB", "TiB"}
	for value >= 1024 && len(units) > 1 {
		value, units = value/1024, units[1:]
	}
	return fmt.Sprintf("%.1f %s", value, units[0])
}
