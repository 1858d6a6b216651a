package fence

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/changed"
	"sluice/internal/condition"
	"sluice/internal/datadir"
	"sluice/runtime/workers/worker"
)

const (
	fileName = datadir.ChangedValues
	// knownMax bounds the list. Further values are refused like the others, but only until a restart.
	knownMax = 1000
	// behindReviews is for how long voters must be behind to lift a fence. They briefly seem so at a change of leader.
	behindReviews = 3

	// fenceDetail begins the detail of a fence that the Guard may lift itself.
	fenceDetail = "found a changed value"
	// differsDetail is the detail of a fence for any other difference.
	differsDetail = "the database differs from the state in memory"
)

// GuardConfig connects a Guard to its member. The functions must not wait for apply.
type GuardConfig struct {
	// Voters returns the states of the other voters. ok is false while the membership is unknown.
	Voters func() (others []Voter, ok bool)
	// Announce tells the peers how many changed values the member has.
	Announce func(count int)
	// CleanSince returns when the latest clean scrub pass began.
	CleanSince func() time.Time
}

// Guard records changed values, and fences the member for them. It implements changed.Observer and changed.Auditor.
type Guard struct {
	fence *Fence
	cfg   GuardConfig

	known atomic.Pointer[[]changed.Value] // replaced under mu, never modified

	mu        sync.Mutex // serializes the changes of known and of its file; held during I/O
	unsaved   bool
	differsAt time.Time // of the latest call of Differs; zero if there was none
	differs   bool      // that difference may still exist
	needed    int       // consecutive reviews at which no other voter could serve
}

var _ changed.Auditor = (*Guard)(nil)

// ReadChanged returns the changed values that a member has recorded in its snapshot directory.
func ReadChanged(snapDir string) (known []changed.Value, err error) {
	if _, err := datadir.ReadJSON(snapDir, fileName, &known); err != nil {
		return known, fmt.Errorf("read %s: %w", fileName, err)
	}
	return known, nil
}

// OpenGuard returns the Guard that raises and lifts f, with the values that earlier runs have found.
func (f *Fence) OpenGuard(cfg GuardConfig) *Guard {
	g := &Guard{fence: f, cfg: cfg}
	known, err := ReadChanged(f.cfg.SnapDir)
	if err != nil {
		f.env.Log.Error("cannot read the list of changed values; they may be served", zap.Error(err),
			zap.String("path", g.path()))
	}
	for _, v := range known {
		g.log(v)
	}
	g.publish(known)
	return g
}

func (g *Guard) publish(known []changed.Value) {
	g.known.Store(&known)
	if g.differs && len(known) == 0 {
		g.cfg.Announce(1)
		g.fence.env.Conditions.Report(fileName,
			condition.ChangedValue.Bad("{member} has a damaged record in its database."))
		return
	}
	g.cfg.Announce(len(known))
	if len(known) == 0 {
		g.fence.env.Conditions.Clear(fileName)
		return
	}
	if known[0].Unidentified() {
		g.fence.env.Conditions.Report(fileName, unidentifiedCondition())
		return
	}
	more := ""
	if len(known) > 1 {
		more = fmt.Sprintf(" and %d more", len(known)-1)
	}
	g.fence.env.Conditions.Report(fileName, condition.ChangedValue.Bad(
		"{member} has a damaged value at revision %d%s, and takes no backups.", known[0].Revision, more,
	).Private("Its key is %.200q.", known[0].Key))
}

func (g *Guard) path() string { return filepath.Join(g.fence.cfg.SnapDir, fileName) }

func (g *Guard) log(v changed.Value) {
	if v.Unidentified() {
		g.logUnidentified()
		return
	}
	g.fence.env.Log.Error("a stored value has changed and will not be served", zap.ByteString("key", v.Key),
		zap.Int64("revision", v.Revision),
		zap.String("remedy", "repair or replace this member, or overwrite or delete the key and then compact"))
}

// Known implements changed.Observer.
func (g *Guard) Known() []changed.Value { return *g.known.Load() }

// Found implements changed.Observer. The list and the fence are durable when it returns, unless the disk fails.
func (g *Guard) Found(v changed.Value) {
	g.mu.Lock()
	defer g.mu.Unlock()
	known := g.Known()
	switch i := slices.IndexFunc(known, sameRecord(v)); {
	case i >= 0 && known[i].Found == v.Found, i < 0 && len(known) >= knownMax:
		return
	case i >= 0:
		known = slices.Clone(known)
		known[i] = v
	default:
		g.log(v)
		known = append(slices.Clip(known), v)
	}
	g.set(known)
	g.adjustFence()
}

func sameRecord(v changed.Value) func(changed.Value) bool {
	return func(o changed.Value) bool {
		return o.Revision == v.Revision && o.Sub == v.Sub && bytes.Equal(o.Key, v.Key)
	}
}

// Decided implements changed.Observer. Any key may now differ from the other voters', so only they can lift this fence.
func (g *Guard) Decided(v changed.Value) {
	if others, _ := g.cfg.Voters(); slices.ContainsFunc(others, Voter.intact) {
		g.fence.Raise(DataDiffers, fmt.Sprintf("a write depended on the changed value of revision %d",
			v.Revision))
	}
}

// Differs implements changed.Auditor.
func (g *Guard) Differs(cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.differs {
		g.fence.env.Log.Error(differsDetail, zap.Error(cause),
			zap.String("remedy", "repair or replace this member, or restore a backup"))
	}
	g.differs, g.differsAt = true, time.Now()
	g.publish(g.Known())
	g.adjustFence()
}

// Matches implements changed.Auditor.
func (g *Guard) Matches() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.differs = false
	g.publish(g.Known())
}

// set publishes and saves the list. The caller holds mu.
func (g *Guard) set(known []changed.Value) {
	g.publish(known)
	err := g.save(known)
	if err != nil && !g.unsaved {
		g.fence.env.Log.Error("cannot save the list of changed values; retrying", zap.Error(err))
	}
	g.unsaved = err != nil
}

func (g *Guard) save(known []changed.Value) error {
	if len(known) == 0 {
		return datadir.Remove(g.fence.cfg.SnapDir, fileName)
	}
	return datadir.WriteJSON(g.fence.cfg.SnapDir, fileName, known)
}

// adjustFence raises or lifts the fence as the other voters' states require. The caller holds mu.
func (g *Guard) adjustFence() {
	others, ok := g.cfg.Voters()
	marker, fenced := g.fence.Marker()
	// After a restart, the index agrees with a damaged file, so only a comparison with the peers can lift that fence.
	ours := fenced && marker.Reason == Damaged &&
		(strings.HasPrefix(marker.Detail, fenceDetail) || marker.Detail == differsDetail && !g.differsAt.IsZero())
	known, replaceable := g.Known(), slices.Contains(others, VoterSound)
	var lift string
	switch {
	case !ok:
	case !fenced && replaceable && g.differs:
		g.fence.Raise(Damaged, differsDetail)
	case !fenced && replaceable && len(known) > 0 && known[0].Unidentified():
		g.fence.Raise(Disputed, unidentifiedDetail)
	case !fenced && replaceable && len(known) > 0:
		g.fence.Raise(Damaged, fmt.Sprintf("%s at revision %d", fenceDetail, known[0].Revision))
	case ours && len(known) == 0 && !g.differs:
		lift = "no changed value is left"
	case ours && indispensable(others) && (g.needed >= behindReviews || !slices.Contains(others, VoterBehind)):
		lift = "no other voter can serve in this member's place"
	}
	if lift == "" {
		return
	}
	if err := g.fence.Lift(lift); err != nil {
		g.fence.env.Log.Error("cannot lift the fence; retrying", zap.Error(err))
	}
}

// Run reviews the known values and the fence until the member stops. check is mvcc.View.CheckValue for the backend.
// healed is called when the last value is forgotten.
func (g *Guard) Run(ctx context.Context, check func(changed.Value) error, healed func()) error {
	return worker.Every(ctx, g.fence.env, g.fence.env.Election, func(context.Context) error {
		if g.review(check) {
			healed()
		}
		return nil
	})
}

// review forgets the values that pass check, and reports whether they were the last ones.
func (g *Guard) review(check func(changed.Value) error) (healed bool) {
	// check calls Found, so it runs without mu.
	passed := slices.DeleteFunc(slices.Clone(g.Known()), func(v changed.Value) bool {
		return v.Unidentified() || check(v) != nil
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(passed) > 0 || g.unsaved {
		g.set(slices.DeleteFunc(slices.Clone(g.Known()), func(v changed.Value) bool {
			return slices.ContainsFunc(passed, sameRecord(v))
		}))
	}
	healed = len(passed) > 0 && len(g.Known()) == 0
	if healed {
		g.fence.env.Log.Info("no changed value is left")
	}
	if g.differs && g.cfg.CleanSince().After(g.differsAt) {
		g.differs = false
		g.publish(g.Known())
	}
	if others, _ := g.cfg.Voters(); indispensable(others) {
		g.needed++
	} else {
		g.needed = 0
	}
	if _, fenced := g.fence.Marker(); fenced || g.differs || len(g.Known()) > 0 {
		g.adjustFence()
	}
	return healed
}
