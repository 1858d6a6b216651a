package member

import "sluice/runtime/peercall"

// lockKeysNetwork is the optional part of a Network that knows which peers support unique lock keys.
type lockKeysNetwork interface {
	UniqueLockKeys(id uint64) (supported, known bool)
}

// UniqueLockKeys reports whether every member, including the learners, finds a lock's key that has a random suffix.
// A member that is down counts as it was last seen, because unique keys matter most during a fault. One that was added
// and has never started does not count.
func (m *Member) UniqueLockKeys() bool {
	network, ok := m.net.outer.(lockKeysNetwork)
	for _, other := range peercall.Others(m.net.Members().List(), m.boot.MemberID) {
		if !ok {
			return false
		}
		supported, known := network.UniqueLockKeys(other.ID)
		if !supported && (known || other.Started()) {
			return false
		}
	}
	return true
}
