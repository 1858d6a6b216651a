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
	// Save is for a volume whose data Kubernetes is about to delete.
	Save Verdict = "save"
	// Blocks is for an object that keeps a terminating namespace from going away.
	Blocks Verdict = "blocks"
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
	guard     *guard
	named     map[*object]bool // the live volumes that a note has named
	stuck     *object          // if set, no workload is created, because it might run this object's finalizer
}

// Plan returns the keys of past that must be created in now. It never replaces or deletes a key, and creates none
// outside the namespace except for the Namespace object. If the namespace is terminating, the plan is for the time when
// it is gone, and must not be carried out. With insist, it creates objects that the API server may be unable to read.
func Plan(past, now *State, insist bool) (Rescue, error) {
	n, self := past.namespace, past.self()
	switch {
	case self == nil:
		return Rescue{}, fmt.Errorf("%s did not exist then: there is no key %s", n, n.Key())
	case self.terminating:
		return Rescue{}, fmt.Errorf("%s was already terminating then: go back further", n)
	}
	urgent := now.Urgent()
	if now.Terminating() {
		now = now.afterDeletion()
	}
	p := &planner{
		past: past, now: now, byUID: map[string]*object{}, encrypted: map[string]*object{}, fates: map[*object]fate{},
		outside: map[string]location{}, named: map[*object]bool{}, notes: urgent,
		guard: newGuard(past.survey, now.survey, insist),
	}
	p.stuck = p.endangeredByWorkloads()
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
	p.checkLeftBehind()
	p.checkFinalizers(created)
	if now.self() == nil {
		if d := p.guard.judge(self.location, self.kv.Value); d.verdict == Lost {
			return Rescue{}, fmt.Errorf("%s cannot return: %s", n, d.reason)
		}
		p.fates[self] = fate{create: true, present: true, depth: depthNamespace}
		created = append(created, self)
	}
	return Rescue{p.stages(created), sorted(p.notes)}, nil
}

func sorted(notes []Note) []Note {
	slices.SortStableFunc(notes, func(a, b Note) int { return bytes.Compare(a.Key, b.Key) })
	return notes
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
	case live != nil && p.pendingFinalizer(live) != "":
		return p.leave(o, Lost, "it is being deleted, and waits for %s; remove that without running it, "+
			"and run the command again", p.pendingFinalizer(live))
	case live != nil && live.terminating:
		return p.leave(o, Lost, "an object of this name is being deleted; run the command again when it is gone")
	case live != nil:
		return p.keep(o, live)
	case transient && !o.readable():
		return p.leave(o, Lost, "it is encrypted; it returns only if a controller creates a new one")
	case custom && p.past.byPlace[definition] != nil && p.now.byPlace[definition] == nil:
		return p.leave(o, Lost, "its CustomResourceDefinition is gone; install that and run the command again")
	case custom && p.now.byPlace[definition] != nil && p.now.byPlace[definition].terminating:
		return p.leave(o, Lost, "its CustomResourceDefinition is being deleted; run the command again when it is back")
	case o.resource == services:
		if address := p.addressTaken(o); address != "" {
			return p.leave(o, Lost, "another Service has its cluster IP %s now", address)
		}
	}
	f := fate{create: true, present: true, depth: assumedDepth(o)}
	if o.readable() {
		f = p.followOwners(o)
	}
	if !f.create {
		return f
	}
	return p.ifSafe(o, f)
}

// ifSafe returns f, unless creating o could do harm.
func (p *planner) ifSafe(o *object, f fate) fate {
	switch d := p.guard.judge(o.location, o.kv.Value); {
	case d.verdict == Lost:
		return p.leave(o, Lost, "%s", d.reason)
	case p.stuck != nil && isWorkload(o):
		return p.leave(o, Lost, "it is held back, because it might run the pending finalizer of %s/%s",
			p.stuck.resource, p.stuck.name)
	case d.verdict != "":
		p.note(o, d.verdict, "%s", d.reason)
	}
	return f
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
