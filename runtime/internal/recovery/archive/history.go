package archive

import (
	"context"
	"math/rand/v2"
	"time"

	"sluice/internal/archive/format"
	"sluice/internal/datadir"
	"sluice/runtime/internal/remote"
	"sluice/stages/apply/members"
)

// historyFile holds the history's name. A cluster ID would not do: unrelated clusters can have the same one, and so can
// a restored cluster. A restore by any tool leaves no such file, and a member without one learns the name from a peer.
const historyFile = datadir.Timeline

// ForgetHistory makes the member with this snapshot directory start a new history, unless a peer has one.
func ForgetHistory(snapDir string) error { return datadir.Remove(snapDir, historyFile) }

// owns reports whether this member can write to the history of that name.
func (s *Stage) owns(name string) bool {
	h, ok := format.ParseHistory(name)
	return ok && h.Version == format.Version && h.ClusterID == s.cfg.ClusterID
}

// nextHistory returns the history that replaces old, which may be empty: the newest one of any peer, or a new one.
func (s *Stage) nextHistory(ctx context.Context, old string) (string, error) {
	if err := s.barrier(ctx); err != nil {
		return "", err
	}
	next := old
	others := remote.Others(s.cfg.Members(), s.env.ID)
	for _, name := range remote.FanOut(ctx, others, s.env.Election, s.historyOf) {
		next = max(next, name)
	}
	if next != old {
		return next, nil
	}
	began := s.cfg.Wall(time.Now())
	if h, _ := format.ParseHistory(old); began.Sub(h.Began) < time.Second { // peers adopt only a later name
		began = h.Began.Add(time.Second)
	}
	return format.HistoryName(s.cfg.ClusterID, began, rand.Uint32()), nil
}

func (s *Stage) historyOf(ctx context.Context, peer members.Member) string {
	if status, err := s.cfg.Board.Fetch(ctx, peer.ID); err == nil && status.Archive != nil &&
		s.owns(status.Archive.History) {
		return status.Archive.History
	}
	return ""
}
