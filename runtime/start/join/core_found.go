package join

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice/stages/apply/members"
)

// found decides in a round in which no contact has shown any data.
func (c *core) found(responses []response, before []members.Member) step {
	if c.founded {
		return waits("for a member with data, because a ConfigMap says that the cluster exists. If all data is lost, " +
			"set --initial-restore, unless you want an empty cluster. Then delete the ConfigMap whose name contains " +
			"-founded (for kubernetes.yaml, the key ETCD_INITIAL_CLUSTER_STATE), and the pods")
	}
	all := []applicant{c.self}
	var silent, unlisted []members.Member
	var causes []string
	for i, r := range responses {
		switch m := c.contacts[i]; {
		case r.err != nil && i >= c.listed:
			unlisted, causes = append(unlisted, m), append(causes, r.err.Error())
		case r.err != nil:
			silent, causes = append(silent, m), append(causes, r.err.Error())
		case i >= c.listed:
		case r.Empty == nil:
			return waits("for %s, which has joined cluster %x but has not received its data", describe(m), r.Cluster)
		default:
			if problem := c.disagreement(m, *r.Empty); problem != "" {
				return disagrees(m, problem)
			}
			a := *r.Empty
			a.PeerURLs = m.PeerURLs
			all = append(all, a)
		}
	}
	if len(causes) > 0 {
		s := awaitsResponse(silent, unlisted)
		s.detail = "Last errors: " + strings.Join(causes, "; ")
		return s
	}
	founder := slices.MinFunc(all, votersFirst)
	for i, a := range all[1:] {
		setting := ""
		switch founder.Name {
		case c.self.Name:
			setting = founder.Ignores(a.Founding)
		case a.Name:
			setting = founder.Ignores(c.self.Founding)
		}
		if setting != "" {
			return disagrees(c.contacts[i], "differs in "+setting+", which "+founder.Name+" needs as the first voter by name")
		}
	}
	if c.self.Name != founder.Name {
		return step{reason: "for " + founder.Name + " to found the cluster", detail: founder.Progress}
	}
	c.founders = firstMembers(all)
	if !slices.EqualFunc(c.founders, before, func(a, b members.Member) bool { return a.ID == b.ID }) {
		return step{}
	}
	return step{founders: c.founders, peers: all[1:]}
}

func awaitsResponse(silent, unlisted []members.Member) step {
	if len(silent) == 0 {
		return waits("for a response from %s, which is not in --initial-cluster but has had data. If that data is not "+
			"needed, restart the members that wait", describeAll(unlisted))
	}
	return waits("for a response from %s. A cluster is founded only when every member says that it has no data. "+
		"Start them with --initial-cluster-state=auto. If they have no data either, or if you take them out of "+
		"--initial-cluster and restart, the new cluster is empty unless --initial-restore is set", describeAll(silent))
}

func disagrees(m members.Member, problem string) step {
	return waits("to found a cluster, but %s %s. Correct that, and restart the member that you changed", describe(m), problem)
}

// disagreement says why this member and the empty contact m cannot found a cluster together, or returns "".
func (c *core) disagreement(m members.Member, a applicant) string {
	switch {
	case a.Name != m.Name:
		return fmt.Sprintf("has the --name %q", a.Name)
	case a.List != c.self.List:
		return "has another --initial-cluster, " + a.List
	case a.Proof != a.proof(c.token):
		return "has another --initial-cluster-token"
	}
	return ""
}

func votersFirst(a, b applicant) int {
	if (a.Role == "") != (b.Role == "") {
		return cmp.Compare(a.Role, b.Role)
	}
	return cmp.Compare(a.Name, b.Name)
}

// firstMembers returns the voters, and as many replicas and standbys as every member allows. The founder is all[0]. If
// even it has another role, all have the same settings and all vote.
func firstMembers(all []applicant) (list []members.Member) {
	room := slices.MinFunc(all, func(a, b applicant) int { return cmp.Compare(a.LearnersMax, b.LearnersMax) }).LearnersMax
	for _, a := range all {
		m := members.Member{ID: a.ID, Name: a.Name, PeerURLs: a.PeerURLs, IsLearner: a.Role != "" && all[0].Role == ""}
		if m.IsLearner {
			room--
			if room < 0 {
				continue
			}
		}
		list = append(list, m)
	}
	return list
}
