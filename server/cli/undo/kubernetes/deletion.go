package kubernetes

import "go.etcd.io/etcd/api/v3/mvccpb"

// Phase is what a change of a Namespace object says about its deletion.
type Phase int

const (
	// Active: the namespace was created or edited.
	Active Phase = iota
	// Begins: the change set the deletion timestamp, or removed a key that had none.
	Begins
	// Continues: the deletion began with an earlier change.
	Continues
	// Unreadable: the value is encrypted.
	Unreadable
)

// PhaseOf classifies a change of a namespace's Key. Without PrevKv, it cannot be the beginning of a deletion.
func PhaseOf(change *mvccpb.Event) Phase {
	if change.Type == mvccpb.Event_PUT {
		switch after := readMetadata(change.Kv.GetValue()); {
		case !after.readable():
			return Unreadable
		case !after.terminating:
			return Active
		}
	}
	switch before := readMetadata(change.PrevKv.GetValue()); {
	case change.PrevKv == nil || before.terminating:
		return Continues
	case !before.readable():
		return Unreadable
	}
	return Begins
}
