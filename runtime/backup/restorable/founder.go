package restorable

import (
	"cmp"
	"fmt"
	"slices"

	"sluice/internal/condition"
	"sluice/runtime/workers/announce"
	"sluice/stages/apply/members"
)

// Member is a member of the running cluster. Its Status is zero if it announces none.
type Member struct {
	members.Member
	Status announce.Status
}

// Founder returns the member that would found the cluster after a total loss, or the zero Member. That is the first
// voter by name. A promoted standby or replica comes last, because it would start as a learner again.
func Founder(all []Member) Member {
	voters := slices.DeleteFunc(slices.Clone(all), func(m Member) bool { return m.IsLearner || m.Name == "" })
	if len(voters) == 0 {
		return Member{}
	}
	role := func(m Member) announce.Role {
		if m.Status.Role == announce.Voter {
			return ""
		}
		return m.Status.Role
	}
	return slices.MinFunc(voters, func(a, b Member) int {
		return cmp.Or(cmp.Compare(role(a), role(b)), cmp.Compare(a.Name, b.Name))
	})
}

// CheckSettings returns a finding if the member self is the founder, and would wait because a peer's settings differ.
// Unless one of the two has --initial-restore=latest, nobody expects the cluster to return by itself.
func CheckSettings(self uint64, all []Member) []condition.Condition {
	founder := Founder(all)
	own := founder.Status.Founding
	if founder.ID != self || own == nil {
		return nil
	}
	for _, m := range all {
		other := m.Status.Founding
		if other == nil || m.Name == "" || !own.Latest && !other.Latest {
			continue
		}
		if setting := own.Ignores(*other); setting != "" {
			return []condition.Condition{finding(fmt.Sprintf("{member} would wait, because it differs from %s in %s. "+
				"Give every member the same value", m.Name, setting))}
		}
	}
	return nil
}

// ClusterOf returns the state of a cluster that has reached revision.
func ClusterOf(revision int64, all []Member) Cluster {
	cluster := Cluster{Revision: revision}
	for _, m := range all {
		a := m.Status.Archive
		if a == nil {
			continue
		}
		if a.History > cluster.Timeline { // the members adopt the latest name
			cluster.Timeline, cluster.Archived = a.History, 0
		}
		if a.History == cluster.Timeline && a.Uploading { // only an uploader notices that objects were lost
			cluster.Archived = max(cluster.Archived, a.Index)
		}
	}
	return cluster
}
