package kubernetes

import (
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// depthLast is beyond any real chain of owners.
	depthLast = 100
	// depthNamespace puts the Namespace object after everything that it does not own.
	depthNamespace = 2 * depthLast
)

// assumedDepth places an object whose owners are unreadable: custom resources own workloads, and both own the rest.
func assumedDepth(o *object) int {
	switch _, custom := o.definition(); {
	case custom:
		return 0
	case slices.Contains([]string{"cronjobs", "daemonsets", "deployments", "statefulsets"}, o.resource):
		return 1
	}
	return depthLast
}

// rank orders objects of the same depth, so that an object is there before another one uses it. Kubernetes deletes a
// token Secret whose service account is missing.
func rank(o *object) int {
	switch o.resource {
	case serviceAccounts:
		return 0
	case claims, "configmaps", "limitranges", "networkpolicies", "secrets":
		return 1
	}
	return 2
}

// stages groups objects by depth.
//
// The garbage collector remembers the UIDs of deleted owners. If it sees a dependent before its owner, it checks that
// owner's own owners against this memory, and deletes it. So an object that has both owners and dependents must be seen
// before the latter are written. Depth 0 has no owners, and shares a stage with depth 1.
func (p *planner) stages(objects []*object) (stages [][]*mvccpb.KeyValue) {
	objects = slices.SortedStableFunc(slices.Values(objects), func(a, b *object) int {
		return cmp.Or(p.fates[a].depth-p.fates[b].depth, rank(a)-rank(b))
	})
	stageDepth := 0
	for _, o := range objects {
		if depth := max(p.fates[o].depth, 1); depth > stageDepth {
			stages, stageDepth = append(stages, nil), depth
		}
		stages[len(stages)-1] = append(stages[len(stages)-1], o.kv)
	}
	return stages
}
