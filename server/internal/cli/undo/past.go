package undo

import (
	"context"
	"errors"
	"flag"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime"
	"sluice/server/internal/cli/archive"
)

// past is the state that a revert goes back to. Without a file or an archive, it is in the cluster's history.
type past struct {
	revision int64 // 0 for the newest one of the file or archive, until that is read
	time     time.Time
	file     string
	archive  runtime.ArchiveSource
}

func (p *past) addFlags(flags *flag.FlagSet) {
	revisionFlag(flags, "to-revision", &p.revision)
	flags.Func("to-time", "", func(text string) (err error) {
		if p.time, err = time.Parse(time.RFC3339, text); err != nil || p.time.IsZero() {
			return errors.New("it is not an RFC 3339 time such as 2030-01-01T12:00:00Z")
		}
		return nil
	})
	flags.Func("from", "", func(text string) error {
		if text == "" {
			return errors.New("it is empty")
		}
		if p.file, p.archive.URL = text, ""; archive.IsURL(text) {
			p.file, p.archive.URL = "", text
		}
		return nil
	})
	var shared pflag.FlagSet
	archive.AddFlags(&shared, &p.archive)
	shared.VisitAll(func(f *pflag.Flag) { flags.Var(f.Value, f.Name, "") })
}

func (p *past) check() error {
	switch {
	case p.archive.URL == "" && (!p.time.IsZero() || p.archive.History != ""):
		return errors.New("--to-time and --history need --from with an archive")
	case p.revision != 0 && !p.time.IsZero():
		return errors.New("use only one of --to-revision and --to-time")
	case p.revision == 0 && p.file == "" && p.archive.URL == "":
		return errors.New("--to-revision or --from is required")
	}
	return nil
}

// download rebuilds the archived state as a file in dir.
func (p *past) download(ctx context.Context, dir string) error {
	p.file = filepath.Join(dir, "db")
	_, err := p.archive.Rebuild(ctx, runtime.ArchiveTarget{Revision: p.revision, Time: p.time}, p.file)
	return err
}

// fileRecords reads the keys of s from the file, and then sets the revision.
func (p *past) fileRecords(ctx context.Context, s span) records {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		wanted := true
		revision, err := runtime.FileKeys(ctx, p.file, s.key, s.end, p.revision, func(kv *mvccpb.KeyValue) bool {
			wanted = yield(kv, nil)
			return wanted
		})
		if p.revision = revision; err != nil && wanted {
			yield(nil, err)
		}
	}
}
