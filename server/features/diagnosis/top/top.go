// Package top adds up the members' loads by user, host and prefix, for the page and for the command sluice top, which it
// also has.
package top

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"sluice/internal/loads"
	"sluice/server/access/privilege/hide"
	"sluice/server/features/diagnosis/statuspage"
)

// window is the least time that the rates cover.
const window = 10 * time.Second

// Cluster is the load of all members that have responded.
type Cluster struct {
	At time.Time `json:"at"`
	loads.Report
	Missing    []string `json:"missing,omitempty"`     // the members whose clients are not counted
	KeysHidden bool     `json:"keys_hidden,omitempty"` // Prefixes has no rows, because the caller may not see keys
	// UnknownLeases have been neither granted nor renewed through a member that has responded, since its start.
	UnknownLeases int `json:"unknown_leases,omitempty"`
}

// Handler serves a Cluster. It checks no permission.
type Handler struct {
	Peers  statuspage.Peers
	Local  func(window time.Duration) loads.Report
	Leases func() int // the number of leases in the store
}

// ServeHTTP implements http.Handler.
func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	reports, missing := statuspage.AskAll(r.Context(), h.Peers, nil,
		func(context.Context) (loads.Report, error) { return h.Local(window), nil })
	c := Cluster{
		At: time.Now(), Report: loads.Merge(reports...).Trim(loads.RowsMax), Missing: missing,
		KeysHidden: hide.Keys(r.Context()),
	}
	c.UnknownLeases = max(h.Leases()-int(c.Hosts.Total().Leases), 0)
	if c.KeysHidden {
		c.Prefixes = c.Prefixes.Trim(0)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(c) // fails only if the caller has left
}

// ServePeer sends this member's load to another member.
func (h Handler) ServePeer(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(h.Local(window)) // fails only if the peer has left
}
