package backend

// Retain adds a hold, and reports false when there was none left: the snapshot is gone.
func (s *Snapshot) Retain() bool {
	for {
		n := s.holds.Load()
		if n <= 0 {
			return false
		}
		if s.holds.CompareAndSwap(n, n+1) {
			return true
		}
	}
}
