package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/internal/version"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/worker"
)

// ErrRestart means that the member has stopped so that its next start can repair its database. Under
// --initial-cluster-state=auto, it also follows if the cluster has lost its first state before passing it on.
var ErrRestart = errors.New("the member must restart to repair its database")

// RequesterConfig connects a Requester to its member.
type RequesterConfig struct {
	SnapDir   string
	Fence     *fence.Fence
	Network   Network
	Board     *announce.Board
	Leader    func() uint64
	CheckRoom func(bytes int64) error
}

// Requester records the need for a repair in a running member's directory.
type Requester struct {
	env       worker.Env
	cfg       RequesterConfig
	notBefore time.Time
	failures  int // consecutive requests that did not lead to a restart
	waiting   waitLog
}

// NewRequester returns the Requester of the member env.
func NewRequester(env worker.Env, cfg RequesterConfig) *Requester {
	return &Requester{env: env, cfg: cfg, waiting: waitLog{log: env.Log}}
}

// Postpone delays the next restart after a repair was given up. The marker counts such repairs across restarts. Call
// Postpone before Run.
func (r *Requester) Postpone() {
	marker, _ := r.cfg.Fence.Marker()
	delay := postponement(r.env.Election, marker.FailedRepairs)
	r.notBefore = time.Now().Add(delay)
	r.env.Log.Warn("postponed the next repair; restart this member to try sooner",
		zap.Int("failed-repairs", marker.FailedRepairs), zap.Duration("retry-in", delay))
}

// Run returns ErrRestart once the member is outvoted, and a repair is both possible and permitted. Until then the
// member keeps running, because it still counts towards the quorum.
func (r *Requester) Run(ctx context.Context) error {
	calls, cancel := worker.UntilStop(ctx, r.env)
	defer cancel()
	return worker.Every(ctx, r.env, r.env.Election, func(context.Context) error {
		marker, fenced := r.cfg.Fence.Marker()
		if !fenced {
			r.notBefore, r.failures = time.Time{}, 0
			return nil
		}
		// A scrub pass decides whether these members need a repair.
		unverified := slices.Contains([]fence.Reason{fence.Repaired, fence.Unreadable, fence.Disputed}, marker.Reason)
		if unverified || time.Now().Before(r.notBefore) {
			return nil
		}
		if err := r.request(calls); err != nil {
			r.failures++
			// The next tick comes up to one election timeout later.
			r.notBefore = time.Now().Add(retryDelay(r.env.Election, r.failures) - r.env.Election)
			r.waiting.report(err)
			return nil
		}
		r.cfg.Board.Update(func(s *announce.Status) { s.Repairing = true })
		return fmt.Errorf("%w: %s", ErrRestart, marker)
	})
}

func (r *Requester) request(ctx context.Context) error {
	if err := checkFirst(r.cfg.SnapDir); err != nil {
		return err
	}
	body := request{Member: r.env.ID, ApplyVersion: version.Apply}.encode()
	if err := r.findDonor(ctx, body); err != nil {
		return err
	}
	leader := r.cfg.Leader()
	if leader == 0 || leader == r.env.ID {
		return errors.New("no other member is the leader")
	}
	if _, err := r.call(ctx, leader, CallPermit, body); err != nil {
		return fmt.Errorf("request the leader's permission: %w", err)
	}
	return Request(r.cfg.Fence)
}

// findDonor returns nil if some peer offers a database that fits this member's volume.
func (r *Requester) findDonor(ctx context.Context, body []byte) error {
	refusals := []error{errNoDonor}
	for _, m := range peercall.Others(r.cfg.Network.Members().List(), r.env.ID) {
		response, err := r.call(ctx, m.ID, CallOffer, body)
		if err == nil {
			err = acceptOffer(bytes.NewReader(response), r.cfg.CheckRoom)
		}
		if err == nil {
			return nil
		}
		refusals = append(refusals, fmt.Errorf("member %s: %w", text.Hex(m.ID), err))
	}
	return errors.Join(refusals...)
}

func (r *Requester) call(ctx context.Context, to uint64, name string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.env.RequestTimeout)
	defer cancel()
	return r.cfg.Network.Call(ctx, to, name, body)
}

// Failed records a repair for a member that has stopped because of its database, and returns cause wrapped in
// ErrRestart. If no repair is possible, it logs why and returns cause. No permission is needed: the member is down.
func (r *Requester) Failed(cause error) error {
	marker := markerFor(r.cfg.SnapDir, cause)
	marker.Repair, marker.Peers = progressAt(0), nil
	for _, m := range peercall.Others(r.cfg.Network.Members().List(), r.env.ID) {
		marker.Peers = append(marker.Peers, fence.Peer{ID: m.ID, URLs: m.PeerURLs})
	}
	err := checkFirst(r.cfg.SnapDir)
	if len(marker.Peers) == 0 {
		err = errAlone
	}
	if err == nil {
		err = fence.Write(r.cfg.SnapDir, marker)
	}
	if err != nil {
		r.env.Log.Error("cannot repair the database", zap.Error(err))
		return cause
	}
	return fmt.Errorf("%w: %w", ErrRestart, cause)
}

// waitLogInterval is the time after which an unchanged reason to wait is logged again.
const waitLogInterval = time.Minute

// waitLog logs why a repair is waiting, without a line for each attempt.
type waitLog struct {
	log  *zap.Logger
	text string
	at   time.Time
}

func (w *waitLog) report(reason error) {
	if reason.Error() != w.text || time.Since(w.at) >= waitLogInterval {
		w.text, w.at = reason.Error(), time.Now()
		w.log.Warn("repair is waiting", zap.Error(reason))
	}
}
