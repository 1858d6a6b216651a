package join

import (
	"cmp"
	"slices"
	"strings"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/stages/apply/members"
)

// Unlisted reports the voters that are down and missing from initialCluster. They are left behind when a cluster is
// made smaller without removing them, and still count towards the quorum.
//
// It also reports a list that the cluster has outgrown, so that the loss of a minority's disks could found another.
func Unlisted(initialCluster string, voters []members.Member, down func(id uint64) bool) (found []condition.Condition) {
	var missing []string
	for _, m := range voters {
		listed := slices.ContainsFunc(strings.Split(initialCluster, ","), func(entry string) bool {
			name, url, _ := strings.Cut(strings.TrimSpace(entry), "=")
			return name == m.Name || shareURL([]string{url}, m.PeerURLs)
		})
		if listed {
			continue
		}
		id := text.Hex(m.ID)
		missing = append(missing, cmp.Or(m.Name, id))
		if down(m.ID) {
			found = append(found, condition.Unlisted.Warn("%s is down and not in --initial-cluster, but still counts as "+
				"a voter. If the cluster was made smaller, remove it; without a quorum, start it again first.",
				cmp.Or(m.Name, id)).Run("etcdctl member remove "+id))
		}
	}
	return append(found, condition.If(len(voters) > 1 && 2*len(missing) >= len(voters) && len(found) == 0,
		condition.Unlisted.Warn("The --initial-cluster of {member} lacks %s, so it could found a second cluster after "+
			"the loss of its disk. Restart it with the full list.", strings.Join(missing, ", ")))...)
}
