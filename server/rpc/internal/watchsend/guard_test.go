package watchsend

import (
	"errors"
	"slices"
	"testing"

	"sluice/stages/apply/auth"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// onlyRoot denies everything to other users.
type onlyRoot struct{}

func (onlyRoot) Enabled() bool { return true }

func (onlyRoot) RecheckRange(user auth.Principal, _, _ []byte) error {
	if user.Name != "root" {
		return auth.ErrPermissionDenied
	}
	return nil
}

// The etcd client discards the fragments that it has collected when any cancellation arrives.
func TestCancellationWaitsForAnotherWatchersLastFragment(t *testing.T) {
	const denied = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
	table := onlyRoot{}
	const permitted, revoked = 1, 2
	g := &guard{table: table, watchers: map[int64]*grant{
		permitted: {user: auth.Principal{Name: "root"}}, revoked: {user: auth.Principal{Name: "deleted"}},
	}}
	send := func(heads ...responseHead) (got []responseHead) {
		m := watch.Message{Count: len(heads)}
		for _, h := range heads {
			m.Heads = append(m.Heads,
				wire.AppendBoolField(wire.AppendIntField(nil, fieldWatchID, h.id), fieldFragment, h.fragment))
		}
		filtered, err := g.filter(table, []watch.Message{m}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, out := range filtered {
			for _, head := range out.Heads {
				got = append(got, parseHead(head))
			}
		}
		return got
	}
	part, last := responseHead{id: permitted, fragment: true}, responseHead{id: permitted}
	got := send(part)
	g.table = nil // the table changes
	got = slices.Concat(got, send(part), send(last), send(responseHead{id: revoked}, last))
	want := []responseHead{part, part, last, {id: revoked, canceled: true, reason: denied}, last}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestStreamEndsIfItsOnlyWatcherIsRevokedWhileItIsCreated(t *testing.T) {
	g := &guard{table: onlyRoot{}, watchers: map[int64]*grant{}}
	g.expect(&grant{user: auth.Principal{Name: "deleted"}})
	created := watch.Message{Heads: [][]byte{wire.AppendBoolField(nil, fieldCreated, true)}}
	_, err := g.filter(onlyRoot{}, []watch.Message{created}, nil)
	if !errors.Is(err, errReopen) {
		t.Errorf("got %v, want %v", err, errReopen)
	}
}
