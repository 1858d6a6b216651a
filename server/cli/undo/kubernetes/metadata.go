package kubernetes

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// protobufMagic starts a value that the API server has stored as protobuf.
const protobufMagic = "k8s\x00"

// Field numbers of runtime.Unknown, of every object, of ObjectMeta and of OwnerReference.
const (
	fieldRaw      = 2
	fieldMetadata = 1
	fieldSpec     = 2
	fieldStatus   = 3

	fieldNamespace         = 3
	fieldUID               = 5
	fieldCreationTimestamp = 8
	fieldDeletionTimestamp = 9
	fieldOwnerReferences   = 13
	fieldFinalizers        = 14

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
	finalizers        []string
	created           time.Time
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
	value = unwrap(value)
	if envelope, ok := bytes.CutPrefix(value, []byte(protobufMagic)); ok {
		return protobufMetadata(envelope)
	}
	var object struct {
		Metadata struct {
			Namespace         string   `json:"namespace"`
			UID               string   `json:"uid"`
			DeletionTimestamp string   `json:"deletionTimestamp"`
			OwnerReferences   []owner  `json:"ownerReferences"`
			Finalizers        []string `json:"finalizers"`
			CreationTimestamp string   `json:"creationTimestamp"`
		} `json:"metadata"`
	}
	if json.Unmarshal(value, &object) != nil {
		return metadata{}
	}
	m := object.Metadata
	created, _ := time.Parse(time.RFC3339, m.CreationTimestamp) // zero if it is missing
	return metadata{m.UID, m.DeletionTimestamp != "", m.OwnerReferences, m.Namespace, m.Finalizers, created}
}

func protobufMetadata(envelope []byte) metadata {
	meta := decode(decode(decode(envelope).last(fieldRaw)).last(fieldMetadata))
	m := metadata{uid: string(meta.last(fieldUID)), terminating: len(meta[fieldDeletionTimestamp]) > 0}
	m.declaredNamespace = string(meta.last(fieldNamespace))
	m.finalizers = meta.texts(fieldFinalizers)
	const fieldSeconds = 1
	if seconds, size := protowire.ConsumeVarint(meta.child(fieldCreationTimestamp).last(fieldSeconds)); size > 0 {
		m.created = time.Unix(int64(seconds), 0).UTC()
	}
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

func (m message) child(field protowire.Number) message { return decode(m.last(field)) }

func (m message) text(field protowire.Number) string { return string(m.last(field)) }

func (m message) texts(field protowire.Number) (all []string) {
	for _, value := range m[field] {
		all = append(all, string(value))
	}
	return all
}
