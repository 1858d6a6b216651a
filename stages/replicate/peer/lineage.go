package peer

import (
	"fmt"
	"net/http"
	"strconv"
)

const (
	// headerLineage has the sender's Lineage.Describe. It is on all requests but probes, on the response to a stream
	// request, and on a refusal.
	headerLineage = "X-Sluice-Lineage"
	// textLineageMismatch is the body of that refusal, which has the status 412.
	textLineageMismatch = "another cluster with the same ID"
)

var errLineage = fmt.Errorf("%w: %s", errMismatch, textLineageMismatch)

// Lineage tells apart two clusters that have the same IDs. Its methods must not block.
type Lineage interface {
	// Describe returns a header value for the peers' Admit.
	Describe() string
	// Admit reports whether messages may be exchanged with the peer id. The description of etcd is empty.
	Admit(id uint64, description string) bool
}

func (t *Transport) describeLineage(h http.Header) {
	if t.cfg.Lineage != nil {
		h.Set(headerLineage, t.cfg.Lineage.Describe())
	}
}

// admitLineage checks the header of a request or response from the peer id, which has this member's cluster ID. After a
// refusal, it closes the streams to that peer. The peer refuses this member too, and so closes the other direction.
func (t *Transport) admitLineage(id uint64, h http.Header) bool {
	if t.cfg.Lineage == nil || t.cfg.Lineage.Admit(id, h.Get(headerLineage)) {
		return true
	}
	if p := t.known.Load().peers[id]; p != nil {
		p.detachAll()
	}
	return false
}

// sameLineage responds with 412 to a request from another cluster with the same ID.
func (t *Transport) sameLineage(w http.ResponseWriter, r *http.Request) bool {
	from, _ := strconv.ParseUint(r.Header.Get("X-Server-From"), 16, 64) // 0 is no member
	if r.Header.Get(headerLineage) == "" || t.admitLineage(from, r.Header) {
		return true
	}
	t.describeLineage(w.Header())
	w.Header().Set("Connection", "close")
	http.Error(w, textLineageMismatch, http.StatusPreconditionFailed)
	return false
}

// otherLineage reports whether a response says that it comes from another cluster with the same ID.
func (p *peer) otherLineage(resp *http.Response) bool {
	return resp.Header.Get(headerLineage) != "" && p.t.ours(resp.Header) && !p.t.admitLineage(p.id, resp.Header)
}
