package repair

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
	"sluice/stages/apply/backend"
	"sluice/stages/persist/wal"
)

// Attempts is the usual value of Config.Attempts.
const Attempts = 3

var (
	errNoDonor = errors.New("no peer has provided its database")
	errAlone   = errors.New("the cluster has no other member")
)

// Transport connects a member that is not running raft to its peers.
type Transport interface {
	// Request sends a named request to the peer at url, and returns the body of a successful response.
	Request(ctx context.Context, cluster, member uint64, url, name string, body []byte) (io.ReadCloser, error)
	// Serve responds to the named peer calls until the member starts.
	Serve(cluster uint64, calls map[string]func(request []byte) ([]byte, error))
}

// Config describes the member that Open starts.
type Config struct {
	Storage   bootstrap.Config
	Enabled   bool
	Transport Transport // required if Enabled
	Role      announce.Role

	// Attempts is how often all peers are asked before the member tries to start with its old database.
	Attempts int
	// Interval is the time between two contacts with each peer, and the delay after the first attempt, which then
	// doubles. 0 makes no such contacts.
	Interval time.Duration

	CheckRoom func(bytes int64) error
}

func (c Config) database() string { return c.Storage.Backend.Path }

func (c Config) disk() wal.FS { return cmp.Or[wal.FS](c.Storage.WAL.Disk, wal.Disk{}) }

// Repairable reports whether a new database cures a member's failure. Locks, permissions, full disks, newer storage
// versions and damage to the log do not qualify.
func Repairable(failure error) bool {
	return errors.Is(failure, backend.ErrDamaged) || errors.Is(failure, bootstrap.ErrDatabaseLost) ||
		errors.Is(failure, fence.ErrMembershipDiffers)
}

// Outcome says what Open did before the member started.
type Outcome int

// The outcomes of Open.
const (
	Untouched Outcome = iota
	Repaired
	GaveUp // a repair was requested, but the member started with its old database
)

// Open calls open, which opens the member, and repairs the database before it if necessary.
//
// A requested repair is given up if it finds no donor, because the cluster may need this member for its quorum. If
// the old database does not open, the repair waits for a donor until ctx ends.
func Open(ctx context.Context, c Config, open func() error) (Outcome, error) {
	outcome, err := c.resume(ctx)
	if err != nil {
		return outcome, err
	}
	missing := !exists(c.database())
	failure := open()
	if failure == nil || !c.Enabled || !Repairable(failure) || !c.hasLog() {
		return outcome, failure
	}
	if missing && exists(c.database()) { // open has created an empty one
		if err := c.disk().Remove(c.database()); err != nil {
			return outcome, errors.Join(failure, err)
		}
	}
	err = c.run(ctx, markerFor(c.Storage.SnapDir, failure), math.MaxInt)
	if refused, ok := errors.AsType[refusal](err); ok {
		c.Storage.Logger.Error("cannot repair the database", zap.Error(refused.error))
		return outcome, failure
	}
	if err != nil {
		return outcome, err
	}
	return Repaired, open()
}

// refusal is a reason for which a repair does not begin.
type refusal struct{ error }

func (c Config) hasLog() bool { return wal.Exists(c.disk(), c.Storage.WAL.Dir) }

// resume continues the repair in the fence marker, if any. It finishes a committed repair even if repairs are now
// disabled: an ordinary start would delete the old database.
func (c Config) resume(ctx context.Context) (Outcome, error) {
	marker, _ := fence.Read(c.Storage.SnapDir)
	var p savedProgress
	if json.Unmarshal(marker.Repair, &p) != nil || !c.hasLog() {
		return Untouched, nil
	}
	if p.Index > 0 {
		if committed, err := c.finishIfCommitted(marker, p.Index); err != nil || committed {
			return Repaired, err
		}
	}
	err := errors.New("repairs are disabled")
	if c.Enabled {
		err = c.run(ctx, marker, c.Attempts)
		if _, refused := errors.AsType[refusal](err); !refused && !errors.Is(err, errNoDonor) {
			return Repaired, err
		}
	}
	c.Storage.Logger.Warn("gave up the repair; trying to start with the old database", zap.Error(err))
	marker.Repair = nil
	if c.Enabled {
		marker.FailedRepairs++
	}
	if err := fence.Write(c.Storage.SnapDir, marker); err != nil { // a full disk must not keep the member from voting
		c.Storage.Logger.Warn("the next start tries the repair again", zap.Error(err))
	}
	return GaveUp, nil
}

// run makes up to the given number of attempts to download and install a copy.
func (c Config) run(ctx context.Context, marker fence.Marker, attempts int) error {
	if err := checkFirst(c.Storage.SnapDir); err != nil {
		return refusal{err}
	}
	log, err := c.Storage.OpenLog()
	if err != nil {
		return fmt.Errorf("repair the database (%s): %w", marker, err)
	}
	defer log.WAL.Abandon() // it holds the log's lock, which keeps other processes out
	peers := log.PeerURLs(peerURLs(marker.Peers))
	if len(peers) == 0 {
		return refusal{errAlone}
	}
	c.Storage.Logger.Warn("repairing the database from a peer", zap.Stringer("reason", marker),
		zap.Uint64("last-log-index", log.LastIndex), zap.Strings("peer-urls", peers))
	defer c.announce(ctx, log, peers)()
	waiting := waitLog{log: c.Storage.Logger}
	for attempt := 1; ; attempt++ {
		got, err := c.downloadAny(ctx, log, peers)
		if err == nil {
			return c.install(log, marker, got)
		}
		if !errors.Is(err, errNoDonor) || attempt >= attempts {
			return err
		}
		waiting.report(err)
		if !sleep.For(ctx, retryDelay(c.Interval, attempt)) {
			return fmt.Errorf("repair the database: %w", context.Cause(ctx))
		}
	}
}
