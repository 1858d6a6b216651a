package backend

import "sluice/stages/apply/backend/internal/boltfile"

// HeadBytes is how much of a file StatedBytes needs, for any page size that a kernel uses.
const HeadBytes = 1 << 20

// StatedBytes returns the size of a database according to its first bytes, or 0 if they are not those of a database.
// The file can be larger, because bbolt extends it ahead of need.
func StatedBytes(head []byte) int64 { return boltfile.StatedBytes(head) }
