// Package requesttext formats key-value requests for the log, as etcd does. It clips keys, and omits values.
package requesttext

import (
	"strconv"
	"strings"

	"sluice/internal/text"
	"sluice/stages/wire"
)

// fields collects fields in protobuf's text format. It omits empty ones.
type fields struct{ strings.Builder }

func (t *fields) field(name, value string) {
	if t.Len() > 0 {
		t.WriteByte(' ')
	}
	t.WriteString(name)
	t.WriteByte(':')
	t.WriteString(value)
}

func (t *fields) bytes(name string, v []byte) {
	if len(v) > 0 {
		t.field(name, strconv.Quote(text.Clip(v)))
	}
}

func (t *fields) int(name string, v int64) {
	if v != 0 {
		t.field(name, strconv.FormatInt(v, 10))
	}
}

func (t *fields) bool(name string, v bool) {
	if v {
		t.field(name, "true")
	}
}

func (t *fields) enum(name string, v int32, names ...string) {
	if v > 0 && int(v) < len(names) {
		t.field(name, names[v])
	}
}

// Range formats a range request.
func Range(r *wire.RangeRequest) string {
	var t fields
	t.bytes("key", r.Key)
	t.bytes("range_end", r.RangeEnd)
	t.int("limit", r.Limit)
	t.int("revision", r.Revision)
	t.enum("sort_order", r.SortOrder, "NONE", "ASCEND", "DESCEND")
	t.enum("sort_target", r.SortTarget, "KEY", "VERSION", "CREATE", "MOD", "VALUE")
	t.bool("serializable", r.Serializable)
	t.bool("keys_only", r.KeysOnly)
	t.bool("count_only", r.CountOnly)
	t.int("min_mod_revision", r.MinModRevision)
	t.int("max_mod_revision", r.MaxModRevision)
	t.int("min_create_revision", r.MinCreateRevision)
	t.int("max_create_revision", r.MaxCreateRevision)
	return t.String()
}

// Put formats a put, with the size of its value.
func Put(r *wire.PutRequest) string {
	var t fields
	t.bytes("key", r.Key)
	t.int("value_size", int64(len(r.Value)))
	t.int("lease", r.Lease)
	t.bool("prev_kv", r.PrevKV)
	t.bool("ignore_value", r.IgnoreValue)
	t.bool("ignore_lease", r.IgnoreLease)
	return t.String()
}

// Delete formats a delete request.
func Delete(r *wire.DeleteRangeRequest) string {
	var t fields
	t.bytes("key", r.Key)
	t.bytes("range_end", r.RangeEnd)
	t.bool("prev_kv", r.PrevKV)
	return t.String()
}

// Txn formats a transaction and its nested operations.
func Txn(r *wire.TxnRequest) string {
	var t fields
	var compares []string
	for i := range r.Compare {
		compares = append(compares, describeCompare(&r.Compare[i]))
	}
	t.field("compare", "<"+strings.Join(compares, " ")+">")
	t.field("success", "<"+describeOps(r.Success)+">")
	t.field("failure", "<"+describeOps(r.Failure)+">")
	return t.String()
}

func describeCompare(c *wire.Compare) string {
	var t fields
	t.enum("result", c.Result, "EQUAL", "GREATER", "LESS", "NOT_EQUAL")
	t.enum("target", c.Target, "VERSION", "CREATE", "MOD", "VALUE", "LEASE")
	t.bytes("key", c.Key)
	t.bytes("range_end", c.RangeEnd)
	switch c.Operand {
	case wire.OperandVersion:
		t.field("version", strconv.FormatInt(c.Int, 10))
	case wire.OperandCreate:
		t.field("create_revision", strconv.FormatInt(c.Int, 10))
	case wire.OperandMod:
		t.field("mod_revision", strconv.FormatInt(c.Int, 10))
	case wire.OperandLease:
		t.field("lease", strconv.FormatInt(c.Int, 10))
	case wire.OperandValue:
		t.field("value_size", strconv.Itoa(len(c.Value)))
	}
	return t.String()
}

func describeOps(ops []wire.RequestOp) string {
	var t fields
	for i := range ops {
		switch op := &ops[i]; {
		case op.Range != nil:
			t.field("request_range", "<"+Range(op.Range)+">")
		case op.Put != nil:
			t.field("request_put", "<"+Put(op.Put)+">")
		case op.Delete != nil:
			t.field("request_delete_range", "<"+Delete(op.Delete)+">")
		case op.Txn != nil:
			t.field("request_txn", "<"+Txn(op.Txn)+">")
		}
	}
	return t.String()
}
