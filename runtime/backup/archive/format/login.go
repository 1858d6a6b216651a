package format

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// Field numbers of InternalRaftRequest and its header.
const (
	fieldHeader       = 100
	fieldAuthenticate = 1012
	fieldHeaderID     = 1
)

// IsLogin reports whether e is the entry of an Authenticate call. It decodes into scratch.
func IsLogin(e *raftpb.Entry, scratch *wire.Request) bool {
	return e.GetType() == raftpb.EntryNormal && len(e.Data) > 0 && scratch.Decode(e.Data) == nil &&
		scratch.Other.GetAuthenticate() != nil
}

// Redact returns e as a segment stores it. A login's entry holds the text of a simple token, so it is reduced to its
// request ID and an empty login. That fails when it is applied, and neither form changes any stored state.
//
// Positions are hashes of the result, because the CRC of the original would give away most of the token. The encoding
// must therefore never change.
func Redact(e *raftpb.Entry, scratch *wire.Request) *raftpb.Entry {
	if !IsLogin(e, scratch) {
		return e
	}
	header := protowire.AppendVarint(protowire.AppendTag(nil, fieldHeaderID, protowire.VarintType), scratch.ID)
	data := protowire.AppendBytes(protowire.AppendTag(nil, fieldHeader, protowire.BytesType), header)
	data = protowire.AppendBytes(protowire.AppendTag(data, fieldAuthenticate, protowire.BytesType), nil)
	return wire.NewEntry(raftpb.EntryNormal, e.GetTerm(), e.GetIndex(), data)
}

// Continues reports whether the entry e of a segment is the one at p. A base that a release up to 0.10.0 took at a
// login has the hash of the entry before it was redacted, so only the index and term of a login count.
func Continues(p Position, e *raftpb.Entry) bool {
	if IsLogin(e, new(wire.Request)) {
		p.Hash = 0
	}
	return p.Matches(PositionOf(e))
}
