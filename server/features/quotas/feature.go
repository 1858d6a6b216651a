// Package quotas is the feature that accounts for key prefixes. This package connects it to a member. Package quota
// enforces the prefix quotas, package usage reports which prefixes fill a store, and package command is sluice usage.
//
// The other options of admission-shares are part of the pipeline: runtime/shares reads the rules, the propose stage
// applies weights and write rates, and server/rpc limits reads.
package quotas

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"sluice/internal/gates"
	"sluice/runtime/member"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/server/admin"
	"sluice/server/daemon"
	"sluice/server/daemon/selfcheck"
	"sluice/server/features/quotas/command"
	"sluice/server/features/quotas/quota"
	"sluice/server/features/quotas/usage"
	"sluice/server/report"
	"sluice/server/web"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
)

// Feature plugs the prefix quotas and the usage report into the program.
var Feature = daemon.Feature{
	Commands: []daemon.Command{command.Usage},
	Attach:   attach,
}

// prefixes implements member.Prefixes.
type prefixes struct {
	*quota.Guard
	*usage.Monitor
	rises selfcheck.Rises
}

func attach(h *daemon.Host) (daemon.Hooks, error) {
	p := new(prefixes)
	h.Prefixes, h.Quotas = p.build, p.report
	return daemon.Hooks{Serve: func(_ *web.Config, routes *admin.Config) {
		h.Metrics.Registry().MustRegister(p.Collector())
		h.Metrics.AddGate(gates.PrefixQuota, p.Gate.Stats)
		routes.Queries[admin.UsagePath] = http.HandlerFunc(p.serveUsage)
	}}, nil
}

func (p *prefixes) build(m *member.Member, env worker.Env, next system.Proposer) member.Prefixes {
	read := func(read func(*apply.View)) {
		view := m.View()
		defer view.Release()
		read(view)
	}
	p.Guard = quota.NewGuard(env, quota.Config{
		Propose: next.Propose, Barrier: m.Barrier, Read: read, Rules: m.Shares,
		Auth: func() *auth.Table { return m.Tables().Auth },
	})
	p.Monitor = usage.NewMonitor(usage.Store{
		Read: read, Revision: m.Revision, LeaderChanged: m.LeaderChanged,
		CatchUp: func(ctx context.Context) bool { return m.Leader() != 0 && m.Barrier(ctx, nil) == nil },
	})
	return p
}

// report returns the quotas for the status. Unlike the usage report, it walks no keys.
func (p *prefixes) report() (list []report.PrefixQuota) {
	quotas, exceeded := p.Quotas(), map[string]float64{}
	for _, q := range quotas {
		exceeded[q.Prefix] = float64(q.Exceeded)
	}
	rose := p.rises.Observe(time.Now(), exceeded)
	for _, q := range quotas {
		list = append(list, report.PrefixQuota{
			Rule: q.Rule, Prefix: q.Prefix, Keys: q.Keys, KeysMax: q.KeysMax, Bytes: q.LiveBytes, BytesMax: q.BytesMax,
			WarnOnly: q.WarnOnly, Exceeded: !rose[q.Prefix].IsZero(),
		})
	}
	return list
}

// serveUsage has a bounded cost to the member, however often it is called.
func (p *prefixes) serveUsage(w http.ResponseWriter, r *http.Request) {
	out, values := json.NewEncoder(w), r.URL.Query() // it fails only if the caller has left
	refuse := func(reason string) {
		w.WriteHeader(http.StatusBadRequest)
		_ = out.Encode(admin.Answer{Error: reason})
	}
	q := usage.Query{Prefix: values.Get("prefix")}
	for name, field := range map[string]*int{"depth": &q.Depth, "limit": &q.Limit} {
		var err error
		if *field, err = strconv.Atoi(cmp.Or(values.Get(name), "0")); err != nil {
			refuse(name + " must be a whole number")
			return
		}
	}
	result, err := p.Report(r.Context(), q)
	if err != nil { // an invalid query, or the caller has left
		refuse(err.Error())
		return
	}
	result.Quotas = p.Quotas()
	_ = out.Encode(result)
}
