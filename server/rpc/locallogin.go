package rpc

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/server/serving"
	"sluice/stages/apply/auth"
)

const localTokenTTL = 5 * time.Minute

// authenticateLocally logs a user in without a quorum. The password may have been changed elsewhere in the meantime.
// The token is therefore valid only on this member, and only until it is ready or its permissions change.
func (s *Server) authenticateLocally(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	revision, err := s.checkPassword(ctx, r.Name, r.Password)
	// The others may know a newer password, so the client looks for them while it has time.
	if errors.Is(err, auth.ErrFailed) && s.state.LeftBehind() && !serving.LastChance(ctx) {
		return nil, serving.NotReady.Refusal(serving.Write)
	}
	if err != nil {
		return nil, err
	}
	if _, disabled := s.m.Tokens().(auth.NoTokens); disabled {
		return nil, auth.ErrFailed
	}
	// With index 0, other members reject the token at once, and the client logs in again.
	token, err := s.localTokens.Issue(r.Name, revision, localTokenPrefix(revision)+s.tokenPrefix(), 0)
	return &pb.AuthenticateResponse{Header: s.messageHeader(s.revision()), Token: token}, err
}

// resolveLocally returns the owner of a token from authenticateLocally.
func (s *Server) resolveLocally(table *auth.Table, token string) (auth.Identity, bool) {
	if !s.state.Has(serving.NotReady) || !strings.HasPrefix(token, localTokenPrefix(table.Revision())) {
		return auth.Identity{}, false
	}
	return s.localTokens.Resolve(table, token)
}

func localTokenPrefix(authRevision uint64) string {
	return "local-" + strconv.FormatUint(authRevision, 10) + "-"
}
