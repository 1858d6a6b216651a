package rpc

import (
	"slices"
	"testing"

	"sluice/stages/watch"
	"sluice/stages/wire"
)

// The etcd client discards the fragments that it has collected when any cancellation arrives.
func TestCancellationWaitsForAnotherWatchersLastFragment(t *testing.T) {
	q := newQueueTest(t)
	enableAuth(t, q.conn)
	table := q.m.Tables().Auth
	const permitted, revoked = 1, 2
	g := &watchGuard{table: table, watchers: map[int64]*watchGrant{
		permitted: {user: "root", key: []byte("k")}, revoked: {user: "deleted", key: []byte("k")},
	}}
	send := func(heads ...watchHead) (got []watchHead) {
		m := watch.Message{Count: len(heads)}
		for _, h := range heads {
			m.Heads = append(m.Heads,
				wire.AppendBoolField(wire.AppendIntField(nil, fieldWatchID, h.id), fieldFragment, h.fragment))
		}
		for _, out := range g.filter(table, []watch.Message{m}) {
			for _, head := range out.Heads {
				got = append(got, parseWatchHead(head))
			}
		}
		return got
	}
	part, last := watchHead{id: permitted, fragment: true}, watchHead{id: permitted}
	got := send(part)
	g.table = nil // the table changes
	got = slices.Concat(got, send(part), send(last), send(watchHead{id: revoked}, last))
	if want := []watchHead{part, part, last, {id: revoked, canceled: true}, last}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
