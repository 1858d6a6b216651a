package kubernetes

import (
	"bytes"
	"maps"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Write replaces Now by Target. Either is nil if the key does not exist.
type Write struct{ Now, Target *mvccpb.KeyValue }

// CheckWrites judges a revert of chosen keys. A write with a Lost note must be left out, because the API server could
// not read the result. With insist, these notes are Check instead.
func CheckWrites(past, now *Survey, writes []Write, insist bool) (notes []Note) {
	g := newGuard(past, now, insist)
	replaced := map[string][]string{} // by resource, the versions of the live objects that are overwritten or deleted
	for _, w := range writes {
		place, ok := now.root.locate(w.Now.GetKey())
		if ok && (w.Target == nil || g.judgeEncoding(place, w.Target.Value).verdict != Lost) {
			replaced[place.resource] = append(replaced[place.resource], apiVersion(w.Now.Value))
		}
	}
	// Definitions come first, because a custom resource must fit the one that it will have.
	for _, ofDefinitions := range []bool{true, false} {
		for _, w := range writes {
			place, ok := now.root.locate(w.Target.GetKey())
			if !ok || (place.resource == definitions) != ofDefinitions || now.isForeign(place, w.Target.Value) ||
				place.resource == apiServers || place.resource == ranges {
				continue
			}
			d := g.judge(place, w.Target.Value)
			if ofDefinitions {
				d = worse(d, g.judgeDefinition(place, w.Target, now.versionsWithout(place.defined(), replaced)))
				if d.verdict != Lost {
					g.written[place] = w.Target
				}
			}
			if (ofDefinitions || place.resource == namespaces) && readMetadata(w.Target.Value).terminating {
				d = worse(d, doubt{Check, "it was already being deleted then, so Kubernetes deletes it again"})
			}
			if d.verdict != "" {
				notes = append(notes, Note{w.Target.Key, d.verdict, d.reason})
			}
		}
	}
	return sorted(notes)
}

// isForeign recognizes another application's text. Only the prefix "/" is taken to be shared with others, and only
// where it has no live object.
func (s *Survey) isForeign(place location, value []byte) bool {
	if s.root.prefix != "/" || IsObject(value) || !utf8.Valid(value) || bytes.ContainsRune(value, 0) {
		return false
	}
	live := s.resources[place.resource]
	return live == nil || len(live.byVersion) == 1 && live.byVersion[""] == live.byKey[unencrypted]
}

// versionsWithout counts the objects of a resource by version, apart from the replaced ones.
func (s *Survey) versionsWithout(resource string, replaced map[string][]string) map[string]int {
	if s.resources[resource] == nil {
		return nil
	}
	counts := maps.Clone(s.resources[resource].byVersion)
	for _, version := range replaced[resource] {
		counts[version]--
	}
	return counts
}
