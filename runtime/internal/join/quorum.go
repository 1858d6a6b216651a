package join

import (
	"context"
	"slices"

	"sluice/stages/apply/members"
)

// ServesWithout reports whether peers show that their cluster works without this member: one of them leads it, or a
// majority of its voters responds and is about to elect one. Forcing this member would undo their newer writes.
func ServesWithout(ctx context.Context, t Transport, cluster uint64, peers []members.Member) bool {
	return hasQuorum(survey(ctx, t, peers, nil), cluster)
}

func hasQuorum(responses []response, cluster uint64) bool {
	views := slices.DeleteFunc(responses, func(r response) bool { return r.Cluster != cluster || len(r.Members) == 0 })
	if len(views) == 0 {
		return false
	}
	voters, present, _ := countVoters(views, nil)
	return present > voters/2 || slices.ContainsFunc(views, func(v response) bool { return v.Leads > 0 })
}
