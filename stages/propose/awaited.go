package propose

// Awaited reports whether a caller on this member is waiting for the result of request id. A request is registered
// before it is proposed, so false is final for a committed entry. Any goroutine may call it.
func (s *Stage) Awaited(id uint64) bool {
	cl := s.cells.find(id)
	if cl == nil {
		return false
	}
	defer cl.mu.Unlock()
	return !cl.done
}
