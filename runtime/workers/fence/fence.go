package fence

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/internal/text"
	"sluice/runtime/workers/worker"
)

var (
	// ErrFenced rejects work that depends on the data of a fenced member.
	ErrFenced = errors.New("member is fenced")
	// ErrNotFenced rejects an update of a marker that does not exist.
	ErrNotFenced = errors.New("member is not fenced")
	// ErrMembershipDiffers stops a member that would miscount quorums, and prevents its start.
	ErrMembershipDiffers = errors.New("this member's membership differs from the majority's")
)

// Config connects a Fence to its member.
type Config struct {
	SnapDir   string
	ClusterID uint64
	Existing  bool // the log existed before this start
	// Peers returns the other members. Open does not call it.
	Peers func() []Peer
	// Publish is called with the state at startup and at each change. It must not block or call the Fence.
	Publish func(fenced bool)
}

// Fence is the fence of a running member. It is safe for concurrent use.
type Fence struct {
	env  worker.Env
	cfg  Config
	stop worker.Signal

	// disk serializes the changes of the marker file. It is taken before mu, and Raise takes effect without it.
	disk sync.Mutex

	mu      sync.Mutex // guards core, raises and changed; never held during I/O
	core    core
	raises  uint64 // calls of Raise, by which Lift notices a concurrent one
	changed chan struct{}

	fenced atomic.Bool // written under mu, read by every request
}

// Open returns the Fence of the member env, raised if there is a marker. It returns ErrMembershipDiffers if the marker
// forbids the start.
func Open(env worker.Env, cfg Config) (*Fence, error) {
	f := &Fence{
		env: env, cfg: cfg, stop: worker.NewSignal(), changed: make(chan struct{}),
		core: core{clusterID: cfg.ClusterID, memberID: env.ID},
	}
	marker, found := Read(cfg.SnapDir)
	switch {
	case !found:
	case !f.core.adopt(marker, cfg.Existing):
		if err := Remove(cfg.SnapDir); err != nil {
			return nil, err
		}
		env.Log.Info("removed the fence marker of an earlier member", f.fields(marker)...)
	case f.core.mustStop():
		return nil, f.stopError(marker)
	default:
		env.Log.Warn("starting fenced; this member serves no clients until a scrub pass agrees with a majority",
			append(f.fields(marker), zap.String("override", "if no pass can succeed, stop the member and delete "+
				Path(cfg.SnapDir)+" to accept its data as it is; see docs/damage.md"))...)
	}
	f.publish()
	return f, nil
}

// Fenced reports whether the member is fenced. It costs one atomic load.
func (f *Fence) Fenced() bool { return f.fenced.Load() }

// Err returns nil, or ErrFenced with the reason. It costs one atomic load while the member is not fenced.
func (f *Fence) Err() error {
	if !f.Fenced() {
		return nil
	}
	if marker, fenced := f.Marker(); fenced {
		return fmt.Errorf("%w: %s", ErrFenced, marker.Reason)
	}
	return nil
}

// Marker returns the current marker. Callers must not modify its slices.
func (f *Fence) Marker() (m Marker, fenced bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.marker, f.core.fenced
}

// Changed returns a channel that is closed at the next change of the fence or its reason. Call it before Fenced.
func (f *Fence) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

// Raise fences the member, then writes the marker. If the write fails, the fence holds and Run retries it. The reason
// MembershipDiffers also stops the member. detail must not contain keys or values.
func (f *Fence) Raise(reason Reason, detail string) {
	f.mu.Lock()
	f.raises++
	changed := f.core.raise(time.Now().UTC(), reason, detail)
	if changed {
		f.publish()
	}
	marker := f.core.marker
	f.mu.Unlock()
	if !changed {
		return
	}
	f.env.Log.Error("fenced this member; it serves no clients until it is repaired or a scrub pass agrees",
		f.fields(marker)...)
	if err := f.save(); err != nil {
		f.env.Log.Error("the fence may not survive a restart; retrying", zap.Error(err))
	}
	if reason == MembershipDiffers {
		f.stop.Notify()
	}
}

// Lift removes the marker and ends the fence. The member stays fenced if it returns an error.
func (f *Fence) Lift(detail string) error {
	f.mu.Lock()
	before, raises := f.core, f.raises
	f.mu.Unlock()
	switch {
	case !before.fenced:
		return nil
	case before.mustStop():
		return f.stopError(before.marker)
	}
	f.disk.Lock()
	defer f.disk.Unlock()
	err := Remove(f.cfg.SnapDir)

	f.mu.Lock()
	if err == nil && f.raises != raises {
		err = fmt.Errorf("%w again", ErrFenced)
	}
	if err == nil {
		f.core.lift()
		f.publish()
	}
	f.core.dirty = f.core.fenced
	f.mu.Unlock()
	if err != nil {
		return errors.Join(err, f.write())
	}
	f.env.Log.Info("lifted the fence",
		zap.String("local-member-id", text.Hex(f.env.ID)), zap.String("reason", detail))
	return nil
}

// Update changes the marker and writes it. change must not block, call the Fence or change the reason.
func (f *Fence) Update(change func(*Marker)) error {
	f.mu.Lock()
	fenced := f.core.fenced
	if fenced {
		change(&f.core.marker)
		f.core.dirty = true
	}
	f.mu.Unlock()
	if !fenced {
		return ErrNotFenced
	}
	return f.save()
}

// Run keeps the marker file current. It returns ErrMembershipDiffers when the member must stop.
func (f *Fence) Run(ctx context.Context) error {
	ticker := periodic.NewTicker(f.env.Election)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if f.Fenced() {
				_ = f.save() // Raise has logged that the marker cannot be written
			}
		case <-f.stop:
			marker, _ := f.Marker()
			return f.stopError(marker)
		case <-f.env.Stopping:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// publish shows the core's state to readers. The caller holds mu.
func (f *Fence) publish() {
	f.fenced.Store(f.core.fenced)
	f.cfg.Publish(f.core.fenced)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *Fence) save() error {
	f.disk.Lock()
	defer f.disk.Unlock()
	return f.write()
}

// write brings the marker file up to date. The caller holds disk.
func (f *Fence) write() error {
	peers := f.cfg.Peers()
	f.mu.Lock()
	f.core.setPeers(peers)
	marker, dirty := f.core.marker, f.core.dirty
	f.core.dirty = false
	f.mu.Unlock()
	if !dirty {
		return nil
	}
	err := Write(f.cfg.SnapDir, marker)
	if err != nil {
		_ = touch(f.cfg.SnapDir) // best effort: an empty marker also fences
		f.mu.Lock()
		f.core.dirty = true
		f.mu.Unlock()
	}
	return err
}

func (f *Fence) stopError(m Marker) error {
	return fmt.Errorf("%w (see %s, %q): start it with --auto-repair, or remove it from the cluster and add it again "+
		"with an empty data directory", ErrMembershipDiffers, Path(f.cfg.SnapDir), m.Detail)
}

func (f *Fence) fields(m Marker) []zap.Field {
	return []zap.Field{
		zap.String("local-member-id", text.Hex(f.env.ID)), zap.String("reason", string(m.Reason)),
		zap.String("detail", m.Detail), zap.String("path", Path(f.cfg.SnapDir)),
	}
}
