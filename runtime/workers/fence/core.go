package fence

import (
	"slices"
	"time"
)

// core decides whether a member is fenced and what its marker says.
type core struct {
	clusterID, memberID uint64

	fenced bool
	marker Marker
	dirty  bool // the file does not hold marker yet
}

// adopt takes over the marker found at startup. It returns false if the marker describes data that is gone: the
// member has just created its log, or the marker names another member or cluster.
func (c *core) adopt(m Marker, existing bool) bool {
	foreign := m.ClusterID != 0 && m.ClusterID != c.clusterID || m.MemberID != 0 && m.MemberID != c.memberID
	if foreign || !existing {
		return false
	}
	c.fenced, c.marker = true, m
	return true
}

// raise fences the member and reports whether anything changed. The first reason stands, unless the new one stops the
// member or the first one was no verdict against the current data.
func (c *core) raise(now time.Time, reason Reason, detail string) bool {
	provisional := c.marker.Precautionary() || c.marker.Reason == Unreadable
	verdict := !Marker{Reason: reason, Detail: detail}.Precautionary()
	replaces := provisional && (verdict || reason != c.marker.Reason) || reason == MembershipDiffers && !c.mustStop()
	if c.fenced && !replaces {
		return false
	}
	c.fenced, c.dirty = true, true
	c.marker.Reason, c.marker.Detail, c.marker.Time = reason, detail, now
	c.marker.ClusterID, c.marker.MemberID = c.clusterID, c.memberID
	return true
}

// setPeers keeps the marker's peers current. It leaves an unreadable marker alone, which a newer release may need.
func (c *core) setPeers(peers []Peer) {
	same := slices.EqualFunc(peers, c.marker.Peers, func(a, b Peer) bool {
		return a.ID == b.ID && slices.Equal(a.URLs, b.URLs)
	})
	if c.fenced && c.marker.Reason != Unreadable && len(peers) > 0 && !same {
		c.marker.Peers, c.dirty = peers, true
	}
}

func (c *core) lift() { c.fenced, c.marker, c.dirty = false, Marker{}, false }

// mustStop reports whether the member may not take part in raft.
func (c *core) mustStop() bool { return c.marker.Reason == MembershipDiffers }
