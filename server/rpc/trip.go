package rpc

import (
	"sluice/server/rpc/calltrace"
	"sluice/tracing"
)

// Operation implements tracing.Asker.
func (c *call) Operation() tracing.Operation {
	switch c.kind {
	case callRange:
		return calltrace.Range(&c.rng, c.chunks)
	case callPut:
		return calltrace.Put(&c.put)
	case callDelete:
		return calltrace.Delete(&c.del)
	case callTxn:
		only, _ := readOnly(&c.txn)
		return calltrace.Txn(&c.txn, only)
	case callCompact:
		return calltrace.Compact(&c.compact)
	case callWatch:
		return calltrace.Watch(&c.watch.create)
	case callKeepAlive:
		return calltrace.Renew(c.lease)
	}
	return tracing.Operation{}
}
