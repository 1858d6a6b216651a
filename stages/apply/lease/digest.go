package lease

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"sluice/stages/apply/backend"
)

// ttlMinMax is the highest minimum TTL that a member can have, in seconds: 1.5 times the longest election timeout.
// Each member raises a shorter TTL to its own minimum, so such TTLs may differ between members.
const ttlMinMax = 75

// Check compares t with bucket lease in r, and returns a checksum of the IDs and granted TTLs that is equal on members
// that have applied the same entries. ttlMin is as for Load.
func (t *Table) Check(r backend.Reader, ttlMin int64) (digest uint32, err error) {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	stored, line := 0, make([]byte, 0, 16)
	r.Scan(backend.Lease, nil, nil, func(key, value []byte) bool {
		var rec *record
		if rec, err = decode(value); err != nil {
			err = fmt.Errorf("read bucket lease, key %x: %w", key, err)
			return false
		}
		line = binary.BigEndian.AppendUint64(line[:0], uint64(rec.id))
		if held, ok := t.leases.Get(rec); !ok || held.ttl != max(rec.ttl, ttlMin) || !bytes.Equal(key, line) {
			err = fmt.Errorf("stored lease %x differs from the one in memory", key)
			return false
		}
		stored++
		digest = crc32.Update(digest, castagnoli, binary.BigEndian.AppendUint64(line, uint64(max(rec.ttl, ttlMinMax))))
		return true
	})
	if err == nil && stored != t.Len() {
		err = fmt.Errorf("%d leases are stored, but %d are in memory", stored, t.Len())
	}
	return digest, err
}

// Digest returns a checksum of the IDs and granted TTLs that is equal on members that have applied the same entries.
func (t *Table) Digest() (digest uint32) {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	line := make([]byte, 16)
	t.Each(func(l Info) bool {
		binary.BigEndian.PutUint64(line, uint64(l.ID))
		binary.BigEndian.PutUint64(line[8:], uint64(max(l.TTL, ttlMinMax)))
		digest = crc32.Update(digest, castagnoli, line)
		return true
	})
	return digest
}
