package kubernetes

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// mentions searches a value without decoding it. An encrypted value mentions nothing.
func (o *object) mentions(text string) bool {
	return o.readable() && bytes.Contains(o.content, []byte(text))
}

// reservedFor reports whether an IPAddress object has a parent reference to service, in protobuf or JSON. Both names
// are shorter than 64 bytes, so their lengths take one byte.
func (o *object) reservedFor(service *object) bool {
	namespace, name := service.namespace, service.name
	return o.mentions(fmt.Sprintf("services\x1a%c%s\x22%c%s", len(namespace), namespace, len(name), name)) ||
		o.mentions(fmt.Sprintf(`"services","namespace":%q,"name":%q`, namespace, name))
}

// addressTaken returns a cluster IP of service that belongs to another Service now, if there is one. A free address
// needs no write: the API server reserves it when it sees the Service.
func (p *planner) addressTaken(service *object) string {
	for _, address := range p.past.outside {
		if address.resource != addresses || !address.reservedFor(service) {
			continue
		}
		if live := p.now.byPlace[address.location]; live != nil && !live.reservedFor(service) {
			return address.name
		}
	}
	return ""
}

// checkOutside adds the notes about cluster-scoped objects and other namespaces.
func (p *planner) checkOutside(created []*object) {
	p.checkNamespace(created)
	for _, o := range p.past.outside {
		if p.past.namespace.owns(o) && p.now.byPlace[o.location] == nil {
			p.note(o, Lost, "the namespace owned it, but it is cluster-scoped; revert it afterwards with --exact-key")
		}
	}
	written := slices.DeleteFunc(p.now.all(services), func(o *object) bool {
		old := p.past.byPlace[o.location]
		return old != nil && bytes.Equal(old.kv.Value, o.kv.Value)
	})
	addressesKnown := slices.ContainsFunc(p.past.all(addresses), (*object).readable)
	for _, o := range created {
		switch {
		case o.resource == claims:
			p.checkVolume(o)
		case o.resource == services && !addressesKnown && len(written) > 0:
			p.noteRivals(o, "cluster IP and node ports", written)
		case o.resource == services && mayHaveNodePorts(o):
			p.noteRivals(o, "node ports", slices.DeleteFunc(slices.Clone(written), func(other *object) bool {
				return !mayHaveNodePorts(other)
			}))
		}
	}
}

func (p *planner) checkNamespace(created []*object) {
	switch self, live := p.past.self(), p.now.self(); {
	case live == nil && len(self.owners) > 0:
		p.note(self, Check, "Kubernetes deletes it again unless its owner, %s %s, exists",
			self.owners[0].Kind, self.owners[0].Name)
	case live == nil || len(created) == 0:
	case !live.readable():
		p.note(self, Check, "it exists and is encrypted; if it is terminating, Kubernetes deletes its objects again")
	default:
		p.note(self, Check, "it exists and is left as it is, so controllers may create some objects first")
	}
}

func mayHaveNodePorts(service *object) bool {
	return !service.readable() || service.mentions("NodePort") || service.mentions("LoadBalancer")
}

// noteRivals names the Services that may have been given something that service had.
func (p *planner) noteRivals(service *object, what string, rivals []*object) {
	const namedMax = 5
	var names []string
	for _, o := range rivals[:min(len(rivals), namedMax)] {
		names = append(names, o.namespace+"/"+o.name)
	}
	if len(rivals) > namedMax {
		names = append(names, fmt.Sprintf("and %d more", len(rivals)-namedMax))
	}
	if len(rivals) > 0 {
		p.note(service, Check, "compare its %s with the Services written since: %s", what, strings.Join(names, ", "))
	}
}
