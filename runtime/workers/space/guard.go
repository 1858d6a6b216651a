package space

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/meter"
	"sluice/mailbox"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
)

const readInterval = 100 * time.Millisecond

// With room for roomyBytes of writes, the volumes are read only once in roomyIntervals.
const roomyBytes, roomyIntervals = 2 << 30, 10

// ErrOutOfSpace means that this member cannot store entries, although the other members may. A request that fails with
// it had no effect.
var ErrOutOfSpace = errors.New("etcdserver: member is out of disk space")

// GuardConfig connects a Guard to its member.
type GuardConfig struct {
	Proposer        Proposer
	Tables          func() apply.Tables
	Applied         func() uint64
	RequestBytesMax int64
	Load            func() Load
	Reclaim         func() // removes log files that are no longer needed, if space is scarce
	Metrics         prometheus.Registerer

	Alarm   Alarm
	Largest func() zap.Field // names the largest prefixes in the log
	Board   Board
	Network Network
}

// Guard admits entries as far as the volumes have room, and maintains the alarm. It is safe for concurrent use.
type Guard struct {
	Gate mailbox.Gate // writes that wait for room on the volumes

	env     worker.Env
	cfg     GuardConfig
	volumes *Volumes
	wake    worker.Signal // of RunAlarm

	// turn is a lock for writes that wait for room. It is granted in order and can be given up on.
	turn   chan struct{}
	credit int64 // bytes of writes that a quorum has room for; guarded by turn

	mu           sync.Mutex // guards the fields below, which admission, the network and Run change
	shortage     *volume    // the volume that is low on space, or nil
	refusedBytes int64      // the largest entry that did not fit during the shortage
	droppedAt    uint64     // the applied index when an append was last dropped
	missedCommit uint64     // the leader's commit index then

	turnedLow  atomic.Bool                    // set with shortage, taken by RunAlarm
	lastStatus atomic.Pointer[announce.Space] // written by Run
	keepingUp  atomic.Pointer[service]        // written under mu, read by every request
}

// service is a period during which the member stores its leader's entries.
type service struct {
	ctx context.Context
	end context.CancelCauseFunc
}

func newService() *service {
	ctx, end := context.WithCancelCause(context.Background())
	return &service{ctx, end}
}

// NewGuard returns the Guard of the member env. Its metric replaces that of an earlier member.
func NewGuard(env worker.Env, volumes *Volumes, cfg GuardConfig) *Guard {
	g := &Guard{env: env, cfg: cfg, volumes: volumes, wake: worker.NewSignal(), turn: make(chan struct{}, 1)}
	g.keepingUp.Store(newService())
	meter.Replace(cfg.Metrics, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_volume_low", Help: "1 while the volume of the database or the log is down to its reserve.",
	}, func() float64 { return meter.Bool(g.Shortage() != nil) }))

	volumes.mu.Lock()
	defer volumes.mu.Unlock()
	volumes.load = cfg.Load
	return g
}

// Shortage describes the volume that is low on space. It returns nil if there is none.
func (g *Guard) Shortage() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shortage == nil {
		return nil
	}
	return errors.New(g.shortage.String())
}

// KeepingUp returns a context that ends with ErrOutOfSpace when the member drops its leader's entries. Once the member
// has applied what it missed, it returns a new one.
func (g *Guard) KeepingUp() context.Context { return g.keepingUp.Load().ctx }

func (g *Guard) behind() bool { return g.KeepingUp().Err() != nil }

// Status measures the volumes for an announcement. It returns nil for a member without a reserve.
func (g *Guard) Status() *announce.Space {
	if g.volumes.cfg.NoReserve {
		return nil
	}
	return new(g.status(g.volumes.read()))
}

// LastStatus returns the status at Run's last reading, or nil. Unlike Status, it never waits for a stalled volume.
func (g *Guard) LastStatus() *announce.Space { return g.lastStatus.Load() }

func (g *Guard) status(r reading) announce.Space {
	_, short := r.short()
	g.mu.Lock()
	low := short || g.shortage != nil
	g.mu.Unlock()
	return announce.Space{
		Low: low, Critical: low && (r.critical(g.cfg.RequestBytesMax) || g.behind()), RoomBytes: r.allowance(),
	}
}

// Run watches the volumes. It is separate from RunAlarm, which can wait for a quorum.
func (g *Guard) Run(ctx context.Context) error {
	defer g.volumes.releaseBallast()
	interval := readInterval
	if g.volumes.cfg.NoReserve { // such a member still ends an alarm that is no longer needed
		interval = g.env.Election
	}
	skip := 0
	return worker.Every(ctx, g.env, interval, func(context.Context) error {
		skip--
		if skip > 0 {
			return nil
		}
		g.cfg.Reclaim()
		r := g.volumes.read()
		if interval == readInterval && r.allowance() >= roomyBytes && !g.cfg.Alarm.VolumeAlarmActive() {
			skip = roomyIntervals
		}
		g.observe(r)
		g.lastStatus.Store(new(g.status(r)))
		g.volumes.allocateBallast()
		g.wake.Notify()
		return nil
	})
}

// observe begins or ends the shortage according to r.
func (g *Guard) observe(r reading) {
	if v, short := r.short(); short {
		g.markLow(v, 0)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.behind() && g.cfg.Applied() >= max(g.droppedAt+1, g.missedCommit) {
		g.keepingUp.Store(newService())
		g.env.Log.Info("storing the leader's entries again")
	}
	if g.shortage == nil {
		return
	}
	if v, tight := r.unrelieved(g.refusedBytes); tight {
		g.shortage = &v
		return
	}
	g.shortage, g.refusedBytes = nil, 0
	g.env.Log.Info("volumes have enough free space again")
}

// markLow records that v has no room for an entry of this size.
func (g *Guard) markLow(v volume, bytes int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shortage == nil {
		g.volumes.discountFreePages()
		g.turnedLow.Store(true)
		g.wake.Notify()
		g.env.Log.Warn("volume is running out of space; free space, or delete keys, compact and defragment",
			v.fields()...)
	}
	g.shortage, g.refusedBytes = &v, max(g.refusedBytes, bytes)
}

// missed records the commit index of a dropped append. Until it is applied, clients are better served elsewhere.
func (g *Guard) missed(commit uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.missedCommit = commit
}

// fallBehind records that an append was dropped because v has no room for it.
func (g *Guard) fallBehind(v volume) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.droppedAt = g.cfg.Applied()
	if !g.behind() {
		g.keepingUp.Load().end(ErrOutOfSpace)
		g.env.Log.Warn("volume is too full for the leader's entries; until it has room, this member falls behind "+
			"and sends clients away", v.fields()...)
	}
}
