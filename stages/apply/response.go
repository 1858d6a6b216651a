package apply

import (
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// rangeWriter executes the writes whose response grows with the data in the store.
type rangeWriter interface {
	DeleteRange(r *wire.DeleteRangeRequest) (mvcc.Result, error)
	Txn(r *wire.TxnRequest) (mvcc.Result, error)
}

// writerFor returns the writer for r. A response can take up to 2 GiB, so it is built only while a client of this
// member waits for it. Otherwise one request could exhaust the memory of every member, and again at each log replay.
func (c *core) writerFor(r *wire.Request) rangeWriter {
	if c.awaited == nil || c.awaited(r.ID) {
		return c.store
	}
	return c.store.WithoutResponses()
}
