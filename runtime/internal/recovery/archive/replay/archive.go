// Package replay reads an archive: it lists what can be restored, rebuilds the database at a point, and verifies
// chains. It never writes to the archive and needs no cluster.
package replay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path"
	"slices"

	"filippo.io/age"

	"sluice/runtime/internal/recovery/archive/format"
	"sluice/runtime/internal/recovery/archive/store"
)

// downloadsMax is the number of objects in flight. Segments are small, so latency limits a sequential reader.
const downloadsMax = 16

// Source says how to read an archive.
type Source struct {
	store.Location
	IdentityFile string // age private keys; needed if the archive is encrypted
	History      string // needed if the archive has several

	// Progress, if not nil, is called repeatedly during each step. total is 0 for a step of unknown length.
	Progress func(step string, done, total int64)

	objects store.Store // replaces Location
}

// Over returns a Source that reads from objects.
func Over(objects store.Store) Source { return Source{objects: objects} }

// History is the restorable part of one history.
type History struct {
	format.History
	Ranges []format.Range // none if it has no base
	Holes  []error        // objects that the listing shows to be missing

	catalog *format.Catalog
}

// archive is an open Source.
type archive struct {
	store      store.Store
	identities []age.Identity
	progress   func(step string, done, total int64)
	visit      visitor
	histories  []History // that the Source selects; at least one has a base
}

func (s Source) open(ctx context.Context) (a *archive, err error) {
	a = &archive{progress: s.Progress}
	if a.progress == nil {
		a.progress = func(string, int64, int64) {}
	}
	if a.store = s.objects; a.store == nil {
		if a.store, err = store.Open(s.Location); err != nil {
			return nil, err
		}
	}
	if s.IdentityFile != "" {
		text, err := os.ReadFile(s.IdentityFile)
		if err != nil {
			return nil, fmt.Errorf("--identity: %w", err)
		}
		if a.identities, err = age.ParseIdentities(bytes.NewReader(text)); err != nil {
			return nil, fmt.Errorf("--identity: %s is not a key file from age-keygen", s.IdentityFile)
		}
	}
	if err := a.list(ctx, s.History); err != nil {
		return nil, fmt.Errorf("list %s: %w", s.URL, err)
	}
	switch {
	case slices.ContainsFunc(a.histories, func(h History) bool { return len(h.Ranges) > 0 }):
		return a, nil
	case s.History != "":
		return nil, fmt.Errorf("%s has no history %q with a base snapshot", s.URL, s.History)
	}
	return nil, fmt.Errorf("%s holds no archive, or its first base snapshot is missing or incomplete", s.URL)
}

// errNoBase keeps a history in view that cannot be restored. Otherwise a restore would take another one in its place.
var errNoBase = errors.New("the history's base snapshot is missing or incomplete")

// list loads the histories that have any object, or only the named one.
func (a *archive) list(ctx context.Context, only string) error {
	names, err := a.store.List(ctx, "", store.Span{})
	if err != nil {
		return err
	}
	for _, name := range names {
		id, ok := format.ParseHistory(name)
		if !ok || only != "" && name != only {
			continue
		}
		if id.Version != format.Version {
			return fmt.Errorf("history %s has a newer format: use a newer release, or choose another --history", name)
		}
		bases, err := a.store.List(ctx, path.Join(name, format.BaseDir), store.Span{})
		if err != nil {
			return err
		}
		segments, err := a.store.List(ctx, path.Join(name, format.LogDir), store.Span{})
		if err != nil {
			return err
		}
		h := History{History: id, catalog: format.NewCatalog(bases, segments)}
		for _, after := range h.catalog.Holes() {
			h.Holes = append(h.Holes, holeError(h.catalog, after))
		}
		if h.Ranges = h.catalog.Ranges(); len(h.Ranges) == 0 {
			parts, err := a.store.List(ctx, path.Join(name, format.PartDir), store.Span{})
			if err != nil {
				return err
			}
			if len(parts)+len(segments) == 0 {
				continue
			}
			h.Holes = []error{errNoBase}
		}
		a.histories = append(a.histories, h)
	}
	return nil
}

// List returns the histories that s selects. It reads only names, so it needs no key.
func (s Source) List(ctx context.Context) ([]History, error) {
	a, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return a.histories, nil
}

// only returns the history to restore. It does not guess: the newest may be another cluster's, or an empty one.
func (a *archive) only() (History, error) {
	if len(a.histories) == 1 {
		return a.histories[0], nil
	}
	text := ""
	for _, h := range a.histories {
		state := "has no base snapshot"
		if n := len(h.Ranges); n > 0 {
			state = "ends at " + describe(h.Ranges[n-1].Last)
		}
		text += fmt.Sprintf("\n  %s %s", h.Name, state)
	}
	return History{}, fmt.Errorf("the archive has %d histories; choose one with --history:%s", len(a.histories), text)
}

// objectError is an object that is missing or damaged. Other errors, such as a timeout, say nothing about the archive.
type objectError struct {
	name    string
	problem error
}

func (e *objectError) Error() string { return fmt.Sprintf("object %s %v", e.name, e.problem) }

func (a *archive) read(ctx context.Context, name string) ([]byte, error) {
	object, err := a.store.Get(ctx, name)
	if errors.Is(err, store.ErrNotFound) {
		return nil, &objectError{name, errors.New("is missing")}
	} else if err != nil {
		return nil, fmt.Errorf("download %s: %w", name, err)
	}
	content, err := format.Decode(name, object, a.identities)
	if errors.Is(err, format.ErrEncrypted) {
		return nil, fmt.Errorf("object %s %w", name, err)
	} else if err != nil {
		return nil, &objectError{name, err}
	}
	return content, nil
}

// download is the result of read.
type download struct {
	content []byte
	err     error
}

// readAll yields the objects name(0) to name(count-1) in order, and reads ahead.
func (a *archive) readAll(ctx context.Context, count int, name func(int) string) iter.Seq2[int, download] {
	return func(yield func(int, download) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var inflight []chan download
		defer func() {
			cancel()
			for _, result := range inflight {
				<-result
			}
		}()
		for i := range count {
			for next := i + len(inflight); next < min(count, i+downloadsMax); next++ {
				result := make(chan download, 1)
				inflight = append(inflight, result)
				go func() {
					content, err := a.read(ctx, name(next))
					result <- download{content, err}
				}()
			}
			d := <-inflight[0]
			if inflight = inflight[1:]; !yield(i, d) {
				return
			}
		}
	}
}
