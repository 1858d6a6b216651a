package undo

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/dbcheck"
	"sluice/stages/wire"
)

// past is the state that a revert goes back to. Without a file or an archive, it is in the cluster's history.
type past struct {
	source
	revision int64 // 0 for the newest one of the file or archive, until that is read
	time     time.Time
	reached  time.Time // the archive's time for the revision, once it is downloaded
}

func (p *past) addFlags(flags *pflag.FlagSet) {
	revisionFlag(flags, &p.revision, "to-revision",
		"go back to revision `N`; with --from, the default is the newest there")
	timeFlag(flags, &p.time, "to-time",
		"go back to this `time` of the archive, such as 90m, 14:05 or 2030-01-01T12:00:00Z")
	p.source.addFlags(flags, "read revision N from this `source` instead of the cluster's history: a backup, a "+
		"snapshot or an --archive-url. An archive needs room for one database in $TMPDIR")
}

// chosen reports whether there is a revision or a time.
func (p *past) chosen() bool { return p.revision != 0 || !p.time.IsZero() }

// targetFlag is how the user chose the past. Only a revision is sure to mean the same in another run.
type targetFlag int

const (
	toRevision targetFlag = iota
	toTime
	noTarget
)

// targetFlag must be called before the revision is looked up.
func (p *past) targetFlag() targetFlag {
	switch {
	case p.revision != 0:
		return toRevision
	case !p.time.IsZero():
		return toTime
	}
	return noTarget
}

func (p *past) check() error {
	switch {
	case !p.archived() && (!p.time.IsZero() || p.archive.History != ""):
		return errors.New("--to-time and --timeline need --from with an archive")
	case p.revision != 0 && !p.time.IsZero():
		return errors.New("use only one of --to-revision and --to-time")
	}
	return nil
}

// download rebuilds the archived state in file. current is the cluster's revision.
func (p *past) download(ctx context.Context, file string, current int64) error {
	p.file = file
	got, err := replay.RebuildBeside(ctx, p.archive, replay.Target{Revision: p.revision, Time: p.time}, current, p.file)
	p.reached = got.Time
	return err
}

// records reads the keys of all. Reading a file sets the revision.
func (p *past) records(ctx context.Context, c *cluster, all selection) records {
	if p.live() {
		return c.selected(ctx, all, p.revision)
	}
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		wanted, s := true, all.cover() // one range, because each call checks the whole file
		request := wire.RangeRequest{Key: s.key, RangeEnd: s.end, Revision: p.revision}
		revision, err := dbcheck.Keys(ctx, p.file, request, func(kv *mvccpb.KeyValue) bool {
			wanted = !all.contains(kv.Key) || yield(kv, nil)
			return wanted
		})
		if err != nil && wanted {
			yield(nil, err)
		} else if err == nil {
			p.revision = revision
		}
	}
}
