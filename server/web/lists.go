package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A list element can be 3 bytes of JSON and over 100 bytes once it is decoded, so long lists are checked first.
const (
	// freeElements is the number of list elements that is cheap to decode. The member checks such requests itself.
	freeElements = 1024
	// elementBytesMin is the JSON that each further element needs on average. No valid compare or operation is shorter.
	elementBytesMin = len(`{"key":"YQ"}`)
)

var (
	errTooManyElements = errors.New("request has too many list elements for its size")
	errWrongType       = errors.New("JSON value has the wrong type")
)

// checkLists refuses a request that exceeds max-txn-ops or consists of empty list elements, without decoding it. An
// opsMax of 0 is no limit. Other faults are left to the decoder, which stops at the same place or earlier.
func checkLists(text []byte, request proto.Message, opsMax int) error {
	if bytes.Count(text, []byte(","))+bytes.Count(text, []byte("[")) <= freeElements {
		return nil
	}
	if _, isTxn := request.(*pb.TxnRequest); !isTxn || opsMax <= 0 {
		opsMax = math.MaxInt
	}
	c := listChecker{d: json.NewDecoder(bytes.NewReader(text)), elementsLeft: freeElements + len(text)/elementBytesMin}
	_, err := c.message(request.ProtoReflect().Descriptor(), opsMax)
	if errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, errTooManyElements) {
		return err
	}
	return nil
}

// listChecker counts the list elements of one request.
type listChecker struct {
	d            *json.Decoder
	elementsLeft int
}

// message reads a message and returns how much of opsLeft it uses. As in etcd, a transaction uses the length of its
// longest list, plus the most that any transaction nested in it uses.
func (c *listChecker) message(m protoreflect.MessageDescriptor, opsLeft int) (ops int, err error) {
	if opened, err := c.open('{'); !opened {
		return 0, err
	}
	longest, nested := 0, 0
	for c.d.More() {
		field, err := nextField(c.d, m)
		if err != nil {
			return 0, err
		}
		var length, inner int
		if field != nil && field.IsList() {
			length, inner, err = c.list(field, opsLeft)
		} else {
			inner, err = c.value(field, opsLeft)
		}
		if err != nil {
			return 0, err
		}
		longest, nested = max(longest, length), max(nested, inner)
		if longest+nested > opsLeft {
			return 0, rpctypes.ErrTooManyOps
		}
	}
	_, err = c.d.Token()
	return longest + nested, err
}

// list reads a list, and returns its length and the most operations that any element uses.
func (c *listChecker) list(field protoreflect.FieldDescriptor, opsLeft int) (length, nested int, err error) {
	if opened, err := c.open('['); !opened {
		return 0, 0, err
	}
	for c.d.More() {
		length++
		if length > opsLeft {
			return 0, 0, rpctypes.ErrTooManyOps
		}
		c.elementsLeft--
		if c.elementsLeft < 0 {
			return 0, 0, errTooManyElements
		}
		inner, err := c.value(field, opsLeft-length)
		if err != nil {
			return 0, 0, err
		}
		nested = max(nested, inner)
	}
	_, err = c.d.Token()
	return length, nested, err
}

// value reads one value of field, which is nil if it is unknown.
func (c *listChecker) value(field protoreflect.FieldDescriptor, opsLeft int) (ops int, err error) {
	if field == nil || field.Message() == nil {
		return 0, c.d.Decode(&skipped{})
	}
	return c.message(field.Message(), opsLeft)
}

// open reads an opening bracket. For null it returns false and no error.
func (c *listChecker) open(bracket json.Delim) (opened bool, err error) {
	token, err := c.d.Token()
	if err == nil && token != nil && token != bracket {
		err = errWrongType
	}
	return token == bracket, err
}

// skipped discards a JSON value without copying it.
type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }
