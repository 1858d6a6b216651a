package announce

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice/internal/text"
	"sluice/internal/version"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

// Call is the name of the peer call that returns a member's Status.
const Call = "status"

// freshPolls is the number of poll intervals for which a peer's status stays valid.
const freshPolls = 3

// Network reaches the other members.
type Network interface {
	Members() *members.Table
	ActiveSince(id uint64) time.Time
	Call(ctx context.Context, to uint64, name string, request []byte) ([]byte, error)
}

// Config connects a Board to its member.
type Config struct {
	Network Network
	Role    Role
	Applied func() uint64
	Space   func() *Space                       // measures the volumes for a peer; optional
	Watched func() int64                        // optional
	Raft    func() (stored uint64, cutOff bool) // optional
}

// Board holds this member's status and the latest status of each peer. It is safe for concurrent use.
type Board struct {
	env worker.Env
	cfg Config

	mu      sync.Mutex // the recovery workers write local, Fetch writes peers, and anyone reads them
	local   Status
	peers   map[uint64]received
	lost    []uint64           // the members without a connection at the last poll
	applied [freshPolls]uint64 // the highest index that any member had applied at each recent poll, oldest first
}

type received struct {
	status Status
	at     time.Time // when the request was sent
}

// New returns the Board of the member env.
func New(env worker.Env, cfg Config) *Board {
	return &Board{
		env: env, cfg: cfg, peers: map[uint64]received{}, local: Status{Role: cfg.Role, ApplyVersion: version.Apply},
	}
}

// Update changes this member's status. change must not block or call the Board.
func (b *Board) Update(change func(*Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(&b.local)
}

// Local returns this member's status.
func (b *Board) Local() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	status := b.local
	status.Applied, status.Silence = b.cfg.Applied(), maps.Clone(status.Silence)
	if b.cfg.Watched != nil {
		status.Watched = b.cfg.Watched()
	}
	if b.cfg.Raft != nil {
		status.Stored, status.CutOff = b.cfg.Raft()
	}
	status.Due = b.applied[0]
	return status
}

// Peer returns the status of the member id, which may be this one. ok is false if the member has announced nothing
// for three election timeouts. Callers must not modify the status's map.
func (b *Board) Peer(id uint64) (status Status, ok bool) {
	if id == b.env.ID {
		return b.Local(), true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	last, ok := b.peers[id]
	if !ok || time.Since(last.at) > freshPolls*b.env.Election {
		return Status{}, false
	}
	return last.status, true
}

// Fetch requests the current status of the member id, which may be this one.
func (b *Board) Fetch(ctx context.Context, id uint64) (Status, error) {
	if id == b.env.ID {
		return b.Local(), nil
	}
	got, due := received{at: time.Now()}, b.Local().Due
	body, err := b.cfg.Network.Call(ctx, id, Call, nil)
	if err != nil {
		return Status{}, fmt.Errorf("request status of %s: %w", text.Hex(id), err)
	}
	var response announcement
	if err := json.Unmarshal(body, &response); err != nil {
		return Status{}, fmt.Errorf("decode status of %s: %w", text.Hex(id), err)
	}
	if response.ID != id { // a replacement can have the peer URL of the member it replaces
		return Status{}, fmt.Errorf("request status of %s: %s responded", text.Hex(id), text.Hex(response.ID))
	}
	got.status = response.Status
	got.status.Due, got.status.RoundTrip = due, time.Since(got.at)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !got.at.Before(b.peers[id].at) {
		b.peers[id] = got
	}
	return got.status, nil
}

// announcement is the response to Call.
type announcement struct {
	ID uint64 `json:"id"`
	Status
}

// Serve responds to Call.
func (b *Board) Serve([]byte) ([]byte, error) {
	status := b.Local()
	if b.cfg.Space != nil {
		status.Space = b.cfg.Space()
	}
	return json.Marshal(announcement{ID: b.env.ID, Status: status})
}

// Run polls the peers once per election timeout.
func (b *Board) Run(ctx context.Context) error {
	calls, cancel := worker.UntilStop(ctx, b.env)
	defer cancel()
	return worker.Every(ctx, b.env, b.env.Election, func(context.Context) error {
		b.poll(calls, peercall.Others(b.cfg.Network.Members().List(), b.env.ID))
		return nil
	})
}

func (b *Board) poll(ctx context.Context, others []members.Member) {
	heard := peercall.FanOut(ctx, others, b.env.Election, func(ctx context.Context, m members.Member) bool {
		_, err := b.Fetch(ctx, m.ID)
		return err == nil || !b.cfg.Network.ActiveSince(m.ID).IsZero()
	})
	var lost []uint64
	for _, m := range others {
		if b.cfg.Network.ActiveSince(m.ID).IsZero() {
			lost = append(lost, m.ID)
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.local.Lacks = slices.DeleteFunc(b.lost, func(id uint64) bool { return !slices.Contains(lost, id) })
	b.lost = lost
	highest := b.cfg.Applied()
	for _, peer := range b.peers {
		highest = max(highest, peer.status.Applied)
	}
	b.applied[copy(b.applied[:], b.applied[1:])] = highest
	// Silence is counted in polls, so a pause of this member adds at most one interval. It begins at the first
	// unanswered poll, because the peer may have been alive until just before it.
	silence := map[uint64]time.Duration{}
	for i, m := range others {
		if heard[i] {
			continue
		}
		silence[m.ID] = 0
		if before, ok := b.local.Silence[m.ID]; ok {
			silence[m.ID] = before + b.env.Election
		}
	}
	b.local.Silence = silence
	maps.DeleteFunc(b.peers, func(id uint64, _ received) bool {
		return !slices.ContainsFunc(others, func(m members.Member) bool { return m.ID == id })
	})
}
