package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/archive/store"
)

// Monitor inspects an archive repeatedly. It lists each history's log only from the end that it has seen before.
// It is not safe for concurrent use.
type Monitor struct {
	Location store.Location

	archive *archive          // of the last successful listing
	ends    map[string]uint64 // the last entry of each history in that listing
}

// States returns the end of each history. It reads only names, so it needs no key. Each call opens the store again, to
// use the credentials that a restore would find now.
func (m *Monitor) States(ctx context.Context) (_ []saved.State, err error) {
	a := &archive{source: Source{Location: m.Location}}
	if a.store, err = store.Open(m.Location); err != nil {
		return nil, err
	}
	if err := a.findHistories(ctx); err != nil {
		return nil, err
	}
	states, err := a.states(ctx, m.ends)
	if err != nil {
		return nil, err
	}
	m.archive, m.ends = a, map[string]uint64{}
	for _, s := range states {
		m.ends[s.Timeline] = s.Index
	}
	return states, nil
}

// KeyError is a key file that cannot decrypt the archive.
type KeyError struct{ error }

// CheckAccess downloads the newest manifest of a history, and decrypts it unless identityFile is empty. It must follow
// a successful call to States. A missing or damaged manifest is no error, because a restore would use an older base.
func (m *Monitor) CheckAccess(ctx context.Context, name, identityFile string) (err error) {
	a := m.archive
	i := slices.IndexFunc(a.histories, func(h *history) bool { return h.Name == name && len(h.bases) > 0 })
	if i < 0 {
		return nil
	}
	h := a.histories[i]
	manifest := a.fetch(ctx, h.basePath(h.bases[len(h.bases)-1]))
	switch {
	case errors.Is(manifest.err, store.ErrNotFound):
		return nil
	case manifest.err != nil, identityFile == "":
		return manifest.err
	}
	var decoder format.Decoder
	if decoder.Identities, err = readIdentities(identityFile); err != nil {
		return KeyError{err}
	}
	if _, err := decoder.Decode(manifest.name, manifest.object); errors.Is(err, format.ErrEncrypted) {
		return KeyError{fmt.Errorf("no key in %s decrypts the newest base snapshot", identityFile)}
	}
	return nil
}
