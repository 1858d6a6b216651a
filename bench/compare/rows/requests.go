package rows

import (
	"fmt"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// The methods that are called over lean connections.
const (
	methodPut         = "/etcdserverpb.KV/Put"
	methodRange       = "/etcdserverpb.KV/Range"
	methodRangeStream = "/etcdserverpb.KV/RangeStream"
	methodTxn         = "/etcdserverpb.KV/Txn"
	methodWatch       = "/etcdserverpb.Watch/Watch"
	methodKeepAlive   = "/etcdserverpb.Lease/LeaseKeepAlive"
	methodGrant       = "/etcdserverpb.Lease/LeaseGrant"
)

const prefix = "/registry/things/"

// appendKey appends the n-th key. Keys sort by n: the first m keys are the range [key 0, key m).
func appendKey(dst []byte, n int) []byte {
	dst = append(dst, prefix+"namespace-"...)
	dst = appendPadded(dst, n/100, 6)
	dst = append(dst, "/thing-"...)
	return appendPadded(dst, n, 8)
}

func key(n int) string { return string(appendKey(nil, n)) }

func appendPadded(dst []byte, n, width int) []byte {
	var digits [20]byte
	text := strconv.AppendInt(digits[:0], int64(n), 10)
	for range width - len(text) {
		dst = append(dst, '0')
	}
	return append(dst, text...)
}

// appendWatch appends a WatchRequest that creates a watcher.
func appendWatch(dst []byte, key, end string) []byte {
	create := wire.AppendBytesField(nil, 1, []byte(key))
	if end != "" {
		create = wire.AppendBytesField(create, 2, []byte(end))
	}
	return wire.AppendBytesField(dst, 1, create)
}

// fields calls fn for each field of a message: v is a number, b the bytes of a length-delimited one.
func fields(msg []byte, fn func(field protowire.Number, v uint64, b []byte) error) error {
	for len(msg) > 0 {
		field, kind, n := protowire.ConsumeTag(msg)
		if n < 0 {
			return fmt.Errorf("decode an answer: %w", protowire.ParseError(n))
		}
		msg = msg[n:]
		var v uint64
		var b []byte
		switch kind {
		case protowire.VarintType:
			v, n = protowire.ConsumeVarint(msg)
		case protowire.BytesType:
			b, n = protowire.ConsumeBytes(msg)
		default:
			n = protowire.ConsumeFieldValue(field, kind, msg)
		}
		if n < 0 {
			return fmt.Errorf("decode an answer: %w", protowire.ParseError(n))
		}
		msg = msg[n:]
		if err := fn(field, v, b); err != nil {
			return err
		}
	}
	return nil
}

// dig returns the number at the end of a path of fields, 0 if there is none.
func dig(msg []byte, path ...protowire.Number) (found int64, err error) {
	err = fields(msg, func(field protowire.Number, v uint64, b []byte) error {
		if field != path[0] {
			return nil
		}
		if len(path) == 1 {
			found = int64(v)
			return nil
		}
		var err error
		found, err = dig(b, path[1:]...)
		return err
	})
	return found, err
}
