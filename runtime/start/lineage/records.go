package lineage

import (
	"encoding/json"
	"maps"
)

// recordsMax bounds the records that a member keeps or accepts. Those of removed members are dropped.
const recordsMax = 256

// directoryID tells apart the data directories that one member ID has had.
type directoryID uint32

// unidentified is the ID of every directory that had data before it had a record.
const unidentified directoryID = 0

// claim is what a member tells its peers. Its JSON keys are a peer protocol and a stored format.
type claim struct {
	Member    uint64      `json:"member"`
	Directory directoryID `json:"directory"`
	// Served has the directory from which each member has served clients, by member ID.
	Served map[uint64]directoryID `json:"served,omitempty"`

	Revision  int64 `json:"revision,omitempty"`
	HasQuorum bool  `json:"hasQuorum,omitempty"` // confirmed just now
}

func (c claim) encode() string {
	encoded, err := json.Marshal(c)
	if err != nil {
		panic("lineage: encode claim: " + err.Error()) // it holds only numbers
	}
	return string(encoded)
}

// decodeClaim returns false for the empty text of etcd or an older release, and for a malformed one.
func decodeClaim(encoded string) (c claim, ok bool) {
	err := json.Unmarshal([]byte(encoded), &c)
	return c, err == nil && c.Member != 0 && len(c.Served) <= recordsMax
}

// hasServed reports whether the member has served clients from its current directory.
func (c claim) hasServed() bool {
	directory, ok := c.Served[c.Member]
	return ok && directory == c.Directory
}

// disowns reports whether c remembers the member of other with a different directory than it has now.
func (c claim) disowns(other claim) bool {
	remembered, ok := c.Served[other.Member]
	return ok && other.Directory != unidentified && other.Directory != remembered
}

// conflicts reports whether the two members belong to different clusters, or one has lost its data. It is symmetric.
func (c claim) conflicts(other claim) bool {
	for member, ours := range c.Served {
		if theirs := other.Served[member]; ours != unidentified && theirs != unidentified && ours != theirs {
			return true
		}
	}
	return c.disowns(other) || other.disowns(c)
}

// learn adds the records about other members that c lacks, and drops those of removed members.
func (c *claim) learn(records map[uint64]directoryID, removed func(uint64) bool) {
	maps.DeleteFunc(c.Served, func(member uint64, _ directoryID) bool { return removed(member) })
	for member, directory := range records {
		if _, known := c.Served[member]; !known && member != c.Member && !removed(member) && len(c.Served) < recordsMax {
			c.Served[member] = directory
		}
	}
}
