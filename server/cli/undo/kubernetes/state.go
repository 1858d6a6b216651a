package kubernetes

import (
	"bytes"
	"iter"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

type object struct {
	location
	metadata
	binding // of a volume
	kv      *mvccpb.KeyValue
	content []byte // its value, decompressed
}

// sameAs compares UIDs, or else the encrypted values.
func (o *object) sameAs(other *object) bool {
	return o.readable() && o.uid == other.uid || bytes.Equal(o.kv.Value, other.kv.Value)
}

// State holds the objects of a namespace at one revision, and the objects outside it that they depend on.
type State struct {
	namespace Namespace
	inside    []*object // in key order, without events
	outside   []*object // in key order
	byPlace   map[location]*object
	// clusterScoped has every such object, without its value, because any of them can be an owner.
	clusterScoped map[location]metadata
	survey        *Survey
}

// Read takes all keys with the namespace's Prefix in key order, and keeps those that Plan needs.
func (n Namespace) Read(records iter.Seq2[*mvccpb.KeyValue, error]) (*State, error) {
	s := &State{namespace: n, byPlace: map[location]*object{}, clusterScoped: map[location]metadata{}}
	s.survey = NewSurvey(n.prefix)
	var otherClusters [][]byte // longer prefixes that have a Namespace object of this name
	namespaceSuffix := []byte(namespaces + "/" + n.name)
	for kv, err := range records {
		if err != nil {
			return nil, err
		}
		s.survey.Add(kv)
		prefix, found := bytes.CutSuffix(kv.Key, namespaceSuffix)
		if found && len(prefix) > len(n.prefix) && bytes.HasSuffix(prefix, []byte("/")) {
			otherClusters = append(otherClusters, prefix)
		}
		place, ok := n.locate(kv.Key)
		foreign := place.namespace != "" && place.namespace != n.name
		if !ok || place.resource == events || foreign && place.resource != services {
			continue
		}
		content := unwrap(kv.Value)
		o := &object{location: place, metadata: readMetadata(content), kv: kv, content: content}
		if place.resource == volumes {
			o.binding = readBinding(content)
		}
		if place.namespace == "" {
			s.clusterScoped[place] = o.metadata
		}
		switch {
		case place.namespace == n.name:
			s.inside = append(s.inside, o)
		case string(kv.Key) == n.Key() || n.owns(o) ||
			slices.Contains([]string{addresses, definitions, services, volumes}, place.resource):
			s.outside = append(s.outside, o)
		default:
			continue
		}
		s.byPlace[place] = o
	}
	s.inside = slices.DeleteFunc(s.inside, func(o *object) bool {
		holds := func(prefix []byte) bool { return bytes.HasPrefix(o.kv.Key, prefix) }
		return o.nested && slices.ContainsFunc(otherClusters, holds)
	})
	return s, nil
}

// owns reports whether the Namespace object is an owner of o.
func (n Namespace) owns(o *object) bool { return slices.ContainsFunc(o.owners, n.is) }

func (n Namespace) is(reference owner) bool {
	return reference.Kind == "Namespace" && reference.Name == n.name
}

// self returns the Namespace object, or nil.
func (s *State) self() *object {
	return s.byPlace[location{resource: namespaces, name: s.namespace.name}]
}

// all returns the objects of a resource that are outside the namespace.
func (s *State) all(resource string) []*object {
	return slices.DeleteFunc(slices.Clone(s.outside), func(o *object) bool { return o.resource != resource })
}

// Creation returns the revision that created the Namespace object, which must exist, and its creation timestamp. The
// latter is zero if the object is encrypted.
func (s *State) Creation() (revision int64, at time.Time) {
	return s.self().kv.CreateRevision, s.self().created
}

// IsSelf reports whether kv is a record of the same Namespace object, which must exist. A revert keeps its UID.
func (s *State) IsSelf(kv *mvccpb.KeyValue) bool {
	return s.self().readable() && s.self().uid == readMetadata(kv.GetValue()).uid
}
