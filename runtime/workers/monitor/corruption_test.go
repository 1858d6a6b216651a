package monitor

import (
	"errors"
	"io"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/runtime/workers/worker"
	"sluice/stages/replicate/peer/ask"
)

// The member has the hash a. Each letter is a peer's hash; a dash is a peer that is down or fenced.
func TestInitialCheckBlamesAMemberOnlyWithEvidence(t *testing.T) {
	m := NewCorruption(worker.Env{ID: 1, Log: zap.NewNop()}, CorruptionConfig{RequestScrub: func() {}})
	for letters, want := range map[string]error{
		"aa": nil, "--": nil, "ab": nil, "ab-": nil, "ab--": nil,
		"bb": ErrOutvoted, "bbb-": ErrOutvoted,
		"b-": ErrUndecided, "bb--": ErrUndecided, "abb-": ErrUndecided,
		"b": ErrInconsistent, "bc": ErrInconsistent, "abb": ErrInconsistent,
	} {
		var peers []peerHash
		for i, letter := range letters {
			peers = append(peers, peerHash{id: uint64(i + 2), hash: ask.Hash{Hash: uint32(letter)}})
			if letter == '-' {
				peers[i].err = io.EOF
			}
		}
		got := m.judgeInitial(ask.Hash{Hash: 'a'}, peers)
		for _, finding := range []error{ErrInconsistent, ErrOutvoted, ErrUndecided} {
			if errors.Is(got, finding) != errors.Is(want, finding) {
				t.Errorf("%s: got %v, want %v", letters, got, want)
			}
		}
	}
}

func TestInitialCheckPassesOnlyAfterAComparison(t *testing.T) {
	equal, down, compacted := peerHash{}, peerHash{err: io.EOF}, peerHash{hash: ask.Hash{CompactRevision: 5}}
	for name, c := range map[string]struct {
		peers         []peerHash
		passed, scrub bool
	}{
		"no peers":           {},
		"no response":        {peers: []peerHash{down, down}, scrub: true},
		"another compaction": {peers: []peerHash{down, compacted}, scrub: true},
		"one comparison":     {peers: []peerHash{down, equal}, passed: true},
	} {
		core, logs := observer.New(zap.InfoLevel)
		scrub := false
		m := NewCorruption(worker.Env{ID: 1, Log: zap.New(core)}, CorruptionConfig{RequestScrub: func() { scrub = true }})
		err := m.judgeInitial(ask.Hash{}, c.peers)
		if passed := logs.FilterMessageSnippet("passed").Len() > 0; err != nil || passed != c.passed || scrub != c.scrub {
			t.Errorf("%s: error %v, passed: %t, scrub requested: %t", name, err, passed, scrub)
		}
	}
}
