package apply

// OverQuota says whether a request of this Cost would take the database to its quota.
func (s *Stage) OverQuota(cost int64) bool {
	if s.cfg.Backend.Quota() <= 0 || cost == 0 {
		return false
	}
	total, _ := s.Size()
	return total+cost >= s.cfg.Backend.Quota()
}
