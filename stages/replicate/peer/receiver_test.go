package peer

import (
	"errors"
	"io"
	"net/http"
	"testing"
)

func TestCallIsNotServedByTheMemberThatTookOverTheAddress(t *testing.T) {
	caller, receiver, heir := newNode(t, 1), newNode(t, 2), newNode(t, 3)
	for _, n := range []*node{receiver, heir} {
		n.Handle("id", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, hex(n.id))
		}))
	}
	join(caller, receiver, heir)
	connected(t, caller, receiver)
	caller.SetMembership(Membership{Members: []Member{{ID: receiver.id, URLs: []string{heir.url}}}})
	if id, err := caller.Call(t.Context(), receiver.id, "id", nil); !errors.Is(err, ErrCall) {
		t.Errorf("a call to member 2 was served by %q: %v", id, err)
	}

	caller.SetMembership(Membership{Members: []Member{{ID: receiver.id, URLs: []string{heir.url, receiver.url}}}})
	_, _ = caller.Call(t.Context(), receiver.id, "id", nil) // may take the wrong URL
	if id, err := caller.Call(t.Context(), receiver.id, "id", nil); err != nil || string(id) != "2" {
		t.Errorf("the member's other URL was not tried: %q, %v", id, err)
	}
}
