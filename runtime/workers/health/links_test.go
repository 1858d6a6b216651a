package health

import (
	"testing"
	"time"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/roles"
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

func TestOnlyVotersThatCanStoreWritesAddToTheTolerance(t *testing.T) {
	sound, full := announce.Status{Stored: 9, Due: 9}, announce.Status{Space: &announce.Space{Critical: true}}
	for name, row := range map[string]struct {
		second, third announce.Status
		want          int
	}{
		"a slow apply":     {sound, announce.Status{Stored: 9, Applied: 2, Due: 9}, 1},
		"an older release": {sound, announce.Status{Applied: 9, Due: 9}, 1},
		"one entry behind": {sound, announce.Status{Stored: 8, Due: 9}, 0},
		"two stalled":      {announce.Status{Stalled: true}, announce.Status{Stalled: true}, -1},
		"one full":         {sound, full, 0},
		"two full":         {full, full, 0},
	} {
		var peers []roles.Peer
		for i, s := range []announce.Status{sound, row.second, row.third} {
			peers = append(peers, roles.Peer{ID: uint64(i + 1), Connected: true, Status: &s})
		}
		if got := Tolerated(peers, nil); got != row.want {
			t.Errorf("%s: %d failures are tolerated, want %d", name, got, row.want)
		}
	}
}
