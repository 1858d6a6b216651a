package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/server/access/redact"
	"sluice/server/admin"
	"sluice/server/admin/adminsocket"
	"sluice/server/config"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/stages/replicate/peer"
)

// pipelineCall is the path under /sluice/ where members exchange pipeline statistics.
const pipelineCall = "pipeline"

// newPipeline creates the pipeline page and serves this member's statistics to peers.
func (d *diagnosis) newPipeline() *statuspage.Pipeline {
	p := statuspage.New(statuspage.Config{
		Metrics: d.Metrics, Version: config.Own, Cluster: d.Member.ClusterID(), Self: d.Member.MemberID(),
		Members: d.knownMembers, State: d.pipelineState, Database: d.database,
		Health: d.pipelineHealth, Build: config.BuildID(),
		Settings: d.Settings, Instance: admin.Instance(), TuneFlags: d.tuneFlags, Reaches: d.tuneReaches, Process: d.Process,
		Conditions: d.Conditions, Tracer: d.Tracer, Restarted: d.Initialized,
		Ceilings: d.Ceilings,
		Standing: func() (leader, term uint64) { return d.Member.Leader(), d.Member.Term() },
		Ask: func(ctx context.Context, id uint64, request []byte) ([]byte, error) {
			if d.Member.Err() != nil {
				return d.callAfterFailure(ctx, id, request)
			}
			response, err := d.Transport.Call(ctx, id, pipelineCall, request)
			if errors.Is(err, peer.ErrNotSluice) {
				return nil, statuspage.ErrForeign
			} else if err == nil {
				d.Member.RefreshHealth(ctx, id)
			}
			return response, err
		},
		Allowed: d.CheckCaller, Clients: d.Clients, LimitingRule: d.limitingRule, Events: d.Events,
		Queries: map[string]http.Handler{statuspage.TopPath: d.top, statuspage.IncidentsPath: d.incidents},
	})
	d.Transport.Handle(pipelineCall, http.HandlerFunc(p.ServePeer))
	return p
}

// adminCluster returns all members with their current meters.
func (d *diagnosis) adminCluster(ctx context.Context) admin.Cluster {
	c := admin.Cluster{
		Report: d.pipeline.Report(ctx), ClientURLs: map[string][]string{}, Auth: d.authEnabled(),
	}
	for _, m := range d.Member.Tables().Members.List() {
		c.ClientURLs[text.Hex(m.ID)] = m.ClientURLs
	}
	return c
}

// knownMembers lists the cluster members, sorted by name.
func (d *diagnosis) knownMembers() []statuspage.Known {
	var known []statuspage.Known
	links := d.Transport.Status()
	for _, m := range d.Member.Tables().Members.List() {
		k := statuspage.Known{ID: m.ID, Name: m.Name, Learner: m.IsLearner, PeerURL: redact.Text(strings.Join(m.PeerURLs, ","))}
		if len(m.ClientURLs) > 0 {
			k.ClientURL = redact.Text(m.ClientURLs[0])
		}
		if i := slices.IndexFunc(links, func(s peer.Status) bool { return s.ID == m.ID }); i >= 0 {
			link := links[i]
			k.Failure, k.Error = link.Failure.Cause, redact.Text(link.Failure.Error)
			if !link.Sluice && link.Version != "" {
				k.Version = "etcd-" + link.Version
			}
		}
		known = append(known, k)
	}
	slices.SortFunc(known, func(a, b statuspage.Known) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return known
}

// pipelineState returns the figures that do not come from the counters.
func (d *diagnosis) pipelineState() *report.Figures {
	const slowMax, clientsMax = 20, 10
	f := &report.Figures{
		Raft: raftStats(d.Member.RaftStatus()), AlarmMembers: d.Alarms(),
		Memory: new(d.Memory()), Slow: d.Tracer.Slow(), Stalled: errorText(d.Member.Stalled()), Features: d.features(),
	}
	for _, a := range f.AlarmMembers {
		f.Alarms = append(f.Alarms, a.Type)
	}
	f.Slow = f.Slow[:min(len(f.Slow), slowMax)]
	f.Raft.Commit, f.Raft.Applied = d.Member.CommitIndex(), d.Member.AppliedIndex()
	view := d.Member.View()
	f.Store.Revision, f.Store.Keys = view.KV.Revision(), view.KV.Keys()
	view.Release()
	size, inUse, quota := d.Member.DBSize()
	f.Store.Size, f.Store.InUse, f.Store.Quota = size, inUse, max(quota, 0)
	for _, c := range d.Clients.Clients(clientsMax) {
		f.Clients = append(f.Clients, report.Client{
			Host: c.Host, User: c.User, Requests: uint64(c.Requests), Received: uint64(c.Received), Sent: uint64(c.Sent),
		})
	}
	return f
}

func (d *diagnosis) database() counters.Reading {
	size, _, quota := d.Member.DBSize()
	view := d.Member.View()
	defer view.Release()
	return counters.Reading{
		Size: size, Quota: max(quota, 0), CompactRevision: view.KV.CompactRevision(),
		LowVolume:      errorText(d.Member.LowSpace()),
		AutoCompaction: d.Member.CompactRetention() > 0 || d.Config.AutoCompactionMode == config.ModeQuota,
	}
}

func (d *diagnosis) limitingRule(client loads.Standout) string {
	value, _ := d.Settings.Get(settings.Rules)
	list, _ := shares.Parse(value) // the value in force is valid
	return shares.Limiting(list, calls.Named(client.User, "").User, client.Prefix)
}

// pipelineHealth returns the health of the cluster and its members.
func (d *diagnosis) pipelineHealth() (report.Health, map[uint64]report.MemberHealth) {
	h, members := d.Member.Health(), map[uint64]report.MemberHealth{}
	for id, m := range h.Members {
		out := report.MemberHealth{
			Role: m.Role, State: string(m.State), Mismatch: m.Mismatch, Defragmenting: m.Defragmenting,
			DefragPostponed: m.DefragPostponed, CompactedEarly: m.CompactedEarly,
		}
		if m.Scrub != nil {
			out.Scrub = &report.Job{Interval: m.Scrub.Interval.Seconds(), Last: m.Scrub.Last}
		}
		if m.Backup != nil {
			out.Backup = &report.Job{Interval: m.Backup.Interval.Seconds(), Last: m.Backup.Last, Error: m.Backup.Error}
		}
		if a := m.Archive; a != nil {
			out.Archive = &report.Archive{
				History: a.History, Uploading: a.Uploading, Lag: a.Lag.Seconds(), Error: a.Error,
				Problem: a.Problem, GapBefore: a.GapBefore, BaseIndex: a.Base, BaseError: a.BaseError,
			}
		}
		members[id] = out
	}
	return report.Health{
		Voters: h.Voters, Live: h.Live, Unknown: h.Unknown, FailuresTolerated: h.FailuresTolerated,
	}, members
}

// raftStates holds the display names of raft's states.
var raftStates = map[raft.StateType]string{
	raft.StateLeader: "leader", raft.StateFollower: "follower", raft.StateCandidate: "candidate",
	raft.StatePreCandidate: "pre-candidate",
}

func raftStats(st raft.Status) report.Raft {
	out := report.Raft{State: raftStates[st.RaftState], Term: st.GetTerm()}
	if st.Lead != 0 {
		out.Leader = text.Hex(st.Lead)
	}
	last := st.Progress[st.ID].Match // the leader's last index
	for id, p := range st.Progress {
		if id == st.ID {
			continue
		}
		lag := last - min(p.Match, last)
		out.Progress = append(out.Progress,
			report.Progress{ID: text.Hex(id), Match: p.Match, Lag: lag, State: p.State.String()})
	}
	slices.SortFunc(out.Progress, func(a, b report.Progress) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// plainEndpoint returns the member's client address, or "" if it needs TLS files, whose location is unknown here.
func (d *diagnosis) plainEndpoint() string {
	if urls := d.Config.AdvertiseClientURLs; len(urls) > 0 && urls[0].Scheme == "http" {
		return urls[0].Host
	}
	return ""
}

// tuneFlags returns the flags with which sluice tune reaches this cluster from this member's machine.
func (d *diagnosis) tuneFlags() []string {
	switch endpoint := d.plainEndpoint(); {
	case endpoint == "":
		return []string{"--cluster", "--data-dir", d.Process().DataDir}
	case d.authEnabled():
		return []string{"--cluster", "--endpoint", endpoint, "--user", "root"}
	default:
		return []string{"--cluster", "--endpoint", endpoint}
	}
}

// tuneReaches reports whether sluice tune with tuneFlags can change a member.
func (d *diagnosis) tuneReaches(member *report.Tuning) bool {
	if d.plainEndpoint() != "" && d.authEnabled() {
		return true
	}
	return adminsocket.IsOwn(member.Socket)
}
