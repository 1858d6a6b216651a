package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/runtime/backup/archive/scratch"
)

// plan reads the past and the present, and decides what to write.
func (r *revert) plan(ctx context.Context, c *cluster) (*revertReport, error) {
	report := &revertReport{Applied: r.apply, ofNamespace: r.namespace != nil, targetFlag: r.past.targetFlag()}
	current, err := c.revision(ctx, r.keys[0]) // before a long download
	if err != nil {
		return nil, err
	}
	if r.namespace != nil {
		if err := r.aimAtDeletion(ctx, c, current, report); err != nil {
			return nil, err
		}
	}
	if !r.past.archived() {
		return report, r.compare(ctx, c, current, report)
	}
	return report, scratch.With(func(file string) error {
		if err := r.past.download(ctx, file, current); err != nil {
			return err
		}
		if current, err = c.revision(ctx, r.keys[0]); err != nil {
			return err
		}
		return r.compare(ctx, c, current, report)
	})
}

// compare fills the report with what to write. current is the cluster's revision.
func (r *revert) compare(ctx context.Context, c *cluster, current int64, report *revertReport) (err error) {
	r.base = cmp.Or(r.base, current)
	newest := r.base
	if r.past.live() {
		newest = max(r.base, r.past.revision)
	}
	if newest > current {
		return fmt.Errorf("revision %d is in the future: the cluster is at revision %d", newest, current)
	}
	report.Base, report.onlyCreates = r.base, r.onlyDeleted || report.ofNamespace
	if r.namespace != nil {
		err = r.compareNamespace(ctx, c, current, report)
	} else {
		err = r.compareKeys(ctx, c, current, report)
	}
	if errors.Is(err, rpctypes.ErrCompacted) && r.past.live() {
		err = fmt.Errorf("%w; use --from with an archive or a backup that has revision %d", err, r.past.revision)
	}
	if err != nil {
		return err
	}
	report.Target, report.Time = r.past.revision, r.past.reached
	if err := r.leaveDeletedSince(ctx, c, current, report); err != nil {
		return err
	}
	if _, err = c.dropExpired(ctx, report.changes()); err == nil && r.namespace == nil {
		err = r.leaveUnreadable(ctx, c, current, report)
	}
	return err
}

// compareKeys finds the difference between the past and the base revision.
func (r *revert) compareKeys(ctx context.Context, c *cluster, current int64, report *revertReport) error {
	changes, err := difference(c.selected(ctx, r.keys, r.base), r.past.records(ctx, c, r.keys))
	if errors.Is(err, rpctypes.ErrCompacted) && r.base < current {
		// A key that has not been written since the base is the same in the current revision.
		changes, err = difference(c.selected(ctx, r.keys, current), r.past.records(ctx, c, r.keys))
		leaveWrittenSince(changes, r.base)
	}
	if r.onlyDeleted {
		changes = slices.DeleteFunc(changes, func(ch *change) bool { return ch.now != nil })
	}
	report.stages = [][]*change{changes}
	return err
}

// leaveDeletedSince settles the missing keys that a client deleted after the base revision. No guard can see this,
// because a missing key has no mod revision.
func (r *revert) leaveDeletedSince(ctx context.Context, c *cluster, current int64, report *revertReport) error {
	missing := map[string]*change{}
	for _, ch := range report.changes() {
		if ch.now == nil {
			missing[string(ch.key)] = ch
		}
	}
	if len(missing) == 0 {
		return nil
	}
	visit := func(event *mvccpb.Event) {
		if ch := missing[string(event.GetKv().GetKey())]; ch != nil && event.Type == mvccpb.Event_DELETE {
			ch.outcome = conflict
		}
	}
	unseen := r.base // the cluster no longer has the changes after the base up to this revision
	for _, s := range r.keys {
		first, err := c.changes(ctx, s, r.base+1, current, visit)
		if err != nil {
			return fmt.Errorf("look for deletions after revision %d: %w", r.base, err)
		}
		unseen = max(unseen, first-1)
	}
	if unseen > r.base && r.past.archived() {
		if reached, err := replayRange(ctx, r.past.archive, r.base+1, unseen, visit); err != nil || reached >= unseen {
			return err
		}
	}
	if unseen > r.base {
		report.Unseen = unseen
	}
	return nil
}
