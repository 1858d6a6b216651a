package archive

import (
	"maps"
	"time"

	"sluice/runtime/workers/announce"
)

// hearingElections is how many election timeouts a starting member waits for its peers' retention before it prunes.
const hearingElections = 5

// longer returns the longer of two retentions. 0 keeps everything.
func longer(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}

// longest returns the longest retention of keeps, or a negative one if it is empty.
func longest(keeps announce.Keeps) time.Duration {
	result := time.Duration(-1)
	for _, keep := range keeps {
		result = longer(result, keep)
	}
	return result
}

// retention returns the longest --archive-keep of any member.
func (c *core) retention() time.Duration { return longer(c.keep, longest(c.keeps)) }

// learnKeeps takes in the members' settings. For a member that announces none, because it is down or older, the
// longest that anyone remembers applies.
func (c *core) learnKeeps(in cluster) {
	next := announce.Keeps{}
	if !in.ready { // the list of members may be incomplete
		maps.Copy(next, c.keeps)
	}
	for id, own := range in.keeps {
		keep, known := own[id]
		if !known {
			keep, known = c.keeps[id]
			for _, peer := range in.keeps {
				if heard, ok := peer[id]; ok && (!known || longer(keep, heard) == heard) {
					keep, known = heard, true
				}
			}
		}
		if known {
			next[id] = keep
		}
	}
	next[c.id] = c.keep
	c.keeps = next
}

// mayPrune reports whether the bases that have expired can be deleted now.
func (c *core) mayPrune(in cluster) bool {
	heard := len(c.keeps) >= in.members || in.now.Sub(c.startedAt) >= hearingElections*c.election
	return heard && !in.suspect
}
