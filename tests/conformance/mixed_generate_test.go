//go:build integration || long

package conformance

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// requestGenerator fills every field of any request type by reflection. Each field gets either an edge value
// (negative, zero, empty, extreme) or a typical one. The share of edge values varies by request, because a request
// made only of edge values rarely passes validation and reaches the log.
type requestGenerator struct {
	filler
	edgePercent int
	revision    int64    // the highest store revision seen
	peerURLs    []string // for added members
	idleMembers []uint64 // members that were added and never started
	leaders     []uint64 // members that can lead
}

func oneOf[T any](g *requestGenerator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *requestGenerator) user() string { return oneOf(g, "root", "u1", "u2", "u3") }
func (g *requestGenerator) role() string { return oneOf(g, "r1", "r1", "r2", "r2", "r3", "r3", "root") }
func (g *requestGenerator) key() []byte  { return []byte{byte('a' + g.IntN(8))} }

func (g *requestGenerator) request(d protoreflect.MessageDescriptor) proto.Message {
	g.edgePercent = oneOf(g, 0, 0, 3, 10, 30, 80)
	m := messageOf(d)
	g.populate(m.ProtoReflect(), 6)
	return m
}

func (g *requestGenerator) populate(m protoreflect.Message, depth int) {
	fields := m.Descriptor().Fields()
	variant := oneOf(g, 0, 0, 1, 1, 1, 2, 3, 4)
	for i := range fields.Len() {
		f := fields.Get(i)
		if union := f.ContainingOneof(); union != nil && f != union.Fields().Get(variant%union.Fields().Len()) {
			continue
		}
		switch {
		case g.chance(g.edgePercent / 4): // absent
		case f.IsList():
			g.populateList(m.Mutable(f).List(), f, depth)
		case f.Message() != nil:
			g.populate(m.Mutable(f).Message(), depth-1)
		default:
			m.Set(f, g.scalar(f))
		}
	}
	if g.chance(g.edgePercent) { // a field of a future API version
		m.SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
	}
}

func (g *requestGenerator) populateList(list protoreflect.List, f protoreflect.FieldDescriptor, depth int) {
	n := oneOf(g, 1, 2, 2, 3)
	if f.Name() == "compare" || f.Name() == "failure" {
		n = oneOf(g, 0, 0, 0, 1, 1, 2)
	}
	for range min(n, depth) {
		if f.Message() != nil {
			g.populate(list.AppendMutable().Message(), depth-1)
		} else {
			list.Append(g.scalar(f))
		}
	}
}

func (g *requestGenerator) scalar(f protoreflect.FieldDescriptor) protoreflect.Value {
	edge := g.chance(g.edgePercent)
	switch {
	case f.Name() == "peerURLs": // members dial these, so every valid one belongs to the test
		url := oneOf(g, g.peerURLs...)
		if edge {
			url = oneOf(g, "", "\x00", "a", " "+url, url+"/path", strings.ToUpper(url))
		}
		return protoreflect.ValueOfString(url)
	case !edge:
		return g.typical(f)
	case f.Kind() == protoreflect.StringKind && g.chance(10):
		return protoreflect.ValueOfString(g.longText())
	case f.Kind() == protoreflect.BytesKind && g.chance(2):
		return protoreflect.ValueOfBytes([]byte(g.longText()))
	}
	return g.value(f)
}

// longText is at or just above bcrypt's limit for passwords or bbolt's limit for keys.
func (g *requestGenerator) longText() string {
	return strings.Repeat("c", oneOf(g, 72, 73, 32768, 32769))
}

// typical returns a value that is likely to refer to existing state. A range end is independent of its key, so about
// half of the bounded ranges are empty or inverted.
func (g *requestGenerator) typical(f protoreflect.FieldDescriptor) protoreflect.Value {
	name := string(f.Name())
	switch f.Kind() {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(g.chance(40) && (!strings.HasPrefix(name, "ignore_") || g.chance(20)))
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(g.IntN(f.Enum().Values().Len())))
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(g.typicalString(name, string(f.Parent().Name())))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(g.typicalInteger(name))
	case protoreflect.Uint64Kind:
		if name == "targetID" {
			return protoreflect.ValueOfUint64(oneOf(g, g.leaders...))
		}
		return protoreflect.ValueOfUint64(oneOf(g, append([]uint64{1}, g.idleMembers...)...))
	}
	switch name {
	case "key":
		return protoreflect.ValueOfBytes(g.key())
	case "range_end":
		return protoreflect.ValueOfBytes(oneOf(g, nil, nil, []byte{0}, g.key(), g.key(), g.key(), g.key()))
	}
	return protoreflect.ValueOfBytes(oneOf(g, nil, g.key()))
}

func (g *requestGenerator) typicalString(field, message string) string {
	switch {
	case field == "role", strings.HasPrefix(message, "AuthRole"):
		return g.role()
	case field == "name", field == "user":
		return g.user()
	case field == "version", field == "ver":
		return "3.6.0"
	}
	return oneOf(g, "", "pass", "pass")
}

func (g *requestGenerator) typicalInteger(field string) int64 {
	switch {
	case field == "ID":
		return 1 + g.Int64N(3)
	case field == "lease":
		return oneOf(g, 0, 1+g.Int64N(3))
	case strings.HasSuffix(field, "TTL"):
		return 600 + g.Int64N(100)
	case strings.HasSuffix(field, "revision"):
		return oneOf(g, 0, 0, 0, g.revision, g.revision+1-g.Int64N(10), 1-g.Int64N(4), -2)
	}
	return g.Int64N(4)
}
