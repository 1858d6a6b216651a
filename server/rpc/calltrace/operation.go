package calltrace

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing"
)

// This file gives requests the span names and attributes that etcd uses.
//
// Rule: contract/operations.md section 5.

// keyBytesMax is how much of a key a span shows. A key can be as large as a request.
const keyBytesMax = 1024

// Describe is a function that serves as a tracing.Asker.
type Describe func() tracing.Operation

// Operation implements tracing.Asker.
func (d Describe) Operation() tracing.Operation { return d() }

// Operation implements tracing.Asker for the calls of generated handlers.
func (c *Call) Operation() tracing.Operation {
	switch r := c.request.(type) {
	case *pb.LeaseGrantRequest:
		return Grant(r)
	case *pb.LeaseRevokeRequest:
		return tracing.Operation{Name: "lease_revoke", Attrs: []tracing.Attr{{Key: "id", Number: r.GetID()}}}
	}
	return tracing.Operation{}
}

// Grant describes a lease grant.
func Grant(r *pb.LeaseGrantRequest) tracing.Operation {
	return tracing.Operation{Name: "lease_grant", Attrs: []tracing.Attr{
		{Key: "id", Number: r.GetID()}, {Key: "ttl", Number: r.GetTTL()},
	}}
}

// Renew describes a lease renewal.
func Renew(id int64) tracing.Operation {
	return tracing.Operation{Name: "lease_renew", Attrs: []tracing.Attr{{Key: "id", Number: id}}}
}

// Put describes a put.
func Put(r *wire.PutRequest) tracing.Operation {
	return tracing.Operation{Name: "put", Attrs: []tracing.Attr{Key("key", r.Key)}}
}

// Delete describes a deletion.
func Delete(r *wire.DeleteRangeRequest) tracing.Operation {
	return tracing.Operation{Name: "delete_range", Attrs: []tracing.Attr{
		Key("range_begin", r.Key), Key("range_end", r.RangeEnd),
	}}
}

// Compact describes a compaction.
func Compact(r *wire.CompactionRequest) tracing.Operation {
	return tracing.Operation{Name: "compact", Attrs: []tracing.Attr{
		boolean("is_physical", r.Physical), {Key: "rev", Number: r.Revision},
	}}
}

// Watch describes the creation of a watcher.
func Watch(r *watch.CreateRequest) tracing.Operation {
	return tracing.Operation{Name: "watch", Attrs: []tracing.Attr{
		Key("key", r.Key), Key("range_end", r.End), {Key: "start_rev", Number: r.Start},
		boolean("progress_notify", r.ProgressNotify), boolean("prev_kv", r.PrevKV), boolean("fragment", r.Fragment),
	}}
}

// Range describes a range request, whose response may be streamed.
func Range(r *wire.RangeRequest, streamed bool) tracing.Operation {
	attrs := append(make([]tracing.Attr, 0, 6),
		Key("range_begin", r.Key), Key("range_end", r.RangeEnd), tracing.Attr{Key: "rev", Number: r.Revision},
		tracing.Attr{Key: "limit", Number: r.Limit}, boolean("count_only", r.CountOnly))
	if streamed {
		return tracing.Operation{Name: "range_streaming", Attrs: attrs}
	}
	return tracing.Operation{Name: "range", Attrs: append(attrs, boolean("keys_only", r.KeysOnly))}
}

// Txn describes a transaction by its first comparison and its first operation on success.
func Txn(r *wire.TxnRequest, readOnly bool) tracing.Operation {
	var compared, first []byte
	var kind string
	lease := int64(-1) // unless the operation is a put
	if len(r.Compare) > 0 {
		compared = r.Compare[0].Key
	}
	if len(r.Success) > 0 {
		switch op := &r.Success[0]; {
		case op.Range != nil:
			kind, first = "range", op.Range.Key
		case op.Put != nil:
			kind, first, lease = "put", op.Put.Key, op.Put.Lease
		case op.Delete != nil:
			kind, first = "delete_range", op.Delete.Key
		case op.Txn != nil:
			kind = "txn"
		}
	}
	return tracing.Operation{Name: "txn", Attrs: []tracing.Attr{
		Key("compare_first_key", compared), Key("success_first_key", first),
		{Key: "success_first_type", Text: kind, Form: tracing.Words}, {Key: "success_first_lease", Number: lease},
		{Key: "compare_len", Number: int64(len(r.Compare))}, {Key: "success_len", Number: int64(len(r.Success))},
		{Key: "failure_len", Number: int64(len(r.Failure))}, boolean("read_only", readOnly),
	}}
}

// Key returns an attribute with a copy of key, which is shortened if it is long.
func Key(name string, key []byte) tracing.Attr {
	if len(key) > keyBytesMax {
		return tracing.Attr{Key: name, Text: string(key[:keyBytesMax]) + "..."}
	}
	return tracing.Attr{Key: name, Text: string(key), Form: tracing.Words}
}

func boolean(name string, value bool) tracing.Attr {
	a := tracing.Attr{Key: name, Form: tracing.Truth}
	if value {
		a.Number = 1
	}
	return a
}

// NoteConflict marks the trip of a transaction whose comparison has failed. body is its response without the header.
func NoteConflict(r *wire.Request, body []byte) {
	const succeededTag = 2 << 3 // the field comes first, and is absent if it is false
	if r.Txn != nil && r.Trip != nil {
		r.Trip.Conflict = len(body) == 0 || body[0] != succeededTag
	}
}
