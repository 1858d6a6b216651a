package rpc

import (
	"testing"

	"sluice/stages/expire"
)

func TestLeaseCallIsRetriedIfALeaderAppearsMeanwhile(t *testing.T) {
	s := newServer(t)
	s.m.leader.Store(0)
	err := s.askLeader(within(t), func() error {
		if s.m.leader.Swap(testMemberID) == 0 {
			return expire.ErrNotPrimary
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
