package peer

import "net/http"

// headerTo names the member that a request is meant for. etcd sends and checks it only for streams.
const headerTo = "X-Raft-To"

// addressed reports whether r is meant for this member or names no receiver. Otherwise it refuses r and closes the
// connection, so that the sender resolves the receiver's name again.
func (t *Transport) addressed(w http.ResponseWriter, r *http.Request) bool {
	if to := r.Header.Get(headerTo); to == "" || to == hex(t.cfg.Local) && t.ours(r.Header) {
		return true
	}
	w.Header().Set("Connection", "close")
	http.Error(w, textReceiverMismatch, http.StatusPreconditionFailed)
	return false
}

// roundTrip sends r, a request to the peer's URL at, on a kept connection. If another member refuses it, the next
// request takes a new connection to the next URL. etcd would keep the old one open.
func (p *peer) roundTrip(r *http.Request, at uint32) (*http.Response, error) {
	resp, err := p.requests.Do(r)
	if err == nil && resp.StatusCode == http.StatusPreconditionFailed {
		p.otherLineage(resp) // the status fails the request in any case
		p.requests.Close()
		p.missed(at)
	}
	return resp, err
}

// dropConnections is called when the peer has accepted a stream. Its address may have belonged to another member
// when the kept connections were opened.
func (p *peer) dropConnections() {
	p.requests.Close()
	if connected := p.t.cfg.Connected; connected != nil {
		connected()
	}
}
