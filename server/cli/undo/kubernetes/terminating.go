package kubernetes

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Terminating takes the record of an object, which may be nil, and reports whether Kubernetes is deleting it.
func Terminating(kv *mvccpb.KeyValue) bool { return readMetadata(kv.GetValue()).terminating }

// Terminating reports whether Kubernetes is deleting the namespace.
func (s *State) Terminating() bool { return s.self() != nil && s.self().terminating }

// Urgent names the volumes that can still be saved, and what keeps a terminating namespace. It needs no past.
func (s *State) Urgent() []Note {
	notes := s.endangered()
	if !s.Terminating() {
		return notes
	}
	if all := slices.Concat(s.self().finalizers, specFinalizers(s.self())); len(all) > 0 {
		notes = append(notes, Note{s.self().kv.Key, Blocks, "it waits for the finalizer " + strings.Join(all, ", ")})
	}
	for _, o := range s.inside {
		var reason string
		switch {
		case o.nested && o.declaredNamespace != o.namespace:
			continue
		case len(o.finalizers) > 0:
			reason = "it waits for the finalizer " + strings.Join(o.finalizers, ", ")
		case o.resource == pods && o.terminating:
			reason = "it waits for its node to confirm that it has stopped"
		case !o.readable():
			reason = "it is encrypted, and may have a finalizer"
		default:
			continue
		}
		notes = append(notes, Note{o.kv.Key, Blocks, reason})
	}
	return notes
}

// specFinalizers returns those of a Namespace object's spec, except for the one that waits for its contents.
func specFinalizers(namespace *object) []string {
	const fieldSpecFinalizers = 1
	all := fromJSON[struct{ Spec struct{ Finalizers []string } }](namespace.kv.Value).Spec.Finalizers
	if fields, ok := fromProtobuf(namespace.kv.Value); ok {
		all = fields.child(fieldSpec).texts(fieldSpecFinalizers)
	}
	return slices.DeleteFunc(all, func(name string) bool { return name == "kubernetes" })
}

// afterDeletion returns the state once the namespace is gone.
func (s *State) afterDeletion() *State {
	after := *s
	after.inside, after.byPlace = nil, maps.Clone(s.byPlace)
	maps.DeleteFunc(after.byPlace, func(place location, o *object) bool {
		return o == s.self() || place.namespace == s.namespace.name
	})
	return &after
}

// runByKubernetes reports whether a finalizer belongs to a controller of Kubernetes, and so to no workload.
func runByKubernetes(finalizer string) bool {
	domain, _, _ := strings.Cut(finalizer, "/")
	return slices.Contains([]string{"foregroundDeletion", "orphan", "kubernetes.io", "batch.kubernetes.io",
		"service.kubernetes.io"}, domain)
}

// pendingFinalizer describes the finalizers of a live object that a workload might run. It is empty if there are none.
func (p *planner) pendingFinalizer(live *object) string {
	if live.terminating {
		if foreign := slices.DeleteFunc(slices.Clone(live.finalizers), runByKubernetes); len(foreign) > 0 {
			return "the finalizer " + strings.Join(foreign, ", ")
		}
		return ""
	}
	// An encrypted custom resource that has changed and has outlived its namespace was marked for deletion.
	old, self := p.past.byPlace[live.location], p.now.self()
	if _, custom := live.definition(); custom && !live.readable() && old != nil &&
		old.kv.CreateRevision == live.kv.CreateRevision && !bytes.Equal(old.kv.Value, live.kv.Value) &&
		(self == nil || self.kv.CreateRevision > p.past.self().kv.CreateRevision) {
		return "a finalizer that encryption hides"
	}
	return ""
}

// endangeredByWorkloads returns an object that should return, but whose deletion is pending. Its operator may be any of
// the workloads, and would delete what the object stands for outside the cluster.
func (p *planner) endangeredByWorkloads() *object {
	for _, live := range p.now.inside {
		if old := p.past.byPlace[live.location]; old != nil && !old.terminating && p.pendingFinalizer(live) != "" {
			return live
		}
	}
	return nil
}

func isWorkload(o *object) bool {
	return slices.Contains([]string{
		"controllers", "cronjobs", "daemonsets", "deployments", "jobs", pods, "replicasets", "statefulsets",
	}, o.resource)
}

// checkFinalizers warns of the pending finalizers of objects that are not meant to return.
func (p *planner) checkFinalizers(created []*object) {
	if !slices.ContainsFunc(created, isWorkload) {
		return
	}
	for _, live := range p.now.inside {
		if finalizer := p.pendingFinalizer(live); finalizer != "" {
			p.note(live, Check, "it is being deleted, and a workload that returns may run %s", finalizer)
		}
	}
}
