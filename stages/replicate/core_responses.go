package replicate

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// joinResponses adds to the responses that wait for one write. They leave together, so a response replaces an earlier
// one that it covers. Otherwise they would pile up for as long as the disk is stalled.
func joinResponses(waiting, more []*raftpb.Message) []*raftpb.Message {
	for _, m := range more {
		i := slices.IndexFunc(waiting, func(earlier *raftpb.Message) bool { return sameKind(earlier, m) })
		switch {
		case i < 0:
			waiting = append(waiting, m)
		case !acknowledgesMore(waiting[i], m):
			waiting = append(slices.Delete(waiting, i, i+1), m)
		}
	}
	return waiting
}

// sameKind reports whether a and b give the same verdict on a request that their receiver repeats. Votes are not
// repeated within a term, and the election backoff counts them.
func sameKind(a, b *raftpb.Message) bool {
	kind := a.GetType()
	return (kind == raftpb.MsgAppResp || kind == raftpb.MsgPreVoteResp) &&
		kind == b.GetType() && a.GetTo() == b.GetTo() && a.GetReject() == b.GetReject()
}

// acknowledgesMore reports whether the earlier of two responses of the same kind covers the later one.
func acknowledgesMore(earlier, later *raftpb.Message) bool {
	return !earlier.GetReject() && earlier.GetTerm() == later.GetTerm() && earlier.GetIndex() > later.GetIndex()
}
