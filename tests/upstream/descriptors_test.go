package upstream

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/api/v3/versionpb"
	_ "go.etcd.io/raft/v3/raftpb" // registers its descriptors
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	own "sluice/internal/version"
	"sluice/server/config"
	"sluice/stages/apply/members"
)

const knownFile = "testdata/descriptors.txt"

const places = `Sluice's codecs skip unknown fields, so a mixed cluster could diverge. Port each change to:
  stages/wire               the codecs of requests, records and Raft messages, and their fuzzers' seeds
  server/rpc                call.go for watches and renewals, validate.go, and kv.go for a method
  stages/apply              the effect and the response; raise version.Apply if an effect changes
  stages/watch              the encoding of events and watch responses
  server/proxy/ops.go       which rebuilds requests field by field
Then run this test with -rewrite. go doc ./tests/upstream has the steps.`

var rewrite = flag.Bool("rewrite", false, "write etcd's descriptors to "+knownFile)

type list[D protoreflect.Descriptor] interface {
	Len() int
	Get(int) D
}

// descriptors is a set of descriptors, with everything that they contain or refer to.
type descriptors map[protoreflect.Descriptor]bool

func addAll[D protoreflect.Descriptor](s descriptors, l list[D]) {
	for i := range l.Len() {
		s.add(l.Get(i))
	}
}

func (s descriptors) add(d protoreflect.Descriptor) {
	if d == nil || s[d] {
		return
	}
	s[d] = true
	switch d := d.(type) {
	case protoreflect.FileDescriptor:
		addAll(s, d.Messages())
		addAll(s, d.Enums())
		addAll(s, d.Services())
	case protoreflect.ServiceDescriptor:
		addAll(s, d.Methods())
	case protoreflect.MessageDescriptor:
		addAll(s, d.Fields())
	case protoreflect.EnumDescriptor:
		addAll(s, d.Values())
	case protoreflect.FieldDescriptor:
		s.add(d.Message())
		s.add(d.Enum())
	}
}

// lines describes each field, enum value and method.
func (s descriptors) lines() (lines []string) {
	for d := range s {
		switch d := d.(type) {
		case protoreflect.FieldDescriptor:
			kind := d.Kind().String()
			if d.Message() != nil {
				kind = string(d.Message().Name())
			}
			lines = append(lines, fmt.Sprintln(d.FullName(), d.Number(), d.Cardinality(), kind))
		case protoreflect.EnumValueDescriptor:
			lines = append(lines, fmt.Sprintln(d.FullName(), d.Number()))
		case protoreflect.MethodDescriptor:
			lines = append(lines, fmt.Sprintln(d.FullName(), d.Input().Name(), d.Output().Name()))
		}
	}
	slices.Sort(lines)
	return lines
}

func TestEveryFieldOfEtcdsAPIIsKnown(t *testing.T) {
	all := descriptors{}
	for _, name := range []protoreflect.FullName{"etcdserverpb", "mvccpb", "authpb", "membershippb", "raftpb"} {
		protoregistry.GlobalFiles.RangeFilesByPackage(name, func(f protoreflect.FileDescriptor) bool {
			all.add(f)
			return true
		})
	}
	actual := all.lines()
	if *rewrite {
		if err := os.WriteFile(knownFile, []byte(strings.Join(actual, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(knownFile)
	if err != nil {
		t.Fatal(err)
	}
	if known := slices.Collect(strings.Lines(string(text))); !slices.Equal(actual, known) {
		t.Errorf("etcd has added:\n%sand removed:\n%s%s", without(actual, known), without(known, actual), places)
	}
}

func without(lines, others []string) string {
	other := func(line string) bool { return slices.Contains(others, line) }
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), other), "")
}

// newerThan returns the parts of a message that etcd marks as introduced after version 3.minor.
func newerThan(m proto.Message, minor int) (names []protoreflect.FullName) {
	parts := descriptors{}
	parts.add(m.ProtoReflect().Descriptor())
	for d := range parts {
		for _, mark := range []protoreflect.ExtensionType{
			versionpb.E_EtcdVersionMsg, versionpb.E_EtcdVersionField,
			versionpb.E_EtcdVersionEnum, versionpb.E_EtcdVersionEnumValue,
		} {
			if proto.HasExtension(d.Options(), mark) &&
				members.AtLeast(fmt.Sprint(proto.GetExtension(d.Options(), mark), ".0"), 3, minor+1) {
				names = append(names, d.FullName())
			}
		}
	}
	return names
}

func TestNoLogEntryNeedsMoreThanEtcd36(t *testing.T) {
	if len(newerThan(&pb.InternalRaftRequest{}, 5)) == 0 {
		t.Error("the additions of 3.6 are not found")
	}
	if names := newerThan(&pb.InternalRaftRequest{}, 6); len(names) > 0 {
		t.Errorf("stages/apply/storage.go must refuse a downgrade while the log has %v", names)
	}
}

func TestReportedAndStoredVersionsAreThoseOfEtcdsModules(t *testing.T) {
	minor := fmt.Sprintf("%d.%d.", own.EtcdMajor, own.EtcdMinor)
	if !strings.HasPrefix(config.Version, minor) || !strings.HasPrefix(version.Version, minor) {
		t.Errorf("internal/version has %sx, config.Version %s, and etcd's API %s", minor, config.Version, version.Version)
	}
}
