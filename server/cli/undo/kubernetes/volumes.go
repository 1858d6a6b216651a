package kubernetes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
)

// binding is what a PersistentVolume says about its claim. It is zero if the value is encrypted.
type binding struct {
	claim    location
	claimUID string
	policy   string // the reclaim policy
	released bool   // its claim was deleted
}

func readBinding(volume []byte) binding {
	const fieldClaimRef, fieldPolicy, fieldPhase = 4, 5, 1
	const fieldClaimNamespace, fieldClaimName, fieldClaimUID = 2, 3, 4
	var v struct {
		Spec struct {
			ClaimRef                      struct{ Namespace, Name, UID string }
			PersistentVolumeReclaimPolicy string
		}
		Status struct{ Phase string }
	}
	claim := &v.Spec.ClaimRef
	if fields, ok := fromProtobuf(volume); ok {
		spec := fields.child(fieldSpec)
		reference := spec.child(fieldClaimRef)
		claim.Namespace, claim.Name = reference.text(fieldClaimNamespace), reference.text(fieldClaimName)
		claim.UID, v.Spec.PersistentVolumeReclaimPolicy = reference.text(fieldClaimUID), spec.text(fieldPolicy)
		v.Status.Phase = fields.child(fieldStatus).text(fieldPhase)
	} else if json.Unmarshal(volume, &v) != nil {
		return binding{}
	}
	return binding{
		location{resource: claims, namespace: claim.Namespace, name: claim.Name}, claim.UID,
		v.Spec.PersistentVolumeReclaimPolicy, v.Status.Phase == "Released",
	}
}

// volumeName returns the volume that a claim names, or nothing.
func volumeName(claim *object) string {
	const fieldVolumeName = 3
	if fields, ok := fromProtobuf(claim.kv.Value); ok {
		return fields.child(fieldSpec).text(fieldVolumeName)
	}
	return fromJSON[struct{ Spec struct{ VolumeName string } }](claim.kv.Value).Spec.VolumeName
}

func (s *State) volume(name string) *object {
	return s.byPlace[location{resource: volumes, name: name}]
}

// volumeOf returns the name of the volume that has the data of claim, or nothing.
func (s *State) volumeOf(claim *object) string {
	for _, v := range s.outside {
		if claim.readable() && v.claimUID == claim.uid ||
			!claim.readable() && v.claim == claim.location && !v.released {
			return v.name
		}
	}
	return volumeName(claim)
}

func (s *State) hasEncryptedVolumes() bool {
	return slices.ContainsFunc(s.outside, func(o *object) bool { return o.resource == volumes && !o.readable() })
}

// endangered names the volumes whose data Kubernetes is about to delete.
func (s *State) endangered() (notes []Note) {
	const advice = "set its reclaim policy to Retain now, or its data is deleted with the claim %s"
	for _, v := range s.all(volumes) {
		if v.claim.namespace != s.namespace.name || v.claimUID == "" || cmp.Or(v.policy, "Retain") == "Retain" {
			continue
		}
		claim := s.byPlace[v.claim]
		if s.Terminating() || claim == nil || claim.terminating || claim.readable() && claim.uid != v.claimUID {
			notes = append(notes, Note{v.kv.Key, Save, fmt.Sprintf(advice, v.claim.name)})
		}
	}
	for _, claim := range s.inside {
		if claim.resource != claims || !s.Terminating() && !claim.terminating {
			continue
		}
		if v := s.volume(volumeName(claim)); v != nil && !v.readable() {
			notes = append(notes, Note{v.kv.Key, Save, "it is encrypted; " + fmt.Sprintf(advice, claim.name)})
		}
	}
	return notes
}

// replacedClaim decides about a claim whose name another one has. That is harmless only if no data stays behind.
func (p *planner) replacedClaim(old, live *object) fate {
	name := p.past.volumeOf(old)
	volume := p.now.volume(name)
	switch {
	case name == "" && !old.readable() && p.past.hasEncryptedVolumes():
		p.note(old, Check, "it is encrypted; if another claim has replaced it, its data is in a Released volume")
		return fate{verdict: Taken}
	case name == "" || name == p.now.volumeOf(live):
		return p.leave(old, Taken, "an object of this name exists")
	case volume == nil:
		return p.leave(old, Lost, "another claim has replaced it, and its volume %s was deleted", name)
	}
	p.named[volume] = true
	return p.leave(old, Lost, "another claim has replaced it, so its data stays behind in the volume %s", name)
}

// checkVolume looks for the volume that was bound to claim. A volume that was retained still has the claim's UID, and
// Kubernetes binds the two again. A deleted volume is not created, because its storage was deleted with it.
func (p *planner) checkVolume(claim *object) {
	volume := p.past.volume(p.past.volumeOf(claim))
	if volume == nil {
		if !claim.readable() || p.past.hasEncryptedVolumes() {
			p.note(claim, Check, "it or the volumes are encrypted, so its volume may be gone")
		}
		return
	}
	switch live := p.now.byPlace[volume.location]; {
	case !claim.readable() || !volume.readable() || live != nil && !live.readable():
		p.note(claim, Check, "it or the volumes are encrypted, so check that it binds to the volume %s", volume.name)
	case live == nil || live.terminating:
		p.note(volume, Lost, "the volume was deleted, so the claim %s returns without its data", claim.name)
	case live.claimUID != claim.uid:
		p.named[live] = true
		p.note(volume, Check, "it is no longer reserved for the claim %s", claim.name)
	}
}

// checkLeftBehind names the volumes that have data of the namespace, but no claim after the revert. They may be from an
// earlier deletion, of which the past knows nothing.
func (p *planner) checkLeftBehind() {
	for _, v := range p.now.all(volumes) {
		if v.claim.namespace != p.now.namespace.name || v.claimUID == "" || p.named[v] {
			continue
		}
		claim := p.now.byPlace[v.claim]
		if old := p.past.byPlace[v.claim]; old != nil && p.fates[old].create {
			claim = old
			if !old.readable() && p.past.volumeOf(old) == v.name {
				continue
			}
		}
		if claim == nil || claim.terminating || claim.uid != v.claimUID && (claim.readable() || v.released) {
			p.note(v, Check, "it has the data of a deleted claim %s, which does not return", v.claim.name)
		}
	}
	for _, old := range p.past.inside {
		if f := p.fates[old]; old.resource != claims || f.present {
			continue
		}
		if v := p.now.volume(p.past.volumeOf(old)); v != nil && !v.readable() && !p.named[v] {
			p.note(v, Check, "it is encrypted, and was the volume of the claim %s, which does not return", old.name)
		}
	}
	if p.now.hasEncryptedVolumes() {
		p.note(p.past.self(), Check, "the volumes are encrypted, so look for Released ones that have its data")
	}
}
