package health

import (
	"testing"
	"time"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/roles"
)

func TestMissingLinksReduceTheFailuresTolerated(t *testing.T) {
	for name, test := range map[string]struct {
		voters             uint64 // a learner follows them
		silent             []Link
		down, new          uint64
		missing, tolerated int
	}{
		"none":                 {voters: 3, tolerated: 1},
		"between followers":    {voters: 3, silent: []Link{{2, 3}, {3, 2}}, missing: 2},
		"in one direction":     {voters: 3, silent: []Link{{2, 3}}, missing: 1},
		"to a learner":         {voters: 3, silent: []Link{{2, 4}}, missing: 1, tolerated: 1},
		"to a dead member":     {voters: 5, silent: []Link{{2, 3}}, down: 3, tolerated: 1},
		"to a returned member": {voters: 3, silent: []Link{{2, 3}}, new: 3, tolerated: 1},
		"one among five":       {voters: 5, silent: []Link{{2, 3}}, missing: 1, tolerated: 2},
		"two among five":       {voters: 5, silent: []Link{{2, 3}, {2, 4}}, missing: 2, tolerated: 1},
	} {
		var peers []roles.Peer
		for id := uint64(1); id <= test.voters+1; id++ {
			status := &announce.Status{Silence: map[uint64]time.Duration{}}
			peers = append(peers, roles.Peer{ID: id, Learner: id > test.voters, Connected: id != test.down, Status: status})
		}
		for _, l := range test.silent {
			peers[l.From-1].Status.Silence[l.To] = time.Second
		}
		missing := MissingLinks(peers, func(id uint64) bool { return id != test.new })
		if got := Tolerated(peers, missing); len(missing) != test.missing || got != test.tolerated {
			t.Errorf("%s: %v are missing, and %d failures are tolerated", name, missing, got)
		}
	}
}
