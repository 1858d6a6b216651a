// Package kubernetes decides how to bring back a deleted namespace from the keys of a Kubernetes API server. It also
// keeps any revert from writing a value that the API server cannot read. It does no I/O, decodes only a few fields, and
// never changes a value.
//
// The controllers keep running, which sets the order of the writes:
//
//   - The Namespace object follows everything that it does not own. Until it exists, the API server refuses to create
//     or update anything in the namespace, so no controller can replace a Secret or a claim that is about to return.
//   - Owners precede their dependents, which the garbage collector would otherwise delete.
package kubernetes

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// The resources that have rules of their own, as they are spelled in keys.
const (
	addresses       = "ipaddresses"
	claims          = "persistentvolumeclaims"
	configMaps      = "configmaps"
	definitions     = "apiextensions.k8s.io/customresourcedefinitions"
	endpointSlices  = "endpointslices"
	events          = "events"
	namespaces      = "namespaces"
	pods            = "pods"
	ranges          = "ranges"
	secrets         = "secrets"
	serviceAccounts = "serviceaccounts"
	services        = "services/specs"
	volumes         = "persistentvolumes"
)

// DefaultPrefix is the default of kube-apiserver's --etcd-prefix.
const DefaultPrefix = "/registry"

// Namespace identifies the keys of one namespace.
type Namespace struct{ prefix, name string }

// NewNamespace takes the API server's --etcd-prefix and the namespace's name.
func NewNamespace(prefix, name string) (Namespace, error) {
	if !regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`).MatchString(name) {
		return Namespace{}, fmt.Errorf("%q is not a namespace name: expected up to 63 of a-z, 0-9 and '-'", name)
	}
	return Namespace{strings.TrimSuffix(path.Join("/", prefix), "/") + "/", name}, nil
}

func (n Namespace) String() string { return "namespace " + n.name }

// Prefix is the prefix of all keys of the API server.
func (n Namespace) Prefix() string { return n.prefix }

// Key is the key of the Namespace object.
func (n Namespace) Key() string { return n.prefix + namespaces + "/" + n.name }

// location is a key taken apart. The namespace of a cluster-scoped object is empty.
type location struct {
	resource, namespace, name string
	nested                    bool // the key has more parts than kube-apiserver writes, so the namespace is a guess
}

// locate splits a key of the form PREFIX/RESOURCE[/NAMESPACE]/NAME. Names have no slash. RESOURCE has two parts if it
// starts with an API group, which has a dot, or with "services". A longer key, as an aggregated API server may write,
// is located only if one of its inner parts is the namespace's name.
func (n Namespace) locate(key []byte) (_ location, ok bool) {
	rest, ok := strings.CutPrefix(string(key), n.prefix)
	parts := strings.Split(rest, "/")
	if len(parts) > 2 && (strings.Contains(parts[0], ".") || parts[0] == "services") {
		parts = append([]string{parts[0] + "/" + parts[1]}, parts[2:]...)
	}
	switch len(parts) {
	case 2:
		return location{resource: parts[0], name: parts[1]}, ok
	case 3:
		return location{resource: parts[0], namespace: parts[1], name: parts[2]}, ok
	}
	if last := len(parts) - 1; last > 2 && slices.Contains(parts[1:last], n.name) {
		return location{strings.Join(parts[:last], "/"), n.name, parts[last], true}, ok
	}
	return location{}, false
}

// defined returns the resource that the CustomResourceDefinition at l defines.
func (l location) defined() string {
	plural, group, _ := strings.Cut(l.name, ".")
	return group + "/" + plural
}

// definition returns where the CustomResourceDefinition of a custom resource is.
func (l location) definition() (_ location, custom bool) {
	group, plural, _ := strings.Cut(l.resource, "/")
	return location{resource: definitions, name: plural + "." + group}, strings.Contains(group, ".")
}
