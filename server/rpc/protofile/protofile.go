// Package protofile keeps generated protobuf code out of the global registry.
//
// etcd's server registers the messages of the Lock and Election services under the same names as Sluice would, and a
// second registration panics. A program could then not link both.
package protofile

import (
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Unregistered is a file registry for generated code. It resolves imports in the global registry, and adds nothing.
type Unregistered struct{}

// FindFileByPath looks a file up in the global registry.
func (Unregistered) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	return protoregistry.GlobalFiles.FindFileByPath(path)
}

// FindDescriptorByName looks a declaration up in the global registry.
func (Unregistered) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	return protoregistry.GlobalFiles.FindDescriptorByName(name)
}

// RegisterFile does nothing. The generated package exports its descriptor as a variable.
func (Unregistered) RegisterFile(protoreflect.FileDescriptor) error { return nil }
