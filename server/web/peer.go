package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"sluice/internal/httpmethod"
	"sluice/stages/apply/members"
)

// PeerMember is one member as the peer URLs list it.
type PeerMember struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

// PeerHash is the hash of the keys at HashRevision. Revision is the store's current one, CompactRevision -1
// before the first compaction.
type PeerHash struct {
	Revision        int64
	Hash            uint32
	CompactRevision int64
	HashRevision    int64
}

// PeerSide is what other members may ask of this one. Every method may be called from any goroutine.
type PeerSide interface {
	// PeerMembers lists the members by id.
	PeerMembers() []PeerMember
	// PromoteLearner makes the learner id a voter with the rights of token, "" for none, and lists the members
	// after it. The leader may have to be asked for it.
	PromoteLearner(ctx context.Context, id uint64, token string) ([]PeerMember, error)
	// CaughtUp waits until what is committed now has been applied, for a second at most.
	CaughtUp(ctx context.Context) error
	// RenewLease and LeaseTimeToLive are answered on the leader only: expire.ErrNotPrimary, expire.ErrNotFound.
	RenewLease(ctx context.Context, id int64) (ttl int64, err error)
	LeaseTimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error)
	// LeaseKeys includes every put that some member has acknowledged. It waits for a second at most.
	LeaseKeys(ctx context.Context, id int64) ([][]byte, error)
	// DowngradeEnabled says whether the cluster is being downgraded, after a read barrier.
	DowngradeEnabled(ctx context.Context) (bool, error)
	// HashKV hashes the keys at a revision, 0 for the current one. An error's text is what the asker is shown.
	HashKV(ctx context.Context, rev int64) (PeerHash, error)
}

// PeerConfig of the peer URLs. Raft serves what lies below /raft.
type PeerConfig struct {
	ClusterID uint64
	Side      PeerSide
	Raft      http.Handler
}

// clusterIDHeader is on every answer and request that is about one cluster.
const clusterIDHeader = "X-Etcd-Cluster-ID"

// peerBodyMax is the size of the largest body that is read; a longer one is refused.
const peerBodyMax = 64 << 10

// peer has the handlers of the peer URLs.
type peer struct {
	PeerConfig
	id string // of the cluster
}

// Peer is the handler of the peer URLs.
//
// Rule: contract/disk-and-peer.md section 11.9, operations.md section 3.5.
func (w *Web) Peer(cfg PeerConfig) http.Handler {
	p := &peer{PeerConfig: cfg, id: strconv.FormatUint(cfg.ClusterID, 16)}
	mux := http.NewServeMux()
	mux.HandleFunc("/version", w.version)
	// Also served while fenced: it is how a member that lost its data learns that it must not vote again.
	mux.HandleFunc("/members", p.members)
	mux.HandleFunc(promotePath, w.unlessFenced(p.promote))
	mux.HandleFunc("/members/hashkv", w.unlessFenced(p.hashKV))
	mux.HandleFunc("/downgrade/enabled", w.unlessFenced(p.downgrade))
	mux.HandleFunc("/leases", w.unlessFenced(p.renew))
	mux.HandleFunc("/leases/internal", w.unlessFenced(p.timeToLive))
	if cfg.Raft != nil {
		mux.Handle("/raft", cfg.Raft)
		mux.Handle("/raft/", cfg.Raft)
	}
	return mux
}

const promotePath = "/members/promote/"

func (p *peer) members(rw http.ResponseWriter, r *http.Request) {
	if httpmethod.Only(http.MethodGet, rw, r) {
		p.list(rw, p.Side.PeerMembers())
	}
}

func (p *peer) list(rw http.ResponseWriter, list []PeerMember) {
	rw.Header().Set(clusterIDHeader, p.id)
	rw.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(rw).Encode(list) // an asker that has left needs no answer
}

func (p *peer) promote(rw http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodPost, rw, r) {
		return
	}
	rw.Header().Set(clusterIDHeader, p.id)
	text := strings.TrimPrefix(r.URL.Path, promotePath)
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		http.Error(rw, fmt.Sprintf("member %s not found in cluster", text), http.StatusNotFound)
		return
	}
	list, err := p.Side.PromoteLearner(r.Context(), id, r.Header.Get("Authorization"))
	switch {
	case err == nil:
		p.list(rw, list)
	case errors.Is(err, members.ErrIDNotFound):
		http.Error(rw, members.ErrIDNotFound.Error(), http.StatusNotFound)
	case errors.Is(err, members.ErrNotLearner), errors.Is(err, members.ErrLearnerNotReady):
		http.Error(rw, err.Error(), http.StatusPreconditionFailed)
	default:
		rw.Header().Set("Content-Type", "application/json")
		rw.WriteHeader(http.StatusInternalServerError)
		_, _ = io.WriteString(rw, `{"message":"Internal Server Error"}`)
	}
}

func (p *peer) downgrade(rw http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodGet, rw, r) {
		return
	}
	rw.Header().Set(clusterIDHeader, p.id)
	enabled, err := p.Side.DowngradeEnabled(r.Context())
	if err != nil {
		http.Error(rw, fmt.Sprintf("failed linearized read: %v", err), http.StatusInternalServerError)
		return
	}
	rw.Header().Set("Content-Type", "text/plain")
	_, _ = io.WriteString(rw, strconv.FormatBool(enabled))
}

// hashAnswer is a PeerHash on the wire: numbers that are zero are left out.
type hashAnswer struct {
	Header struct {
		Revision int64 `json:"revision,omitempty"`
	} `json:"header"`
	Hash            uint32 `json:"hash,omitempty"`
	CompactRevision int64  `json:"compact_revision,omitempty"`
	HashRevision    int64  `json:"hash_revision,omitempty"`
}

func (p *peer) hashKV(rw http.ResponseWriter, r *http.Request) {
	if !httpmethod.Only(http.MethodGet, rw, r) {
		return
	}
	if id := r.Header.Get(clusterIDHeader); id != "" && id != p.id {
		http.Error(rw, "cluster ID mismatch", http.StatusPreconditionFailed)
		return
	}
	body, ok := peerBody(rw, r)
	if !ok {
		return
	}
	var req struct {
		Revision int64 `json:"revision"`
	}
	if err := json.Unmarshal(body, &req); err != nil {
		http.Error(rw, "error unmarshalling request", http.StatusBadRequest)
		return
	}
	h, err := p.Side.HashKV(r.Context(), req.Revision)
	if err != nil {
		http.Error(rw, err.Error(), http.StatusBadRequest)
		return
	}
	out := hashAnswer{Hash: h.Hash, CompactRevision: h.CompactRevision, HashRevision: h.HashRevision}
	out.Header.Revision = h.Revision
	text, err := json.Marshal(out)
	if err != nil {
		panic("web: encode a hash: " + err.Error()) // plain numbers
	}
	rw.Header().Set(clusterIDHeader, p.id)
	rw.Header().Set("Content-Type", "application/json")
	_, _ = rw.Write(text)
}

// peerBody reads a request's body, which another member wrote, up to its limit. When it is not ok the answer
// has been given.
func peerBody(rw http.ResponseWriter, r *http.Request) (body []byte, ok bool) {
	body, err := io.ReadAll(http.MaxBytesReader(rw, r.Body, peerBodyMax))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		http.Error(rw, "request body too large", http.StatusRequestEntityTooLarge)
	case err != nil:
		http.Error(rw, "error reading body", http.StatusBadRequest)
	}
	return body, err == nil
}
