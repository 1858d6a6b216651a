package kubernetes

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// guard decides whether the API server can read an old value. One value that it cannot read fails every list of its
// resource, and keeps a restarted API server from becoming ready.
type guard struct {
	past, now *Survey
	insist    bool                          // report such a value as Check instead of Lost
	written   map[location]*mvccpb.KeyValue // the definitions that the revert writes
	parsed    map[*mvccpb.KeyValue]definition
}

func newGuard(past, now *Survey, insist bool) *guard {
	return &guard{past, now, insist, map[location]*mvccpb.KeyValue{}, map[*mvccpb.KeyValue]definition{}}
}

// doubt is the reason why a value may be unreadable. It is zero if there is none.
type doubt struct {
	verdict Verdict
	reason  string
}

func (g *guard) unreadable(format string, args ...any) doubt {
	reason := fmt.Sprintf(format, args...)
	if g.insist {
		return doubt{Check, reason + "; list the resource afterwards"}
	}
	return doubt{Lost, reason + "; if the API server can read it, add --allow-unreadable"}
}

// worse prefers the first of two equal doubts.
func worse(a, b doubt) doubt {
	if a.verdict == "" || a.verdict != Lost && b.verdict == Lost {
		return b
	}
	return a
}

func (g *guard) judge(place location, value []byte) doubt {
	return worse(g.judgeEncoding(place, value), g.judgeVersion(place, apiVersion(value)))
}

// judgeEncoding judges a value's format, encryption and compression.
func (g *guard) judgeEncoding(place location, value []byte) doubt {
	const compressed = "it is compressed, which needs Kubernetes 1.38, and no live object is"
	key := keyName(value)
	d := g.judgeKey(place, key)
	switch {
	case key == unencrypted && apiVersion(value) == "" && !readMetadata(value).readable():
		return g.unreadable("its encoding is unknown or damaged")
	case !isFrame(value) || g.now.compresses:
		return d
	case g.now.sameServers(g.past):
		return worse(d, doubt{Check, compressed})
	}
	return worse(d, g.unreadable(compressed))
}

// judgeKey trusts a key that a live object of the same resource has. Without such an object, it looks for signs of a
// new configuration.
func (g *guard) judgeKey(place location, key string) doubt {
	const probe = "create one to show which key the API server has"
	what := "it is encrypted with " + key
	if key == unencrypted {
		what = "it is not encrypted"
	}
	if peers := g.now.resources[place.resource]; peers != nil {
		if peers.byKey[key] > 0 {
			return doubt{}
		}
		return g.unreadable("%s, but the live objects of its resource use %s", what, names(peers.byKey))
	}
	used := g.now.usesKey(func(name string) bool { return name == key })
	restarted := g.now.startedSince(g.past)
	switch {
	case key == unencrypted && g.now.knownPlain():
		return doubt{}
	case restarted && (!used || place.resource == secrets && key == unencrypted):
		return g.unreadable("%s, an API server has started since, and its resource has no live object: %s", what, probe)
	case key == unencrypted && g.now.Encrypts() && !g.past.Encrypts():
		return g.unreadable("%s, encryption was turned on since, and its resource has no live object: %s", what, probe)
	case key == unencrypted:
		return doubt{}
	case !used && g.now.Encrypts():
		return g.unreadable("%s, which no live object uses, and its resource has none: %s", what, probe)
	}
	return doubt{Check, what + ", and its resource has no live object to show that the API server still has this key"}
}

func names(counts map[string]int) string {
	return strings.Join(slices.Sorted(maps.Keys(counts)), ", ")
}

// judgeVersion takes an empty version for an encrypted value.
func (g *guard) judgeVersion(place location, version string) doubt {
	at, custom := place.definition()
	was, live := g.past.definitions[at], cmp.Or(g.written[at], g.now.definitions[at])
	peers := g.now.resources[place.resource]
	inUse := version != "" && peers != nil && peers.byVersion[version] > 0
	switch {
	case !custom || was == nil && live == nil:
		return g.judgeBuiltIn(version, peers)
	case live == nil:
		return doubt{Check, "its CustomResourceDefinition is gone; revert that too, or install one with its versions"}
	case was != nil && bytes.Equal(was.Value, live.Value):
		return doubt{}
	}
	known, candidates := g.definition(live).versions, []string{versionName(version)}
	if version == "" {
		candidates = g.definition(was).stored
	}
	if len(known) == 0 || len(candidates) == 0 {
		if inUse && g.written[at] == nil {
			return doubt{}
		}
		return g.unreadable("its CustomResourceDefinition has changed, and encryption hides the versions")
	}
	for _, name := range candidates {
		if !slices.Contains(known, name) {
			return g.unreadable("it %s stored as %s, but its CustomResourceDefinition has only %s",
				certainly(version != ""), name, strings.Join(known, ", "))
		}
	}
	return doubt{}
}

func certainly(sure bool) string {
	if sure {
		return "is"
	}
	return "may be"
}

func versionName(apiVersion string) string { return apiVersion[strings.LastIndex(apiVersion, "/")+1:] }

// judgeBuiltIn relies on the policy of Kubernetes to keep decoding every version that it has stored, except for alpha
// versions.
func (g *guard) judgeBuiltIn(version string, peers *encodings) doubt {
	alpha := strings.Contains(versionName(version), "alpha")
	switch {
	case version == "" || peers != nil && peers.byVersion[version] > 0:
	case alpha && (peers != nil || g.now.startedSince(g.past)):
		return g.unreadable("it is stored as %s, which no live object uses and an upgrade may have removed", version)
	case peers != nil && peers.byVersion[""] == 0:
		return doubt{Check, fmt.Sprintf("it is stored as %s, but the live objects of its resource use %s",
			version, names(peers.byVersion))}
	}
	return doubt{}
}

// judgeDefinition checks that an old CustomResourceDefinition has the versions of the custom resources that stay.
func (g *guard) judgeDefinition(place location, kv *mvccpb.KeyValue, staying map[string]int) doubt {
	known := g.definition(kv).versions
	for _, version := range slices.Sorted(maps.Keys(staying)) {
		candidates := []string{versionName(version)}
		if version == "" {
			candidates = g.definition(g.now.definitions[place]).stored
		}
		switch {
		case staying[version] <= 0:
		case version == "" && g.now.definitions[place] == nil: // they were left behind by this definition
		case len(known) == 0 || len(candidates) == 0:
			return g.unreadable("encryption hides whether it has the versions of the live custom resources")
		default:
			for _, name := range candidates {
				if !slices.Contains(known, name) {
					return g.unreadable("it lacks version %s, which a live custom resource %s stored as",
						name, certainly(version != ""))
				}
			}
		}
	}
	return doubt{}
}

// definition is the part of a CustomResourceDefinition that names versions. It is zero if the value is encrypted.
type definition struct{ versions, stored []string }

func (g *guard) definition(kv *mvccpb.KeyValue) definition {
	if _, done := g.parsed[kv]; !done {
		g.parsed[kv] = readDefinition(kv.GetValue())
	}
	return g.parsed[kv]
}

// readDefinition reads JSON, which is how the API server stores this resource.
func readDefinition(value []byte) definition {
	parsed := fromJSON[struct {
		Spec   struct{ Versions []struct{ Name string } }
		Status struct{ StoredVersions []string }
	}](value)
	d := definition{stored: parsed.Status.StoredVersions}
	for _, version := range parsed.Spec.Versions {
		d.versions = append(d.versions, version.Name)
	}
	return d
}
