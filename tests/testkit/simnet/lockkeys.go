package simnet

// UniqueLockKeys reports that every member of this network supports unique lock keys.
func (n *Node) UniqueLockKeys(uint64) (supported, known bool) { return true, true }
