package auth

import (
	"fmt"
	"hash/crc32"
	"slices"
)

// Digests returns checksums of the table that do not depend on its encoding. shared is equal on members that have
// applied the same entries. passwords covers the password hashes, which may differ: see storedHash.
func (t *Table) Digests() (shared, passwords uint32) {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	line := fmt.Appendf(nil, "%t %d\n", t.enabled, t.revision)
	shared = crc32.Update(0, castagnoli, line)
	t.users.Ascend(func(u *user) bool {
		roles := slices.Sorted(slices.Values(u.roles))
		line = fmt.Appendf(line[:0], "user %q %t %q\n", u.name, u.options.GetNoPassword(), roles)
		shared = crc32.Update(shared, castagnoli, line)
		passwords = crc32.Update(passwords, castagnoli, fmt.Appendf(line[:0], "%q %q\n", u.name, u.password))
		return true
	})
	t.roles.Ascend(func(r *role) bool {
		perms := make([]string, len(r.perms))
		for i, p := range r.perms {
			perms[i] = fmt.Sprintf("%x %x %d", p.GetKey(), p.GetRangeEnd(), int32(p.GetPermType()))
		}
		slices.Sort(perms) // the stored order of equal keys depends on Go's sort algorithm
		shared = crc32.Update(shared, castagnoli, fmt.Appendf(line[:0], "role %q %q\n", r.name, perms))
		return true
	})
	return shared, passwords
}
