package kubernetes

import (
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Verdict says how much attention a note needs. The values appear in the output.
type Verdict string

const (
	// Needless is for an object that Kubernetes creates again, or was deleting anyway.
	Needless Verdict = "skip"
	// Taken is for an object whose name is in use.
	Taken Verdict = "keep"
	// Lost is for an object that cannot be brought back.
	Lost Verdict = "lost"
	// Check is for something that the operator should look at afterwards.
	Check Verdict = "check"
)

// Note explains what happens to a key.
type Note struct {
	Key     []byte  `json:"key"`
	Verdict Verdict `json:"verdict"`
	Reason  string  `json:"reason"`
}

// Rescue is the result of Plan.
type Rescue struct {
	// Stages has the keys to create, in order. The controllers need a moment to see each stage before the next one.
	Stages [][]*mvccpb.KeyValue
	Notes  []Note // in key order
}

// fate is what becomes of an object of the past.
type fate struct {
	create  bool
	present bool // it exists afterwards, with its old UID
	verdict Verdict
	depth   int // greater than that of its owners
}

type planner struct {
	past, now *State
	byUID     map[string]*object
	encrypted map[string]*object  // unreadable objects by name, which is all that matches them to an owner reference
	outside   map[string]location // cluster-scoped objects by UID
	fates     map[*object]fate
	notes     []Note
}

// Plan returns the keys of past that must be created in now. It never replaces or deletes a key, and creates none
// outside the namespace except for the Namespace object.
func Plan(past, now *State) (Rescue, error) {
	n, self := past.namespace, past.self()
	switch {
	case self == nil:
		return Rescue{}, fmt.Errorf("%s did not exist then: there is no key %s", n, n.Key())
	case self.terminating:
		return Rescue{}, fmt.Errorf("%s was already terminating then: go back further", n)
	case now.self() != nil:
		if err := n.CheckSettled(now.self().kv); err != nil {
			return Rescue{}, err
		}
	}
	p := &planner{
		past: past, now: now, byUID: map[string]*object{}, encrypted: map[string]*object{}, fates: map[*object]fate{},
		outside: map[string]location{},
	}
	for place, m := range past.clusterScoped {
		if m.readable() {
			p.outside[m.uid] = place
		}
	}
	for _, o := range past.inside {
		switch first := p.encrypted[o.name]; {
		case o.readable():
			p.byUID[o.uid] = o
		case !o.nested && (first == nil || assumedDepth(o) < assumedDepth(first)):
			p.encrypted[o.name] = o
		}
	}
	created := slices.DeleteFunc(slices.Clone(past.inside), func(o *object) bool { return !p.fate(o).create })
	p.checkOutside(created)
	if now.self() == nil {
		p.fates[self] = fate{create: true, present: true, depth: depthNamespace}
		created = append(created, self)
	}
	slices.SortStableFunc(p.notes, func(a, b Note) int { return bytes.Compare(a.Key, b.Key) })
	return Rescue{p.stages(created), p.notes}, nil
}

func (p *planner) note(o *object, v Verdict, format string, args ...any) {
	p.notes = append(p.notes, Note{o.kv.Key, v, fmt.Sprintf(format, args...)})
}

func (p *planner) leave(o *object, v Verdict, format string, args ...any) fate {
	p.note(o, v, format, args...)
	return fate{verdict: v}
}

// fate decides about o once.
func (p *planner) fate(o *object) fate {
	if _, decided := p.fates[o]; !decided {
		p.fates[o] = fate{present: true} // ends a cycle of owners
		p.fates[o] = p.decide(o)
	}
	return p.fates[o]
}

func (p *planner) decide(o *object) fate {
	// Old pods and endpoint slices describe containers that have ended, and addresses that other pods may have now.
	transient := o.resource == pods || o.resource == endpointSlices
	definition, custom := o.definition()
	switch live := p.now.byPlace[o.location]; {
	case live != nil && !live.terminating && live.sameAs(o):
		return fate{present: true}
	case live == nil && o.nested && o.declaredNamespace != o.namespace:
		return p.leave(o, Check, "it is missing and may belong to the namespace; if so, revert it with --exact-key")
	case o.terminating:
		return p.leave(o, Needless, "it was already being deleted")
	case transient && o.controlled():
		return p.leave(o, Needless, "its controller creates a new one if it is needed")
	case live != nil && live.terminating:
		return p.leave(o, Lost, "an object of this name is being deleted; run the command again when it is gone")
	case live != nil:
		return p.leave(o, Taken, "an object of this name exists")
	case transient && !o.readable():
		return p.leave(o, Lost, "it is encrypted; it returns only if a controller creates a new one")
	case custom && p.past.byPlace[definition] != nil && p.now.byPlace[definition] == nil:
		return p.leave(o, Lost, "its CustomResourceDefinition is gone; install that and run the command again")
	case o.resource == services:
		if address := p.addressTaken(o); address != "" {
			return p.leave(o, Lost, "another Service has its cluster IP %s now", address)
		}
	}
	if !o.readable() {
		return fate{create: true, present: true, depth: assumedDepth(o)}
	}
	return p.followOwners(o)
}

// followOwners creates o after its owners. If none of them returns, the garbage collector would delete it.
func (p *planner) followOwners(o *object) fate {
	f, gone, verdict := fate{create: true, present: true}, 0, Needless
	for _, reference := range o.owners {
		switch theirs := p.ownerFate(reference); {
		case theirs.present:
			f.depth = max(f.depth, theirs.depth+1)
		case theirs.verdict == Needless:
			gone++
		default:
			gone, verdict = gone+1, Lost
		}
	}
	if gone > 0 && gone == len(o.owners) {
		return p.leave(o, verdict, "its owner, %s %s, does not return", o.owners[0].Kind, o.owners[0].Name)
	}
	return f
}

// depthOutside is the depth of an owner that was never deleted, and so does not delay its dependents.
const depthOutside = -1

// ownerFate finds the owner that reference names. One that is not in these keys is assumed to exist.
func (p *planner) ownerFate(reference owner) fate {
	if by := p.byUID[reference.UID]; by != nil {
		return p.fate(by)
	}
	if p.past.namespace.is(reference) {
		switch live := p.now.self(); {
		case live == nil:
			return fate{present: true, depth: depthNamespace}
		case live.readable() && live.uid != reference.UID:
			return fate{verdict: Lost}
		}
		return fate{present: true}
	}
	if place, found := p.outside[reference.UID]; found {
		live, exists := p.now.clusterScoped[place]
		if !exists || live.terminating || live.readable() && live.uid != reference.UID {
			return fate{verdict: Lost}
		}
	} else if by := p.encrypted[reference.Name]; by != nil {
		return p.fate(by)
	}
	return fate{present: true, depth: depthOutside}
}
