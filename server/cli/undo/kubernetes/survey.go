package kubernetes

import (
	"bytes"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// apiServers has a key for each running API server, which creates it anew at each start.
const apiServers = "masterleases"

// systemNamespace exists in every cluster, and cannot be deleted through the API.
const systemNamespace = "kube-system"

// apiServerPods is the prefix of the API servers' own pods.
const apiServerPods = pods + "/" + systemNamespace + "/kube-apiserver-"

// Marker returns a key that exists if an API server has this prefix, which ends with a slash.
func Marker(prefix string) string { return prefix + namespaces + "/" + systemNamespace }

// Survey records how the objects of a cluster are encoded at one revision. The store does not have the API server's
// configuration, so this is the only evidence of what the API server can read.
type Survey struct {
	root        Namespace // without a name
	resources   map[string]*encodings
	definitions map[location]*mvccpb.KeyValue
	starts      []int64 // the revision at which each API server started
	founded     int64   // the revision that created the system namespace
	plainPods   []bool  // for each API server's pod, whether it shows that the server has no encryption
	compresses  bool    // an object is in a valid frame
}

// encodings counts the objects of a resource.
type encodings struct{ byKey, byVersion map[string]int }

// NewSurvey takes the prefix of the API server's keys, with its final slash.
func NewSurvey(prefix string) *Survey {
	return &Survey{
		root: Namespace{prefix: prefix}, resources: map[string]*encodings{},
		definitions: map[location]*mvccpb.KeyValue{},
	}
}

// Add records a key.
func (s *Survey) Add(kv *mvccpb.KeyValue) {
	place, ok := s.root.locate(kv.Key)
	switch {
	case !ok || place.resource == ranges: // the API server's own records, which are no objects
		return
	case place.resource == apiServers:
		s.starts = append(s.starts, kv.CreateRevision)
		return
	case place.resource == definitions:
		s.definitions[place] = kv
	case string(kv.Key) == Marker(s.root.prefix):
		s.founded = kv.CreateRevision
	case strings.HasPrefix(string(kv.Key), s.root.prefix+apiServerPods):
		s.plainPods = append(s.plainPods, lacksEncryptionFlag(unwrap(kv.Value)))
	}
	if s.resources[place.resource] == nil {
		s.resources[place.resource] = &encodings{map[string]int{}, map[string]int{}}
	}
	s.resources[place.resource].byKey[keyName(kv.Value)]++
	version := apiVersion(kv.Value)
	s.resources[place.resource].byVersion[version]++
	s.compresses = s.compresses || isFrame(kv.Value) && version != ""
}

// Context returns the prefixes that every survey needs, apart from those of the written resources.
func (s *Survey) Context() []string {
	return []string{s.root.prefix + definitions + "/", s.root.prefix + apiServers + "/", Marker(s.root.prefix)}
}

// Evidence returns the prefixes of the live objects that show whether a write of kv is safe.
func (s *Survey) Evidence(kv *mvccpb.KeyValue) (prefixes []string) {
	place, ok := s.root.locate(kv.Key)
	if !ok {
		return nil
	}
	if place.resource == definitions {
		prefixes = append(prefixes, s.root.prefix+place.defined()+"/")
	}
	return append(prefixes, s.root.prefix+place.resource+"/")
}

// NeedsAll reports whether only other resources can show that a write of kv is safe.
func (s *Survey) NeedsAll(kv *mvccpb.KeyValue) bool {
	place, ok := s.root.locate(kv.Key)
	return ok && (s.resources[place.resource] == nil || isFrame(kv.Value) && !s.compresses)
}

// usesKey reports whether any object has a key for which match is true.
func (s *Survey) usesKey(match func(name string) bool) bool {
	for _, e := range s.resources {
		for name := range e.byKey {
			if match(name) {
				return true
			}
		}
	}
	return false
}

// Encrypts reports whether any object is encrypted.
func (s *Survey) Encrypts() bool {
	return s.usesKey(func(name string) bool { return name != unencrypted })
}

// lacksEncryptionFlag reports whether pod mirrors a static pod, as kubeadm creates, and has the API server's flags but
// none for encryption.
func lacksEncryptionFlag(pod []byte) bool {
	has := func(text string) bool { return bytes.Contains(pod, []byte(text)) }
	return has("kubernetes.io/config.mirror") && has("--etcd-servers") && !has("encryption-provider-config")
}

// knownPlain reports whether the pods of all running API servers show that they have no encryption.
func (s *Survey) knownPlain() bool {
	return len(s.plainPods) >= max(len(s.starts), 1) && !slices.Contains(s.plainPods, false) && !s.Encrypts()
}

// startedSince reports whether an API server has started since past. If all keys were deleted meanwhile, the API
// servers have created theirs again without a restart, so it cannot tell.
func (s *Survey) startedSince(past *Survey) bool {
	return s.founded == past.founded &&
		slices.ContainsFunc(s.starts, func(start int64) bool { return !slices.Contains(past.starts, start) })
}

// sameServers reports whether the running API servers are known to have run at past already.
func (s *Survey) sameServers(past *Survey) bool {
	return len(s.starts) > 0 && s.founded == past.founded && !s.startedSince(past)
}
