package undo

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/server/cli/undo/kubernetes"
)

// aimAtDeletion chooses the revision before the namespace's last deletion began, unless the user has chosen a past.
func (r *revert) aimAtDeletion(ctx context.Context, c *cluster, current int64, report *revertReport) error {
	key := []byte(r.namespace.Key())
	present, err := c.present(ctx, []*change{{key: key}})
	if err != nil {
		return err
	}
	terminating := kubernetes.Terminating(present[0])
	if terminating {
		err = r.warnOfTermination(ctx, c, current)
	}
	if err != nil || r.past.chosen() || r.past.file != "" {
		return err
	}
	exists := present[0] != nil && !terminating
	search := deletionSearch{key: key, end: current}
	if exists { // it was never deleted, or has been created again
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
	case exists:
		return fmt.Errorf("%s exists, and %s has no earlier deletion of it; to bring back objects that were deleted "+
			"from it, give --to-revision or --to-time", r.namespace, where)
	}
	return fmt.Errorf("%s does not have the start of a deletion of %s (key %s)%s", where, r.namespace, key, advice)
}

// warnOfTermination names the volumes that can still be saved. It does not wait for the past, which can take minutes to
// rebuild, or be unavailable.
func (r *revert) warnOfTermination(ctx context.Context, c *cluster, current int64) error {
	now, err := r.namespace.Read(c.selected(ctx, r.keys, current))
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(c.stderr, "The %s is still terminating.\n", r.namespace)
	for _, note := range now.Urgent() {
		if note.Verdict == kubernetes.Save {
			_, _ = fmt.Fprint(c.stderr, noteRow(note, " "))
		} else {
			r.blockers = append(r.blockers, note)
		}
	}
	return nil
}

// deletionSearch finds the last change of a namespace that does not just continue a deletion.
type deletionSearch struct {
	key   []byte
	end   int64     // the last revision to look at
	since time.Time // if set, the archive is not searched much further back

	revision int64 // of that change, or 0
	phase    kubernetes.Phase
	before   *mvccpb.KeyValue // the Namespace object before that change
	gap      *gap             // revisions that may hide a later change
	created  int64            // the revision that created the newest Namespace object seen
	archived int64            // the archive has every change after the one found, up to this revision
}

// visit takes changes in the order of their revisions.
func (s *deletionSearch) visit(event *mvccpb.Event) {
	if !bytes.Equal(event.GetKv().GetKey(), s.key) {
		return
	}
	s.created = max(s.created, event.GetKv().GetCreateRevision(), event.GetPrevKv().GetCreateRevision())
	if phase := kubernetes.PhaseOf(event); phase != kubernetes.Continues {
		s.revision, s.phase = event.GetKv().GetModRevision(), phase
		s.before = event.GetPrevKv()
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
		reached, err := replayRange(ctx, log, base.Revision+1, last, s.visit)
		if err != nil {
			return err
		}
		if i == len(bases)-1 { // the newest log may end before the cluster's
			s.archived = reached
		} else if reached < last {
			s.gap = &gap{base.Revision + 1, last}
		}
		if s.revision != 0 || s.gap != nil || base.Time.Before(s.since) {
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
	rescue, err := kubernetes.Plan(past, now, r.allowUnreadable)
	if err != nil {
		return fmt.Errorf("go back to revision %d: %w", r.past.revision, err)
	}
	report.Notes = append(report.Notes, rescue.Notes...)
	report.Terminating = now.Terminating()
	_, report.Created = past.Creation()
	if reason := r.earlierDeletion(ctx, c, past); reason != "" {
		note := kubernetes.Note{Key: []byte(r.namespace.Key()), Verdict: kubernetes.Check, Reason: reason}
		report.Notes = append(report.Notes, note)
	}
	for _, stage := range rescue.Stages {
		changes := make([]*change, len(stage))
		for i, kv := range stage {
			changes[i] = &change{key: kv.Key, target: kv, outcome: pending}
		}
		report.stages = append(report.stages, changes)
	}
	return nil
}

// earlierDeletionWindow is how long before a namespace's creation the archive is searched for a deletion.
const earlierDeletionWindow = 24 * time.Hour

// earlierDeletion describes a deletion shortly before the namespace of past was created. If a tool has created the
// namespace again, the data is in the one before it.
func (r *revert) earlierDeletion(ctx context.Context, c *cluster, past *kubernetes.State) string {
	revision, created := past.Creation()
	search := deletionSearch{key: []byte(r.namespace.Key()), end: revision - 1}
	var err error
	switch {
	case r.past.live():
		_, err = c.changes(ctx, span{key: search.key}, 1, search.end, search.visit)
	case r.past.archived() && !created.IsZero():
		search.since = created.Add(-earlierDeletionWindow)
		err = search.inArchive(ctx, r.past.archive)
	}
	switch {
	case err != nil:
		return fmt.Sprintf("the search for an earlier deletion failed: %v", err)
	case search.phase != kubernetes.Begins || past.IsSelf(search.before):
		return ""
	}
	return fmt.Sprintf("it replaced a namespace whose deletion began at revision %d; to bring that one back instead, "+
		"give --to-revision %d", search.revision, search.revision-1)
}
