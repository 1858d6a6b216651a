package rpc

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"sluice/server/access/auditing"
	"sluice/server/access/caller"
)

// AuditedRequest implements auditing.Carrier.
func (c *call) AuditedRequest() any {
	if c.kind == callWatch && c.watch.kind != watchCreate {
		return nil
	}
	return [...]any{
		callRange: &c.rng, callPut: &c.put, callDelete: &c.del, callTxn: &c.txn, callCompact: &c.compact,
		callKeepAlive: (*auditing.Renewal)(&c.lease), callWatch: &c.watch.create,
	}[c.kind]
}

// identifyForAudit finds the user of a call that has ended before any check. Unlike identity, it does not wait.
func (s *Server) identifyForAudit(ctx context.Context) {
	table := s.authTable()
	if !table.Enabled() {
		return
	}
	md, _ := metadata.FromIncomingContext(ctx)
	if token, ok := tokenOf(md); ok {
		if who, ok := s.m.Tokens().Resolve(table, token); ok {
			caller.Identified(ctx, who.User, caller.Token)
		}
	} else if name, _ := caller.CertificateName(ctx); name != "" && s.cfg.ClientCertAuth && len(md[gatewayKey]) == 0 {
		caller.Identified(ctx, name, caller.Certificate)
	}
}

// tokenOf returns the token in a call's metadata.
func tokenOf(md metadata.MD) (string, bool) {
	token, ok := first(md, rpctypes.TokenFieldNameGRPC)
	if !ok {
		token, ok = first(md, rpctypes.TokenFieldNameSwagger)
	}
	return strings.TrimPrefix(token, "Bearer "), ok
}
