package compare

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"sluice/internal/version"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
)

// Call names the peer request for a digest.
const Call = "compare"

// request asks for the digest at the entry of Fingerprint. Its JSON keys, and those of response, are a peer protocol.
type request struct {
	To           uint64            `json:"to"`
	ApplyVersion int               `json:"applyVersion"`
	Fingerprint  apply.Fingerprint `json:"fingerprint"` // the sender's
	First        int64             `json:"first"`       // the revision from which the history is summed
}

// response has a Digest, or else says why not. If it gives no reason, the member has yet to apply the entry.
type response struct {
	Digest  *digest `json:"digest,omitempty"`
	Serving bool    `json:"serving,omitempty"`

	Abstains bool `json:"abstains,omitempty"` // its data is no evidence
	Outdated bool `json:"outdated,omitempty"` // a restart, a snapshot or a compaction has passed the entry
}

// Serve responds to Call. It waits for at most an election timeout until the entry is applied.
func (w *Worker) Serve(body []byte) ([]byte, error) {
	var r request
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("decode the request for a digest: %w", err)
	}
	return json.Marshal(w.respond(r))
}

func (w *Worker) respond(r request) response {
	if r.To != w.env.ID || r.ApplyVersion != version.Apply || w.distrusted() || w.cfg.Damaged() {
		return response{Abstains: true}
	}
	ctx, stop := worker.UntilStop(context.Background(), w.env)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, w.env.Election)
	defer cancel()
	if w.cfg.Applied(ctx, r.Fingerprint.Index) != nil {
		return response{}
	}
	kept := w.cfg.Store.Fingerprints()
	i := slices.IndexFunc(kept, func(f apply.Fingerprint) bool { return f.Index == r.Fingerprint.Index })
	if i < 0 {
		return response{Outdated: true}
	}
	d := digest{Fingerprint: kept[i]}
	if d.Fingerprint != r.Fingerprint {
		w.doubted.Store(true)
	}
	// With different fingerprints, this member's sum is compared only with those of the other peers.
	var err error
	if d.History, err = w.cfg.Store.HistorySum(r.First, d.Revision); err != nil && d.Fingerprint == r.Fingerprint {
		return response{Outdated: true}
	}
	return response{Digest: &d, Serving: w.serving()}
}
