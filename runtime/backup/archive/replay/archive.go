// Package replay reads an archive: it lists what can be restored, rebuilds the database at a point, and verifies
// chains. It never writes to the archive and needs no cluster.
package replay

import (
	"context"
	"crypto/fips140"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"filippo.io/age"

	"sluice/internal/keyfile"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

// Source says how to read an archive.
type Source struct {
	store.Location
	IdentityFile string // age private keys; needed if the archive is encrypted
	History      string // empty for the newest
	BaseBefore   int64  // if positive, a rebuild starts only from a base with a lower revision

	// Progress, if not nil, is called repeatedly during each step. total is 0 for a step of unknown length.
	Progress func(step string, done, total int64)

	objects store.Store // replaces Location
}

// Over returns a Source that reads from objects as they are, without waiting for further ones.
func Over(objects store.Store) Source { return Source{objects: objects} }

// archive is an open Source.
type archive struct {
	source    Source
	store     store.Store
	decoder   format.Decoder
	histories []*history // that the Source selects; at least one has a base

	reached  atomic.Bool // the store has responded
	reported sync.Mutex  // downloads report their retries from several goroutines
}

// history is what has been listed of one history.
type history struct {
	format.History
	archive *archive
	bases   []format.Base // oldest first

	segments []string // of the last call to list, without those that were found damaged
	catalog  *format.Catalog
	newest   format.Point // of the listing, damaged or not
	whole    bool         // the listing has no bounds
}

func (s Source) open(ctx context.Context) (a *archive, err error) {
	a = &archive{source: s, store: s.objects}
	if a.store == nil {
		if a.store, err = store.Open(s.Location); err != nil {
			return nil, err
		}
	}
	if s.IdentityFile != "" {
		if a.decoder.Identities, err = readIdentities(s.IdentityFile); err != nil {
			return nil, fmt.Errorf("--identity: %w", err)
		}
	}
	if err := a.findHistories(ctx); err != nil {
		return nil, err
	}
	switch {
	case slices.ContainsFunc(a.histories, func(h *history) bool { return len(h.bases) > 0 }):
		return a, nil
	case s.History != "":
		return nil, fmt.Errorf("%s has no history %q with a base snapshot", s.URL, s.History)
	}
	return nil, fmt.Errorf("%s holds no archive, or its first base snapshot is missing or incomplete", s.URL)
}

// readIdentities reads a key file as editors and secret stores leave it. Its errors quote no line.
func readIdentities(file string) (identities []age.Identity, err error) {
	if fips140.Enforced() {
		return nil, errors.New("an archive cannot be decrypted in FIPS mode, because age's algorithms are not " +
			"approved: run this command without GODEBUG=fips140=only")
	}
	text, err := keyfile.ReadText(file)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		parsed, err := age.ParseIdentities(strings.NewReader(line))
		if err != nil {
			return nil, fmt.Errorf("%s is not a key file from age-keygen: line %d is no private key", file, i+1)
		}
		identities = append(identities, parsed...)
	}
	if identities == nil {
		return nil, fmt.Errorf("%s is not a key file from age-keygen: it has no key", file)
	}
	return identities, nil
}

func (a *archive) progress(step string, done, total int64) {
	if a.source.Progress != nil {
		a.reported.Lock()
		defer a.reported.Unlock()
		a.source.Progress(step, done, total)
	}
}

// errNoBase keeps a history in view that cannot be restored. Otherwise a restore would take another one in its place.
var errNoBase = errors.New("the history's base snapshot is missing or incomplete")

// findHistories lists the bases of the histories that have any object, or only of the named one.
func (a *archive) findHistories(ctx context.Context) error {
	names, err := a.list(ctx, "", store.Span{})
	if err != nil {
		return err
	}
	for _, name := range names {
		id, ok := format.ParseHistory(name)
		if !ok || a.source.History != "" && name != a.source.History {
			continue
		}
		if id.Version != format.Version {
			return fmt.Errorf("history %s has a newer format: use a newer release, or choose another --history", name)
		}
		h := &history{History: id, archive: a}
		if h.bases, err = h.listBases(ctx); err != nil {
			return err
		}
		objects := len(h.bases)
		for _, dir := range []string{format.PartDir, format.LogDir} {
			if objects == 0 {
				others, err := a.list(ctx, path.Join(name, dir), store.Span{})
				objects = len(others)
				if err != nil {
					return err
				}
			}
		}
		if objects > 0 {
			a.histories = append(a.histories, h)
		}
	}
	return nil
}

func (h *history) listBases(ctx context.Context) (bases []format.Base, err error) {
	names, err := h.archive.list(ctx, path.Join(h.Name, format.BaseDir), store.Span{})
	for _, name := range names {
		if base, ok := format.ParseBase(name); ok {
			bases = append(bases, base)
		}
	}
	return bases, err
}

// list lists the segments between the bases first and last, which may be out of range for no bound.
func (h *history) list(ctx context.Context, first, last int) (err error) {
	var within store.Span
	if first >= 0 {
		within.After = format.IndexBound(h.bases[first].Index + 1)
	}
	if last < len(h.bases) {
		within.Before = format.IndexBound(h.bases[last].Index + 1)
	}
	if h.segments, err = h.archive.list(ctx, path.Join(h.Name, format.LogDir), within); err != nil {
		return err
	}
	h.link()
	h.newest, h.whole = h.catalog.Newest(), within == store.Span{}
	return nil
}

// link builds the catalog, whose chains have the order of h.bases.
func (h *history) link() {
	var names []string
	for _, base := range h.bases {
		names = append(names, base.Name())
	}
	h.catalog = format.NewCatalog(names, h.segments)
}

// exclude takes a damaged segment out of the catalog.
func (h *history) exclude(s format.Segment) {
	name := s.Name()
	h.segments = slices.DeleteFunc(h.segments, func(listed string) bool { return listed == name })
	h.link()
}

// lastBase returns the last base for which is holds, or -1.
func (h *history) lastBase(is func(format.Base) bool) int {
	i := len(h.bases) - 1
	for i >= 0 && !is(h.bases[i]) {
		i--
	}
	return i
}

func (h *history) basePath(base format.Base) string {
	return path.Join(h.Name, format.BaseDir, base.Name())
}

func (h *history) segmentPath(s format.Segment) string {
	return path.Join(h.Name, format.LogDir, s.Name())
}
