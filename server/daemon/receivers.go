package daemon

import (
	"net/http"
	"strings"
	"sync/atomic"

	"sluice/internal/text"
	"sluice/stages/replicate/peer"
)

// receivers maps peer URLs to members, so that requests on etcd's peer paths can name their receiver.
type receivers struct {
	byURL atomic.Pointer[map[string]receiver] // written at each membership change, read by requests
}

type receiver struct{ cluster, member uint64 }

// At returns zeros for an unknown URL.
func (r *receivers) At(url string) (cluster, member uint64) {
	if byURL := r.byURL.Load(); byURL != nil {
		found := (*byURL)[url]
		return found.cluster, found.member
	}
	return 0, 0
}

// trackedTransport is a peer transport that also reports its membership to receivers.
type trackedTransport struct {
	*peer.Transport
	cluster   uint64
	receivers *receivers
}

// SetMembership implements member.Network.
func (t trackedTransport) SetMembership(membership peer.Membership) {
	byURL := map[string]receiver{}
	for _, m := range membership.Members {
		for _, url := range m.URLs {
			if _, shared := byURL[url]; shared { // a joining member also knows the member that it replaces
				byURL[url] = receiver{}
			} else {
				byURL[url] = receiver{t.cluster, m.ID}
			}
		}
	}
	t.receivers.byURL.Store(&byURL)
	t.Transport.SetMembership(membership)
}

// refuseMisdirected refuses requests that name another member as their receiver. It closes their connection, so that
// the sender resolves the receiver's name again. The transport checks the Raft paths itself, with etcd's responses.
func refuseMisdirected(cluster, member uint64, next http.Handler) http.Handler {
	clusterID, memberID := text.Hex(cluster), text.Hex(member)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		to := r.Header.Get("X-Raft-To")
		if to == "" || to == memberID && r.Header.Get(clusterIDHeader) == clusterID ||
			strings.HasPrefix(r.URL.Path, "/raft") {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close")
		http.Error(w, "to field mismatch", http.StatusPreconditionFailed)
	})
}
