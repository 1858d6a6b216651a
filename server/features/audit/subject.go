package audit

import (
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/internal/text"
	"sluice/server/access/auditing"
	"sluice/server/access/redact"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/response"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// Received records what a request concerns. It keeps no part of message.
func (c *Call) Received(message any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	carrier, hot := message.(auditing.Carrier)
	if !hot {
		c.describeAuth(message)
		c.describeOther(message)
		return
	}
	switch r := carrier.AuditedRequest().(type) {
	case *wire.RangeRequest:
		c.addKey("get", "", r.Key, r.RangeEnd)
	case *wire.PutRequest:
		c.addKey("put", "", r.Key, nil)
		c.addLease(r.Lease)
	case *wire.DeleteRangeRequest:
		c.addKey("delete", "", r.Key, r.RangeEnd)
	case *wire.TxnRequest:
		c.addWrites(r, "") // writes go first, so that reads cannot crowd them out
		if len(c.keys) == 0 {
			c.level = All
		}
		c.addReads(r, "")
	case *wire.CompactionRequest:
		c.note("compact_revision", strconv.FormatInt(r.Revision, 10))
	case *watch.CreateRequest:
		c.addKey("watch", "", r.Key, r.End)
	case *auditing.Renewal:
		c.addLease(int64(*r))
	}
}

// eachOp visits the operations of a transaction. The branch of a nested one is a path, such as then.else.
func eachOp(r *wire.TxnRequest, outer string, visit func(op *wire.RequestOp, branch string)) {
	for i, ops := range [...][]wire.RequestOp{r.Success, r.Failure} {
		branch := [...]string{"then", "else"}[i]
		if strings.Count(outer, ".") >= nestingMax {
			branch = outer
		} else if outer != "" {
			branch = outer + "." + branch
		}
		for j := range ops {
			visit(&ops[j], branch)
		}
	}
}

func (c *Call) addWrites(r *wire.TxnRequest, outer string) {
	elseWrites := slices.ContainsFunc(r.Failure, func(op wire.RequestOp) bool { return op.Range == nil })
	eachOp(r, outer, func(op *wire.RequestOp, branch string) {
		if outer == "" { // a branch that is not taken must not crowd out the other
			c.halved = branch == "then" && elseWrites
		}
		switch {
		case op.Put != nil:
			c.addKey("put", branch, op.Put.Key, nil)
			c.addLease(op.Put.Lease)
		case op.Delete != nil:
			c.addKey("delete", branch, op.Delete.Key, op.Delete.RangeEnd)
		case op.Txn != nil:
			c.addWrites(op.Txn, branch)
		}
	})
}

func (c *Call) addReads(r *wire.TxnRequest, outer string) {
	for i := range r.Compare {
		c.addKey("compare", outer, r.Compare[i].Key, r.Compare[i].RangeEnd)
	}
	eachOp(r, outer, func(op *wire.RequestOp, branch string) {
		switch {
		case op.Range != nil:
			c.addKey("get", branch, op.Range.Key, op.Range.RangeEnd)
		case op.Txn != nil:
			c.addReads(op.Txn, branch)
		}
	})
}

func (c *Call) addLease(id int64) {
	switch {
	case id == 0 || slices.Contains(c.leases, id):
	case len(c.leases) == leasesMax:
		c.truncated = true
	default:
		c.leases = append(c.leases, id)
	}
}

func (c *Call) describeAuth(message any) {
	switch r := message.(type) {
	case *pb.AuthRoleAddRequest:
		c.note("role", r.Name)
	case *pb.AuthRoleGrantPermissionRequest:
		c.note("role", r.Name)
		c.note("permission", r.GetPerm().GetPermType().String())
		c.addKey("grant", "", r.GetPerm().GetKey(), r.GetPerm().GetRangeEnd())
	case *pb.AuthRoleRevokePermissionRequest:
		c.addKey("revoke", "", r.Key, r.RangeEnd)
	case *pb.AuthUserGrantRoleRequest:
		c.note("target_user", r.User)
	case interface{ GetName() string }: // logins, and the other requests about a user
		c.note("target_user", r.GetName())
	}
	if r, ok := message.(interface{ GetRole() string }); ok {
		c.note("role", r.GetRole())
	}
}

func (c *Call) describeOther(message any) {
	switch r := message.(type) {
	case *pb.AlarmRequest:
		if r.Action == pb.AlarmRequest_GET {
			c.level = All
		}
		c.note("action", r.Action.String()+" "+r.Alarm.String())
		c.note("member", text.Hex(r.MemberID))
	case *pb.DowngradeRequest:
		c.note("action", r.Action.String())
	case *pb.MoveLeaderRequest:
		c.note("member", text.Hex(r.TargetID))
	case interface{ GetID() uint64 }:
		c.note("member", text.Hex(r.GetID()))
	case interface{ GetID() int64 }:
		c.addLease(r.GetID())
	case interface{ GetName() []byte }: // of a lock or election
		c.addKey("name", "", r.GetName(), nil)
	case interface{ GetLeader() *electionpb.LeaderKey }:
		c.addKey("owner", "", r.GetLeader().GetKey(), nil)
	case *pb.AuthRoleRevokePermissionRequest:
	case interface{ GetKey() []byte }: // Unlock
		c.addKey("owner", "", r.GetKey(), nil)
	}
	if r, ok := message.(interface{ GetPeerURLs() []string }); ok {
		var urls []string
		room := nameBytesMax
		for _, url := range r.GetPeerURLs() {
			room -= len(url) + len(",")
			if room < 0 {
				c.truncated = true
				break
			}
			urls = append(urls, redact.Text(url))
		}
		c.note("peer_urls", strings.Join(urls, ","))
	}
	if r, ok := message.(interface{ GetLease() int64 }); ok {
		c.addLease(r.GetLease())
	}
}

// describeResponse records the revision, and what only the response tells.
func (c *Call) describeResponse(message any) {
	switch r := message.(type) {
	case *response.Message:
		c.describeEncoded(r)
	case *pb.LeaseGrantResponse:
		c.addLease(r.ID)
	case *pb.MemberAddResponse:
		c.note("member", text.Hex(r.GetMember().GetID()))
	}
	if r, ok := message.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		c.revision = r.GetHeader().GetRevision()
	}
}

// describeEncoded reads the start of a hot response: its header, and in a transaction the field "succeeded".
func (c *Call) describeEncoded(m *response.Message) {
	const headerTag, revisionTag, succeededTag = 1<<3 | 2, 3 << 3, 2 << 3
	var room [64]byte
	start := room[:m.CopyTo(room[:])]
	if len(start) == 0 || start[0] != headerTag {
		return
	}
	header, size := protowire.ConsumeBytes(start[1:])
	if size < 0 {
		return
	}
	for len(header) > 1 { // all fields are varints with tags of one byte
		value, n := protowire.ConsumeVarint(header[1:])
		if n < 0 {
			return
		}
		if header[0] == revisionTag {
			c.revision = int64(value)
		}
		header = header[1+n:]
	}
	if c.method == pb.KV_Txn_FullMethodName {
		c.branch = "else"
		if rest := start[1+size:]; len(rest) > 1 && rest[0] == succeededTag && rest[1] != 0 {
			c.branch = "then"
		}
	}
}
