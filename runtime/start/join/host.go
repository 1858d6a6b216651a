package join

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/runtime/address"
	"sluice/runtime/workers/roles"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

// These bound what a host remembers.
const applicationsMax, applicationBytesMax = 16, 16 << 10

// Host responds to empty members on behalf of a running one. It implements roles.Applicants, and is safe for
// concurrent use.
type Host struct {
	Transport  Transport
	ClusterID  uint64
	Token      string
	SnapDir    string
	Members    func() *members.Table
	LeaderTerm func() uint64
	Bytes      func() int64 // of the database
	Revision   func() int64
	Arrived    worker.Signal // notified of each new application

	mu           sync.Mutex     // the peers' requests and the roles controller both read and write
	applications []*application // oldest first, and one per address
}

type application struct {
	roles.Applicant
	active          bool // it has asked since it last failed to respond
	reason, command string
}

// Serve responds to a peer. An empty request only asks for this member's view.
func (h *Host) Serve(request []byte) ([]byte, error) {
	table := h.Members()
	r := response{
		Cluster: h.ClusterID, Member: table.Local(), Members: table.List(), Removed: table.RemovedIDs(),
		Leads: h.LeaderTerm(), Bytes: h.Bytes(), Revision: h.Revision(),
	}
	if len(r.Members) == 0 {
		r.Received = receivedBytes(h.SnapDir)
	}
	if len(request) == 0 {
		return json.Marshal(r)
	}
	var a applicant
	if len(request) > applicationBytesMax || json.Unmarshal(request, &a) != nil || a.ID == 0 || a.Name == "" {
		return nil, errors.New("malformed request")
	}
	if _, err := types.NewURLs(a.PeerURLs); err != nil {
		return nil, err
	}
	stored, _ := r.memberAt(a.PeerURLs)
	switch listed := slices.Equal(address.URLs(stored.PeerURLs), address.URLs(a.PeerURLs)); {
	case a.Proof != a.proof(h.Token) && (!listed || stored.Started()): // an operator's addition needs no token
		r.Reason = "its --initial-cluster-token differs from the cluster's. Restart it with the cluster's token"
	case a.Cluster == h.ClusterID:
		if known := h.record(a, listed); r.Leads > 0 {
			r.Reason, r.Command = known.reason, known.command
		}
	}
	return json.Marshal(r)
}

// record notes an application. Followers do so too: one may become the leader between a removal and the addition, when
// the membership no longer shows that the address is a member's.
func (h *Host) record(a applicant, listed bool) application {
	h.mu.Lock()
	defer h.mu.Unlock()
	known, ok := find(h.applications, func(x *application) bool {
		return x.ID == a.ID && x.Name == a.Name && slices.Equal(x.PeerURLs, a.PeerURLs)
	})
	if !ok {
		known = &application{Applicant: roles.Applicant{ID: a.ID, Name: a.Name, PeerURLs: a.PeerURLs}}
		others := slices.DeleteFunc(h.applications, func(x *application) bool { return shareURL(x.PeerURLs, a.PeerURLs) })
		h.applications = append(others[max(len(others)+1-applicationsMax, 0):], known)
		h.Arrived.Notify()
	}
	known.active, known.Replaces, known.Role = true, known.Replaces || listed, a.Role
	return *known
}

// Pending reports whether Poll has anybody to call.
func (h *Host) Pending() bool { return len(h.active()) > 0 }

func (h *Host) active() (list []roles.Applicant) {
	table := h.Members()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.applications = slices.DeleteFunc(h.applications, func(x *application) bool {
		_, added := table.Get(x.ID)
		return added || table.Removed(x.ID)
	})
	for _, x := range h.applications {
		if x.active {
			list = append(list, x.Applicant)
		}
	}
	return list
}

// Poll returns the applicants whose own peer URLs confirm their application now. Nobody can thus speak for an address
// that is not theirs.
func (h *Host) Poll(ctx context.Context) (confirmed []roles.Applicant) {
	list := h.active()
	if len(list) == 0 {
		return nil
	}
	peers := make([]members.Member, len(list))
	for i, a := range list {
		peers[i].PeerURLs = a.PeerURLs
	}
	for i, r := range survey(ctx, h.Transport, peers, nil) {
		if a := r.Empty; a != nil && a.ID == list[i].ID && a.Cluster == h.ClusterID {
			confirmed = append(confirmed, list[i])
			continue
		}
		h.update(list[i].ID, func(x *application) {
			x.active, x.command = false, ""
			x.reason = "the leader cannot reach it at its peer URL. Check that URL, its certificate and the network"
		})
	}
	return confirmed
}

// Explain sets what the applicant id is told at its next request.
func (h *Host) Explain(id uint64, reason, command string) {
	h.update(id, func(x *application) { x.reason, x.command = reason, command })
}

func (h *Host) update(id uint64, change func(*application)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x, ok := find(h.applications, func(x *application) bool { return x.ID == id }); ok {
		change(x)
	}
}
