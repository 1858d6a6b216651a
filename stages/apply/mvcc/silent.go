package mvcc

import (
	"errors"

	"sluice/stages/wire"
)

// Silent writes to a Store without building responses. Changes, events and refusals are the same as the Store's.
type Silent struct{ store *Store }

// WithoutResponses returns a writer for requests that no client of this member is waiting for.
func (s *Store) WithoutResponses() Silent { return Silent{s} }

// DeleteRange is Store.DeleteRange with an empty Result.Body.
func (w Silent) DeleteRange(r *wire.DeleteRangeRequest) (Result, error) {
	w.store.counts.add(counts{deletes: 1, ranges: deleteRanges(r)})
	w.store.deleteRange(spanOf(r.Key, r.RangeEnd), false)
	return w.store.end(nil), nil
}

// Txn is Store.Txn with an empty Result.Body. Ranges are checked but not read.
func (w Silent) Txn(r *wire.TxnRequest) (Result, error) {
	res, err := w.store.txn(r, 0)
	if errors.Is(err, ErrAnswerTooLarge) {
		return res, nil
	}
	return res, err
}
