package statuspage

import (
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/condition/jobs"
	"sluice/server/diagnosis/findings"
)

// Assess returns the findings, the most serious first, and a summary of the load if there are none.
func (c *Cluster) Assess() (found []findings.Finding, summary string) {
	in := findings.Cluster{HasLeader: c.Leader != ""}
	if c.Calls != nil {
		in.Calls = c.Calls.Record
	}
	if h := c.Health; h != nil {
		in.Redundancy = &findings.Redundancy{Voters: h.Voters, Live: h.Live, FailuresTolerated: h.FailuresTolerated}
	}
	for _, m := range c.Members {
		in.Members = append(in.Members, m.assessable(c))
		if m.ID != c.Self || m.Figures == nil {
			continue
		}
		// Alarms are replicated, so one member's list is complete.
		in.Alarms, in.Endpoint, in.Revision = m.Figures.AlarmMembers, m.ClientURL, m.Figures.Store.Revision
		if m.Figures.Capacity != nil {
			in.CompactRevision = m.Figures.Capacity.CompactRevision
		}
	}
	found = findings.Assess(in)
	if len(found) == 0 {
		summary = findings.Summary(in)
		if c.Calls != nil && (summary != findings.Idle || c.Calls.Notable()) {
			summary += " " + c.Calls.Text
		}
	}
	return found, summary
}

// announced returns the conditions that the health of a member shows without its own list.
func (m Member) announced(c *Cluster) []condition.Condition {
	if m.Health == nil {
		return nil
	}
	list := jobs.Mismatch(m.Health.Mismatch)
	if a := m.Health.Archive; a != nil {
		list = append(list, jobs.Archive(a.Problem, a.GapBefore, c.Leader != "")...)
	}
	return list
}

func (m Member) assessable(c *Cluster) findings.Member {
	out := findings.Member{ID: m.ID, Name: m.Name, Leader: m.ID == c.Leader, Learner: m.Learner}
	disconnected := m.Failure != ""
	if h := m.Health; h != nil {
		out.Fenced, out.Repairing = h.State == "fenced", h.State == "repairing"
		out.Promotable = h.Role == "learner" && h.State == "healthy"
		if h.Archive != nil {
			out.ArchiveLag, out.ArchiveError = fromSeconds(h.Archive.Lag), h.Archive.Error
		}
		disconnected = disconnected || h.State == "unreachable" && m.Reach != Live
	}
	if disconnected || m.Reach == Late || m.Reach == Silent {
		out.Absence = &findings.Absence{
			Disconnected: disconnected, Cause: m.Failure, PeerURL: m.PeerURL, Error: m.Error,
			For: time.Duration(m.Age) * time.Millisecond,
		}
	}
	if m.Reach == Live && m.Figures != nil {
		out.Figures = m.Figures.assessable()
	}
	if out.Figures == nil || m.Figures.Conditions == nil {
		out.Conditions = condition.About(m.ID, m.Name, m.announced(c)...)
		return out
	}
	for _, own := range m.Figures.Conditions {
		out.Conditions = append(out.Conditions, condition.Condition(own))
	}
	return out
}

func (f *Figures) assessable() *findings.Figures {
	out := &findings.Figures{
		Reads: f.Reads, Writes: f.Writes, QuorumWait: fromMicros(f.Quorum.Worst),
		Size: f.Store.Size, InUse: f.Store.InUse, Quota: f.Store.Quota,
		Applied: f.Raft.Applied, Window: fromSeconds(f.Window), Rejected: map[string]float64{},
	}
	if f.Features != nil {
		out.Features = *f.Features
	}
	for _, g := range f.Gates {
		out.Rejected[g.Name] = g.Refused
	}
	for _, class := range f.Watch.Classes {
		out.WatchLag = max(out.WatchLag, class.Lag)
	}
	if f.Capacity != nil {
		out.Capacity = *f.Capacity
	}
	for _, s := range f.Stages {
		stage := findings.Stage{Name: s.Name, Busy: s.Busy, Service: fromMicros(s.Service.Worst)}
		if s.Fsync != nil {
			stage.Fsync, stage.FsyncMean = fromMicros(s.Fsync.Worst), fromMicros(s.FsyncMean)
		}
		out.Stages = append(out.Stages, stage)
	}
	for _, b := range f.Mailboxes {
		if i := slices.IndexFunc(f.Stages, func(s Stage) bool { return s.Name == b.Stage }); i >= 0 {
			out.Stages[i].InHand = max(out.Stages[i].InHand, fromMicros(b.InHand))
		}
		box := findings.Mailbox{Name: b.Name, Capacity: b.Capacity, Fill: float64(b.Depth) / float64(max(b.Capacity, 1))}
		if b.BytesMax > 0 {
			box.Fill = max(box.Fill, float64(b.Bytes)/float64(b.BytesMax))
		}
		// Members of the first release count events as waiting even if nobody watches.
		if b.Name != "watch" || f.Watch.Streams > 0 {
			box.Oldest = fromMicros(b.Oldest)
		}
		out.Mailboxes = append(out.Mailboxes, box)
	}
	return out
}

func fromSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
func fromMicros(us float64) time.Duration { return time.Duration(us * float64(time.Microsecond)) }
