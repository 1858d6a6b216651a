package workers

import (
	"cmp"
	"context"
	"time"

	"sluice/internal/condition"
	"sluice/internal/meter"
	"sluice/internal/text"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/health"
	"sluice/runtime/workers/roles"
)

// Health describes the cluster as this member sees it. It does not wait for peers.
func (w *Set) Health() health.Cluster {
	peers := w.peers()
	c := health.Describe(peers)
	c.FailuresTolerated = health.Tolerated(peers, health.MissingLinks(peers, w.settled))
	return c
}

func (w *Set) peers() []roles.Peer {
	return roles.Peers(w.stages.Store.Tables().Members.List(), w.status, w.connected)
}

// status is Board.Peer, with this member's own volumes as they were last measured.
func (w *Set) status(id uint64) (announce.Status, bool) {
	s, ok := w.Board.Peer(id)
	if id == w.env.ID {
		s.Space = w.cfg.LastSpace()
	}
	return s, ok
}

// LowOnSpace reports whether a volume of the member id is known to be down to its reserve.
func (w *Set) LowOnSpace(id uint64) bool {
	s, _ := w.status(id)
	return s.Space != nil && s.Space.Low
}

// Behind reports whether the member id is known to respond without storing the committed entries.
func (w *Set) Behind(id uint64) bool {
	s, ok := w.status(id)
	return ok && !s.Fenced && !s.Repairing && !(roles.Peer{Connected: true, Status: &s}).Live()
}

// Refresh requests the status of a peer that has just connected or was not live, because Health would be outdated.
func (w *Set) Refresh(ctx context.Context, id uint64) {
	if s, ok := w.Board.Peer(id); !ok || !w.settled(id) || !(roles.Peer{Connected: true, Status: &s}).Live() {
		_, _ = w.Board.Fetch(ctx, id) // the old status expires by itself
	}
}

// settled reports whether the peers have had the time to notice that a connected member is there, and to announce it.
func (w *Set) settled(id uint64) bool {
	return id == w.env.ID || time.Since(w.cfg.Network.ActiveSince(id)) > 3*w.env.Election
}

// PublishHealth announces the member's schedules, and registers its metrics and conditions in place of an earlier
// member's.
func (w *Set) PublishHealth() {
	w.Board.Update(func(s *announce.Status) {
		s.ScrubInterval = w.cfg.ScrubInterval
		if w.cfg.BackupDir != "" {
			s.BackupInterval = w.cfg.BackupInterval
		}
	})
	meter.Replace(w.cfg.Metrics.Registry(), &health.Collector{ID: w.env.ID, Cluster: w.Health, Local: w.Board.Local})

	w.env.Conditions.Probe("links", w.missingLinks)
	started := time.Now()
	w.env.Conditions.Probe("jobs", func() []condition.Condition {
		size, _ := w.stages.Store.Size()
		return health.Local{
			Status: w.Board.Local(), Started: started, DatabaseBytes: size,
			HasLeader: w.stages.Member.Leader() != 0, AllScrub: w.Health().Unknown == 0,
		}.Conditions(time.Now())
	})
}

// missingLinks reports the links that are down between other members. It reads their announcements.
func (w *Set) missingLinks() (found []condition.Condition) {
	names := map[uint64]string{}
	for _, m := range w.stages.Store.Tables().Members.List() {
		names[m.ID] = cmp.Or(m.Name, text.Hex(m.ID))
	}
	for _, l := range health.MissingLinks(w.peers(), w.settled) {
		c := condition.Link.Warn("%s is not connected to %s, although both are running.", names[l.From], names[l.To])
		c.Member, c.Peer = text.Hex(l.From), text.Hex(l.To)
		found = append(found, c)
	}
	return found
}
