package space

import (
	"slices"

	"sluice/runtime/workers/announce"
)

// voter is what a member knows about the space of one voter, which may be itself.
type voter struct {
	id   uint64
	down bool
	// A voter that announces nothing counts as having room: it may be etcd, which writes until its volume is full.
	announce.Space
}

type voters []voter

func (vs voters) quorum() int { return len(vs)/2 + 1 }

// needAlarm reports whether too few voters have room to commit. A voter that is down counts as having room until some
// volume is critical, so that a restart beside a nearly full member does not stop the writes.
func (vs voters) needAlarm() bool {
	critical := slices.ContainsFunc(vs, func(v voter) bool { return v.Critical })
	low, able := 0, 0
	for _, v := range vs {
		switch {
		case v.Low:
			low++
		case !v.down || !critical:
			able++
		}
	}
	return low > 0 && able < vs.quorum()
}

// room returns the bytes of entries that a quorum can take without using its reserves.
func (vs voters) room() int64 {
	if len(vs) == 0 {
		return 0
	}
	rooms := make([]int64, len(vs))
	for i, v := range vs {
		rooms[i] = v.RoomBytes
	}
	slices.Sort(rooms)
	return rooms[len(vs)-vs.quorum()]
}

// low returns the IDs of the voters that are low on space.
func (vs voters) low() (ids []uint64) {
	for _, v := range vs {
		if v.Low {
			ids = append(ids, v.id)
		}
	}
	return ids
}
