package restorable

import (
	"slices"
	"time"

	"sluice/runtime/backup/archive/saved"
)

// listingDelayMax is how long a store may take to list a new object.
const listingDelayMax = time.Minute

// upload is an entry that the uploader has announced as archived, and that the founder must therefore find. The
// members' endpoints cannot be compared instead, because several gateways may lead to one store.
type upload struct {
	timeline string
	index    uint64
	due      time.Time // a listing that begins at this time or later must have it
}

// next returns the upload to look for after a listing: u while that is missing, and otherwise the cluster's newest.
func (u upload) next(states []saved.State, cluster Cluster, now time.Time) upload {
	if cluster.Archived != 0 { // it falls if the uploader finds that objects were lost
		u.index = min(u.index, cluster.Archived)
	}
	listed := slices.ContainsFunc(states, func(s saved.State) bool { return s.Timeline == u.timeline && s.Index >= u.index })
	if listed || u.index == 0 || u.timeline != cluster.Timeline {
		return upload{timeline: cluster.Timeline, index: cluster.Archived, due: now.Add(listingDelayMax)}
	}
	return u
}
