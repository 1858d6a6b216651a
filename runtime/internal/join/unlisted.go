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
func Unlisted(initialCluster string, voters []members.Member, down func(id uint64) bool) (found []condition.Condition) {
	for _, m := range voters {
		listed := slices.ContainsFunc(strings.Split(initialCluster, ","), func(entry string) bool {
			name, url, _ := strings.Cut(strings.TrimSpace(entry), "=")
			return name == m.Name || shareURL([]string{url}, m.PeerURLs)
		})
		if id := text.Hex(m.ID); !listed && down(m.ID) {
			found = append(found, condition.Unlisted.Warn("%s is down and not in --initial-cluster, but still counts as "+
				"a voter. If the cluster was made smaller, remove it; without a quorum, start it again first.",
				cmp.Or(m.Name, id)).Run("etcdctl member remove "+id))
		}
	}
	return found
}
