package tracer

import (
	"maps"
	"sync"
	"time"
)

const (
	// severeDelay is a wait for a CPU that an ordinary busy machine does not cause.
	severeDelay = int64(40 * time.Millisecond)
	// starvedFor is how long a peer that no longer responds is taken to be still starved.
	starvedFor = int64(5 * time.Second)
)

// starvedPeers remembers the peers whose latest response showed severe starvation, because such a peer often fails to
// respond in time. It is safe for concurrent use.
type starvedPeers struct {
	mu    sync.Mutex // guards peers
	peers map[uint64]starvedPeer
}

type starvedPeer struct {
	culprit
	heard int64
}

// update records the responses about a request, and returns the peers that count as starved.
func (s *starvedPeers) update(responses []Story, now int64) map[uint64]starvedPeer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peers == nil {
		s.peers = map[uint64]starvedPeer{}
	}
	for i := range responses {
		r := &responses[i]
		delete(s.peers, r.Member)
		if len(r.stalls) == 0 {
			continue
		}
		from, to := r.stalls[max(len(r.stalls)-2, 0)].From, r.stalls[len(r.stalls)-1].To
		if lost := r.starved(from, to); lost.longest >= severeDelay && lost.explainsPause(to-from) {
			s.peers[r.Member] = starvedPeer{lost.culprit, now}
		}
	}
	maps.DeleteFunc(s.peers, func(_ uint64, p starvedPeer) bool { return now-p.heard > starvedFor })
	return maps.Clone(s.peers)
}
