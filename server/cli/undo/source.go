package undo

import (
	"context"
	"errors"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
	"sluice/server/cli/archive"
)

// source is what --from names: a file, an archive, or neither.
type source struct {
	file    string
	archive replay.Source
}

// addFlags adds --from with the given usage text, and the flags for reading an archive.
func (s *source) addFlags(flags *pflag.FlagSet, usage string) {
	flags.Func("from", usage, func(text string) error {
		if text == "" {
			return errors.New("it is empty")
		}
		s.file, s.archive.URL = text, ""
		if archive.IsURL(text) {
			s.file, s.archive.URL = "", text
		}
		return nil
	})
	archive.AddFlags(flags, &s.archive)
}

func (s *source) archived() bool { return s.archive.URL != "" }

func (s *source) live() bool { return s.file == "" && !s.archived() }

// changeLog is the part of replay.Source that lists changes.
type changeLog interface {
	Bases(context.Context) ([]format.Point, error)
	Changes(context.Context, replay.Window, func(replay.Change) bool) ([]format.Range, error)
}

// replayRange calls visit with the changes from revision first to last. It returns the revision up to which the
// log has them all.
func replayRange(ctx context.Context, log changeLog, first, last int64, visit func(*mvccpb.Event)) (int64, error) {
	window := replay.Window{FromRevision: first, ToRevision: last}
	covered, err := log.Changes(ctx, window, func(c replay.Change) bool {
		visit(c.Event)
		return true
	})
	reached := first - 1
	for _, r := range covered {
		if r.First.Revision <= reached {
			reached = max(reached, r.Last.Revision)
		}
	}
	return reached, err
}

// gap is a run of revisions whose changes the archive lacks.
type gap struct{ first, last int64 }

// gaps returns what lies between ranges. A range starts with a state, and does not have the change that led to it.
func gaps(covered []format.Range) (all []gap) {
	for i := 1; i < len(covered); i++ {
		if g := (gap{covered[i-1].Last.Revision + 1, covered[i].First.Revision}); g.first <= g.last {
			all = append(all, g)
		}
	}
	return all
}
