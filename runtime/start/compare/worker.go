package compare

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
)

const (
	// disputedDetail begins the detail of a fence that this package may lift itself.
	disputedDetail = "its history differs from that of "
	cause          = "The members may have gone back to copies of different moments"
	// pauseDoublings limits the pause between rounds that reach no peer to 32 election timeouts.
	pauseDoublings = 5
)

// Store is the member's applied state.
type Store interface {
	Fingerprints() []apply.Fingerprint
	CompactRevision() int64
	HistorySum(first, last int64) (uint64, error)
}

// Network reaches the other members.
type Network interface {
	Members() *members.Table
	RunsSluice(id uint64) bool // and is connected
	Call(ctx context.Context, to uint64, name string, request []byte) ([]byte, error)
}

// Config connects a Worker to its member.
type Config struct {
	Wanted  bool // otherwise, the member compares only if a peer differs
	Store   Store
	Network Network
	Fence   *fence.Fence
	Damaged func() bool // it knows of changed values
	// Applied waits until the entry at index is applied.
	Applied func(ctx context.Context, index uint64) error
	// Publish proposes the member's attributes again, and waits until they are applied.
	Publish func(ctx context.Context) error
}

// Worker compares its member's history with the peers', and responds to their requests.
type Worker struct {
	env       worker.Env
	cfg       Config
	published worker.Signal // from Await to Run
	checked   chan struct{} // closed by Run once the member may get ready
	doubted   atomic.Bool   // set by Serve, if a peer's fingerprint differs

	// Owned by Run.
	standing standing
	current  *comparison // nil if none is under way
}

// New returns the Worker of the member env.
func New(env worker.Env, cfg Config) *Worker {
	return &Worker{env: env, cfg: cfg, published: worker.NewSignal(), checked: make(chan struct{})}
}

// Await returns once the member may serve, or is fenced. Call it when the member is published.
func (w *Worker) Await(ctx context.Context) error {
	w.published.Notify()
	return worker.Await(ctx, w.env, w.checked)
}

func (w *Worker) serving() bool {
	select {
	case <-w.checked:
		return !w.cfg.Fence.Fenced()
	default:
		return false
	}
}

// inDispute reports whether the member is fenced only because a peer's history differs.
func (w *Worker) inDispute() bool {
	marker, fenced := w.cfg.Fence.Marker()
	return fenced && marker.Reason == fence.Disputed && strings.HasPrefix(marker.Detail, disputedDetail)
}

// distrusted reports whether the member is fenced for another reason. Only a scrub can decide about its data.
func (w *Worker) distrusted() bool { return w.cfg.Fence.Fenced() && !w.inDispute() }

// Run makes the first round, and then further ones while they can decide something.
func (w *Worker) Run(ctx context.Context) error {
	if err := worker.Await(ctx, w.env, w.published); err != nil {
		return err
	}
	calls, cancel := worker.UntilStop(ctx, w.env)
	defer cancel()
	if w.cfg.Wanted {
		w.current = w.begin()
		w.round(calls)
	} else {
		w.standing = settled
	}
	if calls.Err() == nil {
		close(w.checked)
	}
	w.standing = max(w.standing, serving)
	for idle := 0; ; {
		asked := w.unasked()
		if err := w.pause(ctx, idle, len(asked)); err != nil {
			return err
		}
		if w.current == nil && w.doubted.Swap(false) {
			w.current = &comparison{outdated: true}
		}
		idle++
		if w.round(calls) {
			idle = 0
		}
	}
}

// pause waits for longer after each of idle rounds, but only until another peer has connected, or one has differed.
func (w *Worker) pause(ctx context.Context, idle, unasked int) error {
	for range 1 << min(idle, pauseDoublings) {
		if err := worker.Sleep(ctx, w.env, w.env.Election); err != nil {
			return err
		}
		if len(w.unasked()) > unasked || w.current == nil && w.doubted.Load() {
			break
		}
	}
	return nil
}

// unasked returns the connected Sluice peers whose digest the current comparison lacks.
func (w *Worker) unasked() []members.Member {
	if w.current == nil {
		return nil
	}
	others := peercall.Others(w.cfg.Network.Members().List(), w.env.ID)
	return slices.DeleteFunc(others, func(m members.Member) bool {
		return !w.cfg.Network.RunsSluice(m.ID) || w.current.has(m.ID)
	})
}

// round continues the current comparison and acts on its outcome. It reports whether that has ended the comparison.
func (w *Worker) round(ctx context.Context) (ended bool) {
	if w.current == nil {
		return false
	}
	if w.distrusted() {
		w.current, w.standing = nil, settled
		return true
	}
	began := time.Now()
	result, opponent := w.gather(ctx)
	own := w.current.own
	switch result {
	case confirmed:
		if len(w.current.reports) > 0 {
			w.env.Log.Info("this member has the same history as a majority", zap.Uint64("index", own.Index),
				zap.Duration("took", time.Since(began)))
		}
		if w.inDispute() && !w.cfg.Damaged() {
			if err := w.cfg.Fence.Lift("a majority has the same history"); err != nil {
				w.env.Log.Error("cannot lift the fence; retrying", zap.Error(err))
				return false
			}
		}
	case outvoted:
		w.cfg.Fence.Raise(fence.DataDiffers, fmt.Sprintf("%s at index %d: %s. %s",
			fence.OutvotedDetail, own.Index, own.difference(opponent.digest), cause))
	case disputed:
		peer, _ := w.cfg.Network.Members().Get(opponent.member)
		w.cfg.Fence.Raise(fence.Disputed, fmt.Sprintf("%s%s at index %d: %s. %s", disputedDetail,
			text.Printable(peer.Name), own.Index, own.difference(opponent.digest), cause))
		return false
	case unopposed:
		return false
	}
	w.current, w.standing = nil, settled
	return true
}
