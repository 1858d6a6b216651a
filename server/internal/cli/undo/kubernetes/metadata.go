package kubernetes

import (
	"bytes"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// protobufMagic starts a value that the API server has stored as protobuf.
const protobufMagic = "k8s\x00"

// Field numbers of runtime.Unknown, of every object, of ObjectMeta and of OwnerReference.
const (
	fieldRaw      = 2
	fieldMetadata = 1

	fieldNamespace         = 3
	fieldUID               = 5
	fieldDeletionTimestamp = 9
	fieldOwnerReferences   = 13

	fieldOwnerKind       = 1
	fieldOwnerName       = 3
	fieldOwnerUID        = 4
	fieldOwnerController = 6
)

// metadata is the part of ObjectMeta that a rescue needs. It is zero if the value is unreadable.
type metadata struct {
	uid               string
	terminating       bool // it has a deletion timestamp
	owners            []owner
	declaredNamespace string // as the value has it, whatever the key says
}

type owner struct {
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	UID        string `json:"uid"`
	Controller bool   `json:"controller"`
}

// readable is false for a value that the API server has encrypted, or that is neither protobuf nor JSON.
func (m metadata) readable() bool { return m.uid != "" }

func (m metadata) controlled() bool {
	return slices.ContainsFunc(m.owners, func(o owner) bool { return o.Controller })
}

func readMetadata(value []byte) metadata {
	if envelope, ok := bytes.CutPrefix(value, []byte(protobufMagic)); ok {
		return protobufMetadata(envelope)
	}
	var object struct {
		Metadata struct {
			Namespace         string  `json:"namespace"`
			UID               string  `json:"uid"`
			DeletionTimestamp string  `json:"deletionTimestamp"`
			OwnerReferences   []owner `json:"ownerReferences"`
		} `json:"metadata"`
	}
	if json.Unmarshal(value, &object) != nil {
		return metadata{}
	}
	m := object.Metadata
	return metadata{m.UID, m.DeletionTimestamp != "", m.OwnerReferences, m.Namespace}
}

func protobufMetadata(envelope []byte) metadata {
	meta := decode(decode(decode(envelope).last(fieldRaw)).last(fieldMetadata))
	m := metadata{uid: string(meta.last(fieldUID)), terminating: len(meta[fieldDeletionTimestamp]) > 0}
	m.declaredNamespace = string(meta.last(fieldNamespace))
	for _, encoded := range meta[fieldOwnerReferences] {
		reference := decode(encoded)
		m.owners = append(m.owners, owner{
			Kind: string(reference.last(fieldOwnerKind)), Name: string(reference.last(fieldOwnerName)),
			UID:        string(reference.last(fieldOwnerUID)),
			Controller: string(reference.last(fieldOwnerController)) == "\x01",
		})
	}
	return m
}

// claimUID returns the UID in the claimRef of a PersistentVolume, or nothing.
func claimUID(volume []byte) string {
	const fieldSpec, fieldClaimRef, fieldClaimUID = 2, 4, 4
	if envelope, ok := bytes.CutPrefix(volume, []byte(protobufMagic)); ok {
		spec := decode(decode(decode(envelope).last(fieldRaw)).last(fieldSpec))
		return string(decode(spec.last(fieldClaimRef)).last(fieldClaimUID))
	}
	var object struct {
		Spec struct {
			ClaimRef struct {
				UID string `json:"uid"`
			} `json:"claimRef"`
		} `json:"spec"`
	}
	if json.Unmarshal(volume, &object) != nil {
		return ""
	}
	return object.Spec.ClaimRef.UID
}

// message holds the values of a protobuf message by field number. Numbers stay encoded.
type message map[protowire.Number][][]byte

// decode returns nil for a malformed message.
func decode(encoded []byte) message {
	m := message{}
	for len(encoded) > 0 {
		number, kind, size := protowire.ConsumeField(encoded)
		if size < 0 {
			return nil
		}
		_, _, tagSize := protowire.ConsumeTag(encoded)
		value := encoded[tagSize:size]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		m[number], encoded = append(m[number], value), encoded[size:]
	}
	return m
}

func (m message) last(field protowire.Number) []byte {
	if values := m[field]; len(values) > 0 {
		return values[len(values)-1]
	}
	return nil
}
