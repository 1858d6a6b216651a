package rpc

import (
	"context"

	"sluice/server/conn/clientconn"
	"sluice/server/rpc/internal/watchsend"
	"sluice/stages/wire"
)

// noteRevisionRead tells the watch stage of a successful read, if it has the form in which kube-apiserver asks for the
// store's revision: a linearizable get with a limit of 1. Other clients rarely limit the read of a single key.
func noteRevisionRead(ctx context.Context, r *wire.RangeRequest, m Member, watches *watchsend.Senders) {
	if r.Limit != 1 || len(r.RangeEnd) > 0 || r.Revision > 0 || r.Serializable {
		return
	}
	if conn := clientconn.FromContext(ctx); conn != nil {
		v := m.View() // at least as new as the read's
		revision := v.KV.Revision()
		v.Release()
		watches.NoteRead(conn, r.Key, revision)
	}
}
