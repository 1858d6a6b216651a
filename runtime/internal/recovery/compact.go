package recovery

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/autocompact"
	"sluice/stages/apply/mvcc"
)

func (w *Workers) buildAutoCompact() {
	metrics := autocompact.NewMetrics(w.cfg.Metrics.Registry())
	if !w.cfg.CompactNearQuota {
		return
	}
	w.compactor = autocompact.New(w.env, autocompact.Config{
		Retention: w.cfg.CompactRetention, Member: w.stages.Member, Watched: w.watched, Compact: w.compact,
		Metrics:  metrics,
		Announce: func(recent bool) { w.Board.Update(func(s *announce.Status) { s.CompactedEarly = recent }) },
		Revisions: func() (current, compacted int64) {
			view := w.stages.Store.View()
			defer view.Release()
			return view.KV.Revision(), view.KV.CompactRevision()
		},
	})
}

// RunAutoCompact compacts when the quota is near. It returns at once if that is off.
func (w *Workers) RunAutoCompact(ctx context.Context) error {
	if w.compactor == nil {
		return nil
	}
	return w.compactor.Run(ctx)
}

func (w *Workers) watched() (oldest int64) {
	for _, m := range w.cfg.Network.Members().List() {
		if status, _ := w.Board.Peer(m.ID); status.Watched > 0 {
			oldest = min(cmp.Or(oldest, status.Watched), status.Watched)
		}
	}
	return oldest
}

func (w *Workers) compact(ctx context.Context, revision int64) error {
	request := &pb.CompactionRequest{Revision: revision, Physical: true}
	result, err := w.stages.Propose(ctx, &pb.InternalRaftRequest{Compaction: request})
	switch err = cmp.Or(err, result.Err); {
	case errors.Is(err, mvcc.ErrCompacted): // a client was quicker
		return nil
	case err != nil:
		return err
	}
	select {
	case <-result.Physical:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
