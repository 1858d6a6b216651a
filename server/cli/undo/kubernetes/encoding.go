package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

const (
	encryptedMagic = "k8s:enc:"
	// unencrypted is the key name of a value that the provider "identity" wrote.
	unencrypted = "identity"
)

// keyName returns the provider and key that a value names in the clear, such as aescbc:v1:key1. For KMS v2 it adds the
// ID of the key in the KMS. KMS v1 does not record one.
func keyName(value []byte) string {
	const fieldKeyID = 2
	rest, encrypted := bytes.CutPrefix(value, []byte(encryptedMagic))
	if !encrypted {
		return unencrypted
	}
	parts := bytes.SplitN(rest, []byte(":"), 4)
	if len(parts) < 4 {
		return "unknown"
	}
	name := string(bytes.Join(parts[:3], []byte(":")))
	if strings.HasPrefix(name, "kms:v2:") {
		name += fmt.Sprintf(" with key ID %q", decode(parts[3]).last(fieldKeyID))
	}
	return name
}

// apiVersion returns the group and version that a value is stored in. It is empty if the value is encrypted, or
// has an unknown encoding.
func apiVersion(value []byte) string {
	const fieldTypeMeta, fieldAPIVersion = 1, 1
	value = unwrap(value)
	if envelope, ok := bytes.CutPrefix(value, []byte(protobufMagic)); ok {
		return string(decode(envelope).child(fieldTypeMeta).last(fieldAPIVersion))
	}
	if rest, ok := bytes.CutPrefix(value, []byte(`{"apiVersion":"`)); ok { // the usual case needs no parser
		version, _, _ := bytes.Cut(rest, []byte(`"`))
		return string(version)
	}
	return fromJSON[struct{ APIVersion string }](value).APIVersion
}

// IsObject reports whether a value looks like one that an API server wrote.
func IsObject(value []byte) bool {
	return bytes.HasPrefix(value, []byte(encryptedMagic)) || isFrame(value) || apiVersion(value) != ""
}

// fromJSON returns the zero value if the text does not fit T.
func fromJSON[T any](value []byte) (parsed T) {
	if json.Unmarshal(unwrap(value), &parsed) != nil {
		return *new(T)
	}
	return parsed
}

// fromProtobuf returns the fields of an object, if it is stored as protobuf.
func fromProtobuf(value []byte) (_ message, ok bool) {
	envelope, ok := bytes.CutPrefix(unwrap(value), []byte(protobufMagic))
	if !ok {
		return nil, false
	}
	return decode(envelope).child(fieldRaw), true
}
