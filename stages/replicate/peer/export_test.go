package peer

// AddRemote makes m somebody who may be sent to: a member that this one has not applied yet.
func (t *Transport) AddRemote(m Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addRemote(m, 0)
}
