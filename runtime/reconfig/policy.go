package reconfig

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Policy selects the optional rules for one change.
type Policy struct {
	Strict bool // --strict-reconfig-check
	Guard  bool // --guard-member-add, unless the client has overridden it
	// Count asks the leader to count a promotion in its metrics. It marks one that a client has sent to a follower. The
	// leader's server counts those that it receives itself, and automatic ones are not counted.
	Count bool
}

// fieldPolicy is a varint field of ConfChange that etcd and apply ignore. Its bits are a peer protocol.
const (
	fieldPolicy = 15000
	bitStrict   = 1
	bitGuard    = 2
	bitCount    = 4
)

// Attach records p in change, and returns change.
func (p Policy) Attach(change *raftpb.ConfChange) *raftpb.ConfChange {
	var bits uint64
	if p.Strict {
		bits |= bitStrict
	}
	if p.Guard {
		bits |= bitGuard
	}
	if p.Count {
		bits |= bitCount
	}
	field := protowire.AppendTag(nil, fieldPolicy, protowire.VarintType)
	change.ProtoReflect().SetUnknown(protowire.AppendVarint(field, bits))
	return change
}

// policyOf returns the policy that is attached to change, if any.
func policyOf(change *raftpb.ConfChange) (p Policy, ok bool) {
	fields := change.ProtoReflect().GetUnknown()
	for len(fields) > 0 {
		number, kind, size := protowire.ConsumeField(fields)
		if size < 0 {
			break
		}
		if number == fieldPolicy && kind == protowire.VarintType {
			bits, _ := protowire.ConsumeVarint(fields[protowire.SizeTag(number):])
			return Policy{Strict: bits&bitStrict != 0, Guard: bits&bitGuard != 0, Count: bits&bitCount != 0}, true
		}
		fields = fields[size:]
	}
	return Policy{}, false
}
