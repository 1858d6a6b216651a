package replay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"sluice/internal/sleep"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

const (
	// idleWait is how long after a time a running cluster needs to record that it was idle then, with a margin.
	idleWait = 20 * time.Second
	// segmentWait is the same for the upload of a change.
	segmentWait = 3 * time.Second
	pollPause   = 500 * time.Millisecond
)

// errGrown means that the archive has new segments, so it must be listed again.
var errGrown = errors.New("the archive has grown")

func (h *history) listIdle(ctx context.Context) ([]format.Idle, error) {
	names, err := h.archive.list(ctx, path.Join(h.Name, format.IdleDir), store.Span{})
	return format.ParseIdle(names), err
}

// afterEnd returns nil if the archive's end is the state at the target time, which follows it. For a recent time, it
// waits for the cluster to say so.
func (s *search) afterEnd(ctx context.Context, short *ShortError) error {
	t, end, live := s.target, short.Last, s.live != 0
	if s.live == end.Revision {
		return nil
	}
	recordless, err := s.predatesLabels(ctx)
	if err != nil {
		return err
	}
	deadline := s.deadline(live || recordless)
	for polls, first := 0, (time.Time{}); ; polls++ {
		records, err := s.listIdle(ctx)
		if err != nil {
			return err
		}
		records = slices.DeleteFunc(records, func(r format.Idle) bool { return !s.moment().plausible(r.Time) })
		short.idleUntil = format.IdleUntil(records, end)
		if polls == 0 {
			first = short.idleUntil
		}
		// A record from after the restore began also settles a time in the future.
		if until := short.idleUntil; !until.Before(t.Time) || until.After(first) && !until.Before(s.began) {
			return nil
		}
		// Members also stop in a rolling restart, so a segment may still be on its way.
		if at, stopped := format.Stopped(records, end); stopped && !live && !time.Now().Before(s.deadline(true)) {
			s.archive.progress(fmt.Sprintf("The cluster stopped at %s. Using its last state, which is wrong only if "+
				"it has run without this archive since", format.Point{Time: at}.Stamp()), 0, 0)
			return nil
		}
		if !time.Now().Before(deadline) {
			break
		}
		if polls == 0 {
			s.archive.progress("Waiting for the cluster to archive that time", 0, 0)
		}
		if err := s.poll(ctx, end); err != nil {
			return err
		}
	}
	if !recordless || live {
		return short
	}
	s.archive.progress(fmt.Sprintf("Warning: the release that wrote this archive does not record idle time. Using "+
		"its end at %s; later changes may not have been archived", describe(end)), 0, 0)
	return nil
}

// deadline returns until when the archive may still reach the target. brief says that no idle record is expected.
func (s *search) deadline(brief bool) time.Time {
	from := slices.MinFunc([]time.Time{s.target.Time, s.began}, time.Time.Compare)
	switch {
	case s.archive.source.objects != nil:
		return time.Time{}
	case brief:
		return from.Add(segmentWait)
	}
	return from.Add(idleWait)
}

// poll pauses, and returns errGrown if a segment then follows end.
func (s *search) poll(ctx context.Context, end format.Point) error {
	if !sleep.For(ctx, pollPause) {
		return ctx.Err()
	}
	after := store.Span{After: format.IndexBound(end.Index + 1)}
	names, err := s.archive.list(ctx, path.Join(s.Name, format.LogDir), after)
	for _, name := range names {
		if _, ok := format.ParseSegment(name); ok {
			return errGrown
		}
	}
	return err
}

// predatesLabels reports whether the newest base is from a release without labels. That release promised its newest
// state for any later time, and left nothing to check that with.
func (s *search) predatesLabels(ctx context.Context) (bool, error) {
	a, base := s.archive, s.bases[len(s.bases)-1]
	parts := store.Span{After: base.Upload, Before: format.UploadBound(base.Upload)}
	names, err := a.list(ctx, path.Join(s.Name, format.PartDir), parts)
	if keys, _ := format.Parts(base.Upload, names); err != nil || keys != "" {
		return false, err
	}
	content, err := a.decode(a.fetch(ctx, s.basePath(base)))
	if _, damaged := errors.AsType[*objectError](err); damaged {
		return false, nil
	}
	var manifest format.Manifest
	return err == nil && json.Unmarshal(content.Data, &manifest) == nil && !manifest.Labelled, err
}
