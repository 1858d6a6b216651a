package status

import (
	"errors"
	"slices"
	"strings"
	"time"

	"sluice/internal/condition"
	"sluice/server/access/redact"
	"sluice/server/admin/adminclient"
	"sluice/server/report"
)

// merge returns the view of the first endpoint that has one, with findings about the others.
func merge(responses []response) *report.Cluster {
	i := slices.IndexFunc(responses, func(r response) bool { return r.err == nil })
	if i < 0 {
		var failures []string
		var list []condition.Condition
		for _, r := range responses {
			list = append(list, r.joining()...)
			if r.joining() == nil {
				failures = append(failures, r.failure())
			}
		}
		list = append(list, condition.If(len(failures) > 0, condition.Unreachable.Bad(
			"No member has reported the cluster's status: %s", strings.Join(failures, "; ")))...)
		return &report.Cluster{At: time.Now(), Members: []report.Member{}, Findings: list}
	}
	first := responses[i]
	c := first.report.Cluster
	list := slices.Clone(c.Findings)
	for _, r := range slices.Delete(responses, i, i+1) {
		found := r.judge(first)
		list = append(list, found...)
		if r.err == nil && (len(found) == 0 || found[0].Kind != condition.OtherCluster) {
			list = r.addOwn(list, c)
		}
	}
	condition.Sort(list)
	c.Findings = list
	if len(list) > 0 {
		c.Summary = ""
	}
	return c
}

func (r response) failure() string { return redact.Text(strings.ReplaceAll(r.err.Error(), "\n", "; ")) }

// joining returns the explanation of a member that has no data yet.
func (r response) joining() []condition.Condition {
	if e, ok := errors.AsType[adminclient.JoiningError](r.err); ok {
		return []condition.Condition{*e.Condition}
	}
	return nil
}

// judge compares an endpoint with the one whose view is shown.
func (r response) judge(first response) []condition.Condition {
	const split = "Clients that use both write to separate stores."
	switch {
	case r.joining() != nil:
		return r.joining()
	case r.proxy && r.cluster == "":
		return nil
	case r.err != nil && r.cluster == "":
		listed := slices.ContainsFunc(first.report.Cluster.Members, func(m report.Member) bool {
			return strings.HasSuffix(m.ClientURL, "://"+r.host)
		})
		return condition.If(!listed || !errors.Is(r.err, adminclient.ErrUnsupported), // else etcd without its gateway
			condition.Endpoint.Bad("The endpoint %s fails: %s", r.endpoint, r.failure()))
	case r.cluster != first.cluster:
		return condition.If(true, condition.OtherCluster.Bad("%s belongs to the cluster %s, but %s to %s. %s",
			r.endpoint, r.cluster, first.endpoint, first.cluster, split))
	case r.separateFrom(first) || first.separateFrom(r):
		return condition.If(true, condition.OtherCluster.Bad("%s and %s have the same cluster ID, but belong to "+
			"separate clusters: one is a restored copy, or each was first started alone. %s", r.endpoint, first.endpoint, split))
	}
	return condition.If(r.err == nil && r.report.Cluster.Leader == "" && first.report.Cluster.Leader != "",
		condition.Endpoint.Bad("The endpoint %s knows no leader.", r.endpoint).See("there-is-no-leader"))
}

// separateFrom reports whether r's cluster lacks the other's member, or has another process for one of its member IDs.
func (r response) separateFrom(other response) bool {
	if r.report == nil {
		return false
	}
	if c := r.report.Cluster; c.Leader != "" && memberOf(c, other.self) == nil { // without a leader, its list may be old
		return true
	}
	if other.report == nil {
		return false
	}
	for id, a := range r.report.Tuning {
		if b := other.report.Tuning[id]; a != nil && b != nil && a.Instance != b.Instance {
			return true
		}
	}
	return false
}

// addOwn replaces what the shown cluster has heard from r's member with that member's own list. It is there even if
// the peers cannot reach the member, and it may name keys.
func (r response) addOwn(list []condition.Condition, shown *report.Cluster) []condition.Condition {
	own, heard := conditionsOf(r.report.Cluster, r.self), conditionsOf(shown, r.self)
	if own == nil { // it runs etcd
		return list
	}
	// A member's condition becomes a finding with the same beginning.
	from := func(reported []condition.Condition) func(condition.Condition) bool {
		return func(f condition.Condition) bool {
			return slices.ContainsFunc(reported, func(c condition.Condition) bool {
				return c.Kind == f.Kind && c.Member == f.Member && strings.HasPrefix(f.Text, c.Text)
			})
		}
	}
	list = slices.DeleteFunc(list, func(f condition.Condition) bool { return f.Member == r.self && from(heard)(f) })
	for _, f := range r.report.Cluster.Findings {
		if from(own)(f) && !slices.ContainsFunc(list, f.Repeats) {
			list = append(list, f)
		}
	}
	return list
}

func memberOf(c *report.Cluster, id string) *report.Member {
	if i := slices.IndexFunc(c.Members, func(m report.Member) bool { return m.ID == id }); i >= 0 {
		return &c.Members[i]
	}
	return nil
}

func conditionsOf(c *report.Cluster, id string) []condition.Condition {
	if m := memberOf(c, id); m != nil && m.Figures != nil {
		return m.Figures.Conditions
	}
	return nil
}
