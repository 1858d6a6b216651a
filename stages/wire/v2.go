package wire

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/encoding/protowire"
)

// V2Request is the beginning of an entry for the v2 store, which etcd wrote up to 3.5.
type V2Request struct {
	ID                  uint64
	Method, Path, Value string
}

// tagV2ID is the first byte of a v2 request: field 1, a varint.
const tagV2ID = 1 << 3

var v2Methods = []string{"PUT", "POST", "DELETE", "QGET", "SYNC"}

// DecodeV2 reports whether the data of a normal entry is a v2 request, and returns it. etcd always wrote its first four
// fields, in order.
func DecodeV2(data []byte) (r V2Request, ok bool) {
	if len(data) == 0 || data[0] != tagV2ID {
		return V2Request{}, false
	}
	id, n := protowire.ConsumeVarint(data[1:])
	if n < 0 {
		return V2Request{}, false
	}
	r.ID, data = id, data[1+n:]
	for i, text := range []*string{&r.Method, &r.Path, &r.Value} {
		f, rest, err := next(data)
		if err != nil || int(f.num) != i+2 || f.typ != protowire.BytesType {
			return V2Request{}, false
		}
		*text, data = string(f.b), rest
	}
	return r, slices.Contains(v2Methods, r.Method)
}

// translateV2 sets r to the equivalent of data if that is a v2 request for a member's attributes or the cluster
// version. The log of etcd 3.6 keeps these from before its upgrade, and a member that joins receives them.
func (r *Request) translateV2(data []byte) bool {
	old, ok := DecodeV2(data)
	if !ok || old.Method != "PUT" {
		return false
	}
	request := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: old.ID}}
	if old.Path == "/0/version" {
		request.ClusterVersionSet = &membershippb.ClusterVersionSetRequest{Ver: old.Value}
	} else {
		name, isMember := strings.CutPrefix(old.Path, "/0/members/")
		name, isAttributes := strings.CutSuffix(name, "/attributes")
		id, err := strconv.ParseUint(name, 16, 64)
		var published struct {
			Name       string
			ClientURLs []string
		}
		if !isMember || !isAttributes || err != nil || json.Unmarshal([]byte(old.Value), &published) != nil {
			return false
		}
		request.ClusterMemberAttrSet = &membershippb.ClusterMemberAttrSetRequest{
			Member_ID:        id,
			MemberAttributes: &membershippb.Attributes{Name: published.Name, ClientUrls: published.ClientURLs},
		}
	}
	r.ID, r.Other = old.ID, request
	return true
}
