package autodefrag

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/tracing"
)

const (
	intervalMax = time.Second
	// warnInterval spaces out the warnings about a state that only an operator can change.
	warnInterval = time.Minute
)

var errFenced = errors.New("the member is fenced")

// Member is what a Worker needs of a member.
type Member interface {
	DBSize() (total, inUse, quota int64)
	Tables() apply.Tables
	Leader() uint64
	ActiveSince(id uint64) time.Time
	LowSpace() error
	Barrier(ctx context.Context, trip *tracing.Trip) error
	Defragment(ctx context.Context) error
}

// Board exchanges the members' statuses; see announce.Board.
type Board interface {
	Update(func(*announce.Status))
	Local() announce.Status
	Peer(id uint64) (announce.Status, bool)
	Fetch(ctx context.Context, id uint64) (announce.Status, error)
}

// Config connects a Worker to its member.
type Config struct {
	Member          Member
	Board           Board
	Metrics         *Metrics
	Members         func() []members.Member
	CompactRevision func() int64
	Disarm          func(ctx context.Context, id uint64) error // the NOSPACE alarm of the member id
	// CheckRoom returns an error if a copy of this size would leave too little space. If alarmed, writes are rejected
	// anyway, so the copy may use the volume's reserve.
	CheckRoom func(bytes int64, alarmed bool) error

	NearQuota     bool // also defragment a file that is Scattered
	OnlyNearQuota bool // for no other reason, and disarm no alarm
}

// Worker carries out the core's plans.
type Worker struct {
	env worker.Env
	cfg Config

	// Owned by Run.
	core               core
	noRoom, otherAlarm warning

	copying atomic.Bool // Run writes it, the backend reads it through CheckCopy
}

// New returns the Worker of the member env.
func New(env worker.Env, cfg Config) *Worker {
	return &Worker{env: env, cfg: cfg, core: core{
		id: env.ID, nearQuota: cfg.NearQuota, onlyNearQuota: cfg.OnlyNearQuota,
	}}
}

// Run reviews the database and the alarms until the member stops.
func (w *Worker) Run(ctx context.Context) error {
	work, cancel := worker.UntilStop(ctx, w.env)
	defer cancel()
	return worker.Every(ctx, w.env, min(w.env.Election, intervalMax), func(context.Context) error {
		w.review(work)
		return nil
	})
}

// CheckCopy returns an error if an automatic defragmentation is running and must not write that many more bytes.
func (w *Worker) CheckCopy(bytes int64) error {
	switch {
	case !w.copying.Load():
		return nil
	case w.cfg.Board.Local().Fenced:
		return errFenced
	}
	return w.cfg.CheckRoom(bytes, w.alarmed())
}

func (w *Worker) review(ctx context.Context) {
	_, _, w.core.quota = w.cfg.Member.DBSize()
	v := w.view(w.cachedStatus)
	p := w.core.step(time.Now(), v)
	if !w.cfg.OnlyNearQuota {
		w.reportOtherAlarms(v)
	}
	w.reportPostponed(p.postponed, v)
	w.announce(p.reason != "", p.start)
	if !p.start && len(p.disarm) == 0 {
		return
	}

	// The plan came from cached state. It must hold for the cluster's current state too.
	if err := w.cfg.Member.Barrier(ctx, nil); err != nil {
		w.announce(false, false) // the peers should not wait for a member without a quorum
		return
	}
	v = w.view(w.fetchStatuses(ctx))
	confirmed := w.core.step(time.Now(), v)
	if p.start && confirmed.start {
		w.defragment(ctx, confirmed.reason, v)
		w.announce(false, false)
		return
	}
	w.announce(p.reason != "", false)
	for _, id := range confirmed.disarm {
		w.disarm(ctx, id, v)
	}
}

func (w *Worker) announce(due, defragmenting bool) {
	w.cfg.Board.Update(func(s *announce.Status) { s.DefragDue, s.Defragmenting = due, defragmenting })
}

func (w *Worker) defragment(ctx context.Context, why reason, v view) {
	w.env.Log.Info("starting automatic defragmentation",
		append(w.fields(v.size), zap.String("reason", string(why)))...)
	began := time.Now()
	w.copying.Store(true)
	err := w.cfg.Member.Defragment(ctx)
	w.copying.Store(false)
	after := w.size()
	w.core.ended(attempt{began: began, ended: time.Now(), before: v.size, after: after, failed: err != nil})
	switch {
	case err == nil:
		w.cfg.Metrics.runs.Inc()
		w.env.Log.Info("finished automatic defragmentation", w.fields(after)...)
	case ctx.Err() == nil:
		w.cfg.Metrics.failures.Inc()
		w.env.Log.Warn("automatic defragmentation failed; it will be retried", zap.Error(err))
	}
}

func (w *Worker) disarm(ctx context.Context, id uint64, v view) {
	why := "the file is below 80% of the quota"
	if id != w.env.ID {
		why = "its member is fenced or no longer in the cluster"
	}
	fields := append(w.fields(v.size), zap.String("alarm-member-id", text.Hex(id)), zap.String("reason", why))
	if err := w.cfg.Disarm(ctx, id); err != nil {
		w.env.Log.Warn("failed to disarm the NOSPACE alarm; it will be retried", append(fields, zap.Error(err))...)
		return
	}
	w.cfg.Metrics.disarmed.Inc()
	w.env.Log.Info("disarmed the NOSPACE alarm", fields...)
}

func (w *Worker) fields(s size) []zap.Field {
	return []zap.Field{
		zap.Int64("current-db-size-bytes", s.total), zap.Int64("current-db-size-in-use-bytes", s.inUse),
		zap.Int64("quota-size-bytes", w.core.quota),
	}
}

func (w *Worker) size() size {
	total, inUse, _ := w.cfg.Member.DBSize()
	return size{total, inUse}
}

// view reads the alarms before the membership, so that a new member's alarm never looks like a former member's.
func (w *Worker) view(status func(id uint64) peer) view {
	local := w.cfg.Board.Local()
	v := view{
		size: w.size(), compactRevision: w.cfg.CompactRevision(), leader: w.cfg.Member.Leader(),
		untrusted:   local.Fenced || local.Repairing || len(w.alarms(pb.AlarmType_CORRUPT)) > 0,
		volumeShort: w.cfg.Member.LowSpace() != nil, alarms: w.alarms(pb.AlarmType_NOSPACE),
	}
	if i := slices.Index(v.alarms, system.VolumeAlarmID); i >= 0 { // package space ends that one
		v.volumeAlarm, v.alarms = true, slices.Delete(v.alarms, i, i+1)
	}
	for _, m := range w.others() {
		v.peers = append(v.peers, status(m.ID))
	}
	v.noRoom = w.checkRoom(v) != nil
	return v
}

// checkRoom allows for a copy whose pages are emptier than the original's.
func (w *Worker) checkRoom(v view) error {
	return w.cfg.CheckRoom(v.inUse+v.inUse/4, w.alarmed())
}

// alarmed reports whether a copy may use the reserve, because writes are rejected anyway.
func (w *Worker) alarmed() bool {
	return len(w.alarms(pb.AlarmType_NOSPACE)) > 0
}

// alarms returns the IDs of the members with an alarm of this kind.
func (w *Worker) alarms(kind pb.AlarmType) (ids []uint64) {
	for _, a := range w.cfg.Member.Tables().Alarms {
		if a.Alarm == kind {
			ids = append(ids, a.MemberID)
		}
	}
	return ids
}

func (w *Worker) others() []members.Member { return peercall.Others(w.cfg.Members(), w.env.ID) }

func (w *Worker) cachedStatus(id uint64) peer {
	status, _ := w.cfg.Board.Peer(id)
	return peer{id: id, due: status.DefragDue, defragmenting: status.Defragmenting, fenced: status.Fenced}
}

// fetchStatuses asks all peers, and returns a lookup of their responses.
func (w *Worker) fetchStatuses(ctx context.Context) func(id uint64) peer {
	peers := peercall.FanOut(ctx, w.others(), w.env.RequestTimeout, func(ctx context.Context, m members.Member) peer {
		if w.cfg.Member.ActiveSince(m.ID).IsZero() { // probably down, so it gets less time
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, w.env.Election)
			defer cancel()
		}
		status, err := w.cfg.Board.Fetch(ctx, m.ID)
		// A connected peer that is too slow to respond may well be defragmenting.
		slow := errors.Is(err, context.DeadlineExceeded) && !w.cfg.Member.ActiveSince(m.ID).IsZero()
		return peer{id: m.ID, due: status.DefragDue, defragmenting: status.Defragmenting || slow, fenced: status.Fenced}
	})
	return func(id uint64) peer {
		if i := slices.IndexFunc(peers, func(p peer) bool { return p.id == id }); i >= 0 {
			return peers[i]
		}
		return peer{id: id}
	}
}

// warning limits a repeated log line to one per warnInterval.
type warning struct{ next time.Time }

func (w *warning) due(now time.Time) bool {
	if now.Before(w.next) {
		return false
	}
	w.next = now.Add(warnInterval)
	return true
}

func (w *Worker) reportPostponed(why reason, v view) {
	if postponed := why != ""; postponed != w.cfg.Board.Local().DefragPostponed {
		w.cfg.Board.Update(func(s *announce.Status) { s.DefragPostponed = postponed })
	}
	if why == "" {
		w.cfg.Metrics.postponed.Set(0)
		return
	}
	w.cfg.Metrics.postponed.Set(1)
	if w.noRoom.due(time.Now()) {
		w.env.Log.Warn("postponing automatic defragmentation",
			append(w.fields(v.size), zap.String("reason", string(why)), zap.Error(w.checkRoom(v)))...)
	}
}

// reportOtherAlarms names the members whose alarms have blocked writes for a while although this member's file fits.
func (w *Worker) reportOtherAlarms(v view) {
	if len(v.alarms) == 0 || slices.Contains(v.alarms, w.env.ID) || v.leader != w.env.ID || !w.core.fits(v.total) {
		w.otherAlarm.next = time.Now().Add(warnInterval)
		return
	}
	if !w.otherAlarm.due(time.Now()) {
		return
	}
	for _, id := range v.alarms {
		w.env.Log.Warn("the NOSPACE alarm of another member blocks writes; start that member with --auto-defrag, "+
			"remove it, or defragment it and run etcdctl alarm disarm",
			zap.String("alarm-member-id", text.Hex(id)),
			zap.Bool("connected", !w.cfg.Member.ActiveSince(id).IsZero()))
	}
}
