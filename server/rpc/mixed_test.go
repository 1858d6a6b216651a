package rpc

import (
	"testing"

	"sluice/stages/wire"
)

func TestPutAfterOpenDeleteFollowsEveryPath(t *testing.T) {
	type ops = []wire.RequestOp
	put := func(key string) wire.RequestOp { return wire.RequestOp{Put: &wire.PutRequest{Key: []byte(key)}} }
	del := func(key string) wire.RequestOp {
		return wire.RequestOp{Delete: &wire.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte{0}}}
	}
	nested := func(success, failure ops) wire.RequestOp {
		return wire.RequestOp{Txn: &wire.TxnRequest{Success: success, Failure: failure}}
	}
	for name, c := range map[string]struct {
		ops  ops
		want bool
	}{
		"same key":            {ops{del("k"), put("k")}, true},
		"all keys":            {ops{del("\x00"), put("a")}, true},
		"lower key":           {ops{del("k"), put("j")}, false},
		"put first":           {ops{put("k"), del("k")}, false},
		"lowest delete":       {ops{del("x"), del("b"), del("y"), put("c")}, true},
		"nested put":          {ops{del("k"), nested(nil, ops{put("z")})}, true},
		"nested delete":       {ops{nested(ops{del("k")}, ops{del("z")}), put("k")}, true},
		"siblings":            {ops{nested(nil, ops{del("k")}), nested(ops{put("k")}, nil)}, true},
		"across an empty txn": {ops{del("k"), nested(nil, nil), put("k")}, true},
		"different branches":  {ops{nested(ops{del("k")}, ops{put("k")})}, false},
	} {
		if _, got := putAfterOpenDelete(&wire.TxnRequest{Failure: c.ops}, nil); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
