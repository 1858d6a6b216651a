package replay

import (
	"context"
	"fmt"
	"path"
	"slices"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

// History is the restorable part of one history.
type History struct {
	format.History
	Ranges []format.Range // none if it has no complete base
	Holes  []error        // objects that the listing shows to be missing
	Keys   []KeyUse       // oldest first
}

// KeyUse is a base from which on the archive is encrypted for other keys.
type KeyUse struct {
	From format.Point
	// Fingerprint is the last characters of each public key, "none" without encryption, or empty if it is unknown.
	Fingerprint string
}

// List returns the histories that s selects. It reads only names, so it needs no key.
func (s Source) List(ctx context.Context) (histories []History, err error) {
	a, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range a.histories {
		result, err := h.describe(ctx)
		if err != nil {
			return nil, err
		}
		histories = append(histories, result)
	}
	return histories, nil
}

func (h *history) describe(ctx context.Context) (History, error) {
	result := History{History: h.History}
	names, err := h.archive.list(ctx, path.Join(h.Name, format.PartDir), store.Span{})
	if err == nil {
		err = h.listFrom(ctx, -1)
	}
	if err != nil {
		return result, err
	}
	parts := map[string][]string{}
	for _, name := range names {
		parts[format.UploadOf(name)] = append(parts[format.UploadOf(name)], name)
	}
	h.bases = slices.DeleteFunc(h.bases, func(base format.Base) bool {
		keys, complete := format.Parts(base.Upload, parts[base.Upload])
		if n := len(result.Keys); !complete {
			result.Holes = append(result.Holes, fmt.Errorf("parts of the base snapshot at %s are missing", describe(base.Point)))
		} else if n == 0 || result.Keys[n-1].Fingerprint != keys {
			result.Keys = append(result.Keys, KeyUse{base.Point, keys})
		}
		return !complete
	})
	h.link()
	result.Ranges, result.Holes = h.catalog.Ranges(), append(result.Holes, h.holes()...)
	return result, nil
}

// listFrom lists the segments from a base on, and then drops the bases that the cluster has pruned meanwhile.
func (h *history) listFrom(ctx context.Context, first int) error {
	if err := h.list(ctx, first, len(h.bases)); err != nil {
		return err
	}
	left, err := h.listBases(ctx)
	h.bases = slices.DeleteFunc(h.bases[max(first, 0):], func(b format.Base) bool { return !slices.Contains(left, b) })
	h.link()
	return err
}

func (h *history) holes() (holes []error) {
	if len(h.bases) == 0 {
		return []error{errNoBase}
	}
	for _, after := range h.catalog.Holes() {
		holes = append(holes, &brokenError{
			cause: fmt.Errorf("the object that ends at entry %d is missing", after.From.Index),
			last:  lastBefore(h.catalog, after.Index),
		})
	}
	return holes
}

// Bases returns the points of the base snapshots, oldest first.
func (s Source) Bases(ctx context.Context) (points []format.Point, err error) {
	h, err := s.openOne(ctx)
	if err != nil {
		return nil, err
	}
	for _, base := range h.bases {
		points = append(points, base.Point)
	}
	return points, nil
}
