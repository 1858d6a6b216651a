// Package acts turns large deletions, ended leases and compactions into events that say who asked for them.
//
// The log entry does not name the client, and the client's handler may have returned before the entry is applied. So a
// Witness remembers the client when the member proposes a request, and makes the event when the member applies it.
// Only that member reports the act, and a replayed entry makes no event. Nothing here affects the replicated state.
package acts

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"sluice/internal/calls"
	"sluice/internal/event"
	"sluice/stages/wire"
)

const (
	// manyKeys is the least number of deleted keys that is always an event.
	manyKeys = 100
	// proposalsMax is how many later proposals a request that is not yet applied is remembered for, at least.
	proposalsMax = 4096
	// grantsMax bounds the remembered grants, and newConnection is the greatest age of a connection; see foreign.
	grantsMax     = 256
	newConnection = 10 * time.Second
)

// Witness makes the events of one member. The zero value records nothing.
type Witness struct {
	Events *event.Log

	mu           sync.Mutex          // guards the maps: proposers add, apply removes
	newer, older map[uint64]proposal // by request ID; those that are never applied leave with older

	// Owned by apply.
	grants  [grantsMax]grant // a ring
	granted int              // how many there have been

	expiries, revocations burst
}

// proposal is the origin of a request. It has no Host if the member itself asks.
type proposal struct {
	client    calls.Client
	connected time.Time
}

type grant struct {
	lease int64
	at    time.Time
}

// MayDestroy reports whether a request can become an event. A client's request then needs its Caller.
func MayDestroy(r *wire.Request) bool {
	switch {
	case r.DeleteRange != nil:
		return len(r.DeleteRange.RangeEnd) > 0
	case r.Txn != nil:
		most := 0
		eachDelete(r.Txn, func(d *wire.DeleteRangeRequest) {
			most++
			if len(d.RangeEnd) > 0 {
				most += manyKeys
			}
		})
		return most >= manyKeys
	}
	return r.Compaction != nil || r.Other.GetCompaction() != nil || r.Other.GetLeaseRevoke() != nil
}

// eachDelete visits the deletions in all branches of a transaction.
func eachDelete(t *wire.TxnRequest, visit func(*wire.DeleteRangeRequest)) {
	for _, branch := range [...][]wire.RequestOp{t.Success, t.Failure} {
		for i := range branch {
			if op := &branch[i]; op.Delete != nil {
				visit(op.Delete)
			} else if op.Txn != nil {
				eachDelete(op.Txn, visit)
			}
		}
	}
}

// Proposing is propose.Config.Proposing.
func (w *Witness) Proposing(r *wire.Request) {
	if w.Events == nil || !MayDestroy(r) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.newer == nil || len(w.newer) >= proposalsMax {
		w.newer, w.older = map[uint64]proposal{}, w.newer
	}
	client := calls.Client{User: r.Username, Certificate: r.Caller.Certificate, Host: r.Caller.Host}
	w.newer[r.ID] = proposal{client, r.Caller.Connected}
}

func (w *Witness) take(id uint64) (p proposal, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p, found = w.newer[id]
	if !found {
		p, found = w.older[id]
	}
	delete(w.newer, id)
	delete(w.older, id)
	return p, found
}

// Executed is apply.Config.Executed.
func (w *Witness) Executed(r *wire.Request, changes []wire.Event, err error) {
	if g := r.Other.GetLeaseGrant(); g != nil && err == nil {
		w.grants[w.granted%grantsMax] = grant{g.ID, time.Now()}
		w.granted++
	}
	if !MayDestroy(r) {
		return
	}
	p, proposed := w.take(r.ID)
	switch revoke := r.Other.GetLeaseRevoke(); {
	case !proposed:
	case r.Compaction != nil && err == nil:
		client := "the automatic compaction of " + event.Member
		if p.client.Host != "" {
			client = p.client.String()
		}
		w.Events.Add(event.Act(event.Compaction, client, "compacted up to revision %d.", r.Compaction.Revision).
			Keyed("compaction %d", r.Compaction.Revision)) // every member must use the same key
	case revoke != nil:
		if len(changes) >= manyKeys || len(changes) > 0 && w.foreign(revoke.ID, p.connected) {
			w.Events.Add(leaseEnd(revoke.ID, p.client, deletedKeys(changes)))
		} else if len(changes) > 0 && p.client.Host == "" {
			w.expiries.add(w.Events, changes[0].Key, calls.Client{})
		} else if len(changes) > 0 {
			w.revocations.add(w.Events, changes[0].Key, p.client)
		}
	case len(changes) >= manyKeys: // even with an error, which then concerns only the response
		if keys := deletedKeys(changes); len(keys) >= manyKeys {
			w.Events.Add(deletion(r, p.client, keys, changes[0].Rev))
		}
	}
}

// foreign reports whether a client has connected just to revoke an older lease, as etcdctl does. A lease has no owner,
// and its holder may grant, renew and revoke it through three different members. But it connects to all of them first.
func (w *Witness) foreign(lease int64, connected time.Time) bool {
	if time.Since(connected) > newConnection {
		return false
	}
	forgotten := w.grants[w.granted%grantsMax].at.After(connected)
	return !forgotten && !slices.ContainsFunc(w.grants[:], func(g grant) bool {
		return g.lease == lease && g.at.After(connected)
	})
}

func deletedKeys(changes []wire.Event) [][]byte {
	keys := make([][]byte, 0, len(changes))
	for i := range changes {
		if changes[i].Type == wire.EventDelete {
			keys = append(keys, changes[i].Key)
		}
	}
	return keys
}

func counted(keys [][]byte) string {
	return humanize.Comma(int64(len(keys))) + cmp.Or(map[int]string{1: " key"}[len(keys)], " keys")
}

// leaseEnd has no command, because a revert does not bring back the keys of an ended lease.
func leaseEnd(lease int64, client calls.Client, keys [][]byte) event.Event {
	e := event.New(event.Lease, "The lease %016x expired, which deleted %s.", lease, counted(keys)).Repeatable("expiry")
	if client.Host != "" {
		e = event.Act(event.Lease, client.String(), "revoked the lease %016x, which deleted %s.", lease, counted(keys))
	}
	e.Keys, e.Names = len(keys), place(keys)
	return e
}

func deletion(r *wire.Request, client calls.Client, keys [][]byte, revision int64) event.Event {
	e := event.Act(event.Deletion, client.String(), "deleted %s.", counted(keys))
	e.Keys, e.Names = len(keys), place(keys)
	spans := emptied(r, keys)
	if len(spans) == 1 {
		e.Names = under(spans[0].key)
	}
	e.Command = revertCommand(spans, revision-1)
	if e.Command == "" {
		e.Text = fmt.Sprintf("At revision %d, %s deleted %s.", revision, e.Client, counted(keys))
	}
	return e
}
