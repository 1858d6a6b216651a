package undo

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/server/internal/cli/undo/kubernetes"
)

// aimAtDeletion refuses a terminating namespace. Unless the user has chosen a past, it chooses the revision before the
// namespace's last deletion began.
func (r *revert) aimAtDeletion(ctx context.Context, c *cluster, current int64, report *revertReport) error {
	key := []byte(r.namespace.Key())
	present, err := c.present(ctx, []*change{{key: key}})
	if err != nil {
		return err
	}
	if err := r.namespace.CheckSettled(present[0]); err != nil || r.past.chosen() || r.past.file != "" {
		return err
	}
	search := deletionSearch{key: key, end: current}
	if present[0] != nil { // it was never deleted, or has been created again
		search.end = present[0].CreateRevision - 1
	}
	where, advice := "the archive", ""
	if r.past.archived() {
		if err = search.inArchive(ctx, r.past.archive); err == nil && search.gap == nil {
			err = search.afterArchive(ctx, c, report)
		}
	} else {
		where, advice = "the cluster's history", "; if it has been compacted, use --from with the archive"
		_, err = c.changes(ctx, span{key: key}, 1, search.end, search.visit)
	}
	const choose = "choose --to-revision with the help of sluice history"
	switch {
	case err != nil:
		return fmt.Errorf("find the deletion of %s: %w", r.namespace, err)
	case search.phase == kubernetes.Unreadable:
		return fmt.Errorf("%s is encrypted, so the start of its deletion cannot be found: %s %s",
			r.namespace, choose, key)
	case search.gap != nil:
		return fmt.Errorf("the archive has a gap between revisions %d and %d, which may hide a deletion of %s: %s %s",
			search.gap.first, search.gap.last, r.namespace, choose, key)
	case search.phase == kubernetes.Begins:
		r.past.revision = search.revision - 1
		return nil
	case present[0] != nil:
		return fmt.Errorf("%s exists, and %s has no earlier deletion of it; to bring back objects that were deleted "+
			"from it, give --to-revision or --to-time", r.namespace, where)
	}
	return fmt.Errorf("%s does not have the start of a deletion of %s (key %s)%s", where, r.namespace, key, advice)
}

// deletionSearch finds the last change of a namespace that does not just continue a deletion.
type deletionSearch struct {
	key []byte
	end int64 // the last revision to look at

	revision int64 // of that change, or 0
	phase    kubernetes.Phase
	gap      *gap  // revisions that may hide a later change
	created  int64 // the revision that created the newest Namespace object seen
	archived int64 // the archive has every change after the one found, up to this revision
}

// visit takes changes in the order of their revisions.
func (s *deletionSearch) visit(event *mvccpb.Event) {
	if !bytes.Equal(event.GetKv().GetKey(), s.key) {
		return
	}
	s.created = max(s.created, event.GetKv().GetCreateRevision(), event.GetPrevKv().GetCreateRevision())
	if phase := kubernetes.PhaseOf(event); phase != kubernetes.Continues {
		s.revision, s.phase = event.GetKv().GetModRevision(), phase
	}
}

// inArchive replays one base's log at a time, newest first, because a deletion is usually recent.
func (s *deletionSearch) inArchive(ctx context.Context, log changeLog) error {
	bases, err := log.Bases(ctx)
	if err != nil {
		return err
	}
	last := s.end
	s.archived = s.end
	for i, base := range slices.Backward(bases) {
		if base.Revision >= last {
			continue
		}
		reached, err := replay(ctx, log, base.Revision+1, last, s.visit)
		if err != nil {
			return err
		}
		if i == len(bases)-1 { // the newest log may end before the cluster's
			s.archived = reached
		} else if reached < last {
			s.gap = &gap{base.Revision + 1, last}
		}
		if s.revision != 0 || s.gap != nil {
			return nil
		}
		last = base.Revision
	}
	return nil
}

// afterArchive searches the cluster's history for the revisions that the archive lacks at its end. It refuses a later
// deletion than the archive's, and adds a note to report if compaction may hide one.
func (s *deletionSearch) afterArchive(ctx context.Context, c *cluster, report *revertReport) error {
	live := deletionSearch{key: s.key}
	first, err := c.changes(ctx, span{key: s.key}, s.archived+1, s.end, live.visit)
	switch {
	case err != nil:
		return err
	case live.phase == kubernetes.Begins:
		return fmt.Errorf("the last one began at revision %d, but the archive ends at revision %d: leave out --from, "+
			"or give --to-revision for an older state", live.revision, s.archived)
	case s.phase == kubernetes.Begins && live.created > s.revision:
		return fmt.Errorf("it was created again at revision %d and deleted, but the archive ends at revision %d: "+
			"give --to-revision for an older state", live.created, s.archived)
	case first > s.archived+1:
		reason := fmt.Sprintf("the archive ends at revision %d and the cluster's history starts at revision %d, "+
			"so a later deletion between them would be missed", s.archived, first)
		report.Notes = append(report.Notes, kubernetes.Note{Key: s.key, Verdict: kubernetes.Check, Reason: reason})
	}
	return nil
}

// compareNamespace plans the objects to create. It reads the current revision even if the base is older, because what
// is safe to create depends on the present.
func (r *revert) compareNamespace(ctx context.Context, c *cluster, current int64, report *revertReport) error {
	past, err := r.namespace.Read(r.past.records(ctx, c, r.keys))
	if err != nil {
		return err
	}
	now, err := r.namespace.Read(c.selected(ctx, r.keys, current))
	if err != nil {
		return err
	}
	rescue, err := kubernetes.Plan(past, now)
	if err != nil {
		return fmt.Errorf("go back to revision %d: %w", r.past.revision, err)
	}
	report.Notes = append(report.Notes, rescue.Notes...)
	for _, stage := range rescue.Stages {
		changes := make([]*change, len(stage))
		for i, kv := range stage {
			changes[i] = &change{key: kv.Key, target: kv, outcome: pending}
		}
		report.stages = append(report.stages, changes)
	}
	return nil
}
