package auth

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A member that catches up applies old logins. A token's lifetime therefore counts from the time in its entry. If that
// has passed, the token is doubtful: its client may have kept it alive on other members, or the clocks may differ. It
// becomes valid only through Confirm.

// fieldLoginTime is the time of a login in Unix milliseconds. It is not in etcd's InternalAuthenticateRequest, so etcd
// and older releases ignore it.
const fieldLoginTime = 1000

// NewLogin returns the request for a login at a time. For prefix, see Tokens.Issue.
func NewLogin(name, prefix string, at time.Time) *pb.InternalAuthenticateRequest {
	r := &pb.InternalAuthenticateRequest{Name: name, SimpleToken: prefix}
	field := protowire.AppendTag(nil, fieldLoginTime, protowire.VarintType)
	r.ProtoReflect().SetUnknown(protowire.AppendVarint(field, uint64(at.UnixMilli())))
	return r
}

func loginTime(r *pb.InternalAuthenticateRequest) (at time.Time, ok bool) {
	field := r.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(field)
	if n < 0 || number != fieldLoginTime || kind != protowire.VarintType {
		return time.Time{}, false
	}
	milliseconds, n := protowire.ConsumeVarint(field[n:])
	return time.UnixMilli(int64(milliseconds)), n > 0
}

// issue returns the token for the login at a log index.
func (s *Store) issue(r *pb.InternalAuthenticateRequest, index uint64) (string, error) {
	simple, isSimple := s.tokens.(*SimpleTokens)
	if at, ok := loginTime(r); ok && isSimple {
		return simple.issue(r.Name, r.SimpleToken, index, max(simple.now().Sub(at), 0)), nil
	}
	return s.tokens.Issue(r.Name, s.table.revision, r.SimpleToken, index)
}

// State reports whether a token is valid or doubtful, without renewing it.
func (s *SimpleTokens) State(token string) (valid, doubtful bool) {
	now, sh := s.now(), s.shard(token)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	tok := sh.tokens[token] // a missing one expired long ago
	valid = !now.After(tok.expires)
	return valid, !valid && !now.After(tok.kept)
}

// Confirm gives a valid or doubtful token a full lifetime.
func (s *SimpleTokens) Confirm(token string) {
	now, sh := s.now(), s.shard(token)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if tok := sh.tokens[token]; !now.After(tok.kept) {
		sh.tokens[token] = simpleToken{user: tok.user, expires: now.Add(s.ttl), kept: now.Add(s.ttl)}
	}
}
