package restore

import (
	"slices"

	"sluice/runtime/address"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// origin is what one member knows of its cluster. It is what etcd and Sluice report on their peer URLs.
type origin struct {
	self, cluster uint64
	members       []ask.Member
}

func (o origin) ids() (ids []uint64) {
	for _, m := range o.members {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return ids
}

func (o origin) urls() (urls []string) {
	for _, m := range o.members {
		urls = append(urls, address.URLs(m.PeerURLs)...)
	}
	slices.Sort(urls)
	return urls
}

// plain reports whether the cluster ID follows from the member IDs alone. That is so in a cluster that was founded
// empty or restored by another tool, until its membership changes. It is never so after Run.
func (o origin) plain() bool { return o.cluster == members.ClusterID(o.ids()) }

// unused reports whether the member has never seen a quorum.
func (o origin) unused() bool { return !slices.ContainsFunc(o.members, hasServed) }

func hasServed(m ask.Member) bool { return len(m.ClientURLs) > 0 }

// rival reports whether peer claims the same peer URLs for another cluster.
func (o origin) rival(peer origin) bool {
	return o.cluster != peer.cluster && slices.Equal(o.urls(), peer.urls())
}

// sameToken reports whether a rival was given the same cluster token.
func (o origin) sameToken(peer origin) bool { return slices.Equal(o.ids(), peer.ids()) }

// awaits reports whether the member at peer's URLs has never been part of o's cluster.
func (o origin) awaits(peer origin) bool {
	i := slices.IndexFunc(peer.members, func(m ask.Member) bool { return m.ID == peer.self })
	return i >= 0 && slices.ContainsFunc(o.members, func(m ask.Member) bool {
		return !hasServed(m) && sameURLs(m, peer.members[i])
	})
}

func sameURLs(a, b ask.Member) bool {
	return slices.ContainsFunc(address.URLs(a.PeerURLs), func(u string) bool {
		return slices.Contains(address.URLs(b.PeerURLs), u)
	})
}

// missed reports whether o has missed the restore that created peer.
//
// Two conditions keep a stray member from stopping a cluster. It cannot take the place of a member that has ever served
// there. And with another token it must be unused, which a leftover of an earlier cluster is not.
func (o origin) missed(peer origin) bool {
	return o.rival(peer) && o.plain() && !peer.plain() && o.awaits(peer) && (o.sameToken(peer) || peer.unused())
}

// outnumbered reports whether o has never had a quorum and cannot get one, because too many peers were restored
// differently. Peers with another token may be old members that have yet to be restored, so they count only against an
// empty store.
func (o origin) outnumbered(peers []origin, empty bool) bool {
	left := len(o.members)
	for _, peer := range peers {
		if o.rival(peer) && !peer.plain() && (o.sameToken(peer) || empty && o.plain()) {
			left--
		}
	}
	return o.unused() && left < len(o.members) && left <= len(o.members)/2
}
