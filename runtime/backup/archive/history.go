package archive

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"sluice/internal/datadir"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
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
	if next, err := s.newestHistory(ctx, old); err != nil || next != old {
		return next, err
	}
	began := s.cfg.Wall(time.Now())
	if h, _ := format.ParseHistory(old); began.Sub(h.Began) < time.Second { // peers adopt only a later name
		began = h.Began.Add(time.Second)
	}
	return format.HistoryName(s.cfg.ClusterID, began, rand.Uint32()), nil
}

var errHistoryUnknown = errors.New("cannot connect to a majority of the voters to learn the cluster's timeline")

// newestHistory returns a peer's history that is later than own, or else own if a majority of the voters has responded.
// A barrier is no substitute, because consensus also works for a member that cannot dial its peers.
func (s *Stage) newestHistory(ctx context.Context, own string) (string, error) {
	newest, voters, responses := own, 0, 0
	list := s.cfg.Members()
	for i, response := range peercall.FanOut(ctx, list, s.env.Election, s.historyOf) {
		newest = max(newest, response.history)
		if list[i].IsLearner {
			continue
		}
		voters++
		if response.received {
			responses++
		}
	}
	if newest == own && responses <= voters/2 {
		return "", errHistoryUnknown
	}
	return newest, nil
}

// historyResponse is what a member says about its history.
type historyResponse struct {
	received bool
	history  string // empty if it has none that this member can use
}

func (s *Stage) historyOf(ctx context.Context, m members.Member) historyResponse {
	status, unsupported, err := announce.Probe(ctx, m.ID, s.cfg.Board.Fetch, s.cfg.Connected)
	if err != nil { // a member without a status has no archive either
		return historyResponse{received: unsupported}
	}
	if status.Archive == nil || !s.owns(status.Archive.History) {
		return historyResponse{received: true}
	}
	return historyResponse{received: true, history: status.Archive.History}
}
