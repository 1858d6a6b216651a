package restorable

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/worker"
)

const (
	// The pause between two listings doubles from pauseMin to pauseMax while the result stays the same. After a slow
	// listing, it is costFactor times as long as that took, up to slowPauseMax.
	pauseMin, pauseMax, slowPauseMax = time.Second, time.Minute, 10 * time.Minute
	costFactor                       = 20
	// outageMax is how long listings may fail before that is a finding, and listingMax how long one may take.
	outageMax, listingMax = 5 * time.Minute, 10 * time.Minute

	conditionSource = "restorable"
)

// Cluster is the state of the running cluster.
type Cluster struct {
	Revision int64
	Timeline string // empty without an archive, or until the cluster has named it
	Archived uint64 // the last entry that an uploader has stored in that timeline; 0 if it is unknown
}

// Archive is the archive as this member sees it; see replay.Monitor.
type Archive interface {
	States(context.Context) ([]saved.State, error)
	CheckAccess(ctx context.Context, timeline, identityFile string) error
}

// Check is the worker that reports whether --initial-restore=latest would bring the running cluster back.
type Check struct {
	Env   worker.Env
	Ready <-chan struct{}

	Archive      Archive // nil without one
	BackupDir    string
	Latest       bool   // otherwise a restore may have other credentials than Archive
	IdentityFile string // optional, and need not exist

	// Founds reports whether this member would found the cluster. Only that member's view of the archive matters.
	Founds func() bool
	// Cluster returns a state that is at least as new as any that the cluster had saved before the call.
	Cluster func(context.Context) (Cluster, error)

	failingSince time.Time
	awaited      upload
}

// Run checks until the member stops.
func (c *Check) Run(ctx context.Context) error {
	if err := worker.Await(ctx, c.Env, c.Ready); err != nil {
		return err
	}
	calls, cancel := worker.UntilStop(ctx, c.Env)
	defer cancel()
	previous, pause := "", pauseMin
	for {
		began := time.Now()
		reason, known := c.look(calls)
		slowPause := min(costFactor*time.Since(began), slowPauseMax)
		// A reason must show twice in a row, because a listing is not atomic, and a new timeline has no base at first.
		switch {
		case !known:
		case reason == "":
			c.Env.Conditions.Clear(conditionSource)
		case previous != "":
			c.report(reason)
		default:
			slowPause = 0 // the status says OK until the next listing has confirmed the reason
		}
		if known && (reason == "") != (previous == "") {
			pause = pauseMin
		}
		if known {
			previous = reason
		}
		if left := time.Until(c.awaited.due); left > 0 {
			pause = min(pause, max(left, pauseMin))
		}
		if err := worker.Sleep(ctx, c.Env, max(pause, slowPause)); err != nil {
			return err
		}
		pause = min(2*pause, pauseMax)
	}
}

func (c *Check) report(reason string) { c.Env.Conditions.Report(conditionSource, finding(reason)) }

func finding(reason string) condition.Condition {
	return condition.Unrestorable.Warn("A total loss would not bring this cluster back: %s.", reason)
}

// look returns why the cluster would not come back, or "" if it would. known is false if that cannot be told now.
func (c *Check) look(ctx context.Context) (reason string, known bool) {
	// The requests get no deadline, because each abandoned one would keep a thread on a share that hangs.
	hanging := time.AfterFunc(listingMax, func() { c.report("{member} cannot list its saved states: no response") })
	defer hanging.Stop()
	reason, err := c.inspect(ctx)
	if err == nil || errors.Is(err, errUnsettled) {
		c.failingSince = time.Time{}
		return reason, err == nil
	}
	if c.failingSince.IsZero() {
		c.failingSince = time.Now()
	}
	return "{member} " + err.Error(), time.Since(c.failingSince) >= outageMax
}

var errUnsettled = errors.New("the cluster has no quorum, or has not named its timeline")

// inspect takes the first steps of a restore. It returns a lasting obstacle as the reason, and an outage as the error.
func (c *Check) inspect(ctx context.Context) (reason string, _ error) {
	began, usesArchive := time.Now(), c.Archive != nil && c.Founds()
	if !usesArchive && c.BackupDir == "" {
		return "", nil
	}
	states, err := Places{BackupDir: c.BackupDir}.States(ctx)
	if err == nil && usesArchive {
		var timelines []saved.State
		timelines, err = within(ctx, "the archive", func() ([]saved.State, error) { return c.Archive.States(ctx) })
		states = append(timelines, states...)
	}
	if err != nil {
		return "", fmt.Errorf("cannot list its saved states: %w", err)
	}
	cluster, err := c.Cluster(ctx)
	if err != nil || usesArchive && cluster.Timeline == "" {
		return "", errUnsettled
	}
	if !usesArchive {
		return judge(states, Cluster{Revision: cluster.Revision}, time.Now()), nil
	}
	c.awaited = c.awaited.next(states, cluster, time.Now())
	if !began.Before(c.awaited.due) {
		return "{member} would restore it, but does not see what the cluster archived over a minute ago. Check that " +
			"its --archive-endpoint or its mount leads to the same store as the other members'", nil
	}
	if reason := judge(states, cluster, time.Now()); reason != "" || !c.Latest {
		return reason, nil
	}
	return within(ctx, "the archive", func() (string, error) { return c.checkAccess(ctx, cluster.Timeline) })
}

// checkAccess tries this member's permissions and key. Its results are those of inspect.
func (c *Check) checkAccess(ctx context.Context, timeline string) (reason string, _ error) {
	identityFile := c.IdentityFile
	if info, err := os.Stat(identityFile); err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		identityFile = "" // the operator supplies the key after a loss
	}
	err := c.Archive.CheckAccess(ctx, timeline, identityFile)
	switch _, wrongKey := errors.AsType[replay.KeyError](err); {
	case wrongKey:
		return fmt.Sprintf("{member} cannot use its --identity: %v", err), nil
	case store.Denied(err):
		return fmt.Sprintf("{member} cannot read the archive (%v). %s", err, GrantRead), nil
	case err != nil:
		return "", fmt.Errorf("cannot read the archive: %w", err)
	}
	return "", nil
}

// judge returns why latest would not choose the running cluster even if that had just saved its state, or "". Whether
// it has done so recently is the subject of the archive's and the backups' own findings.
func judge(states []saved.State, cluster Cluster, now time.Time) string {
	own := saved.State{Timeline: cluster.Timeline, Revision: cluster.Revision, Time: now}
	if history, ok := format.ParseHistory(cluster.Timeline); ok {
		own.Began, own.FirstRevision = history.Began, cluster.Revision
	}
	all := []saved.State{}
	for _, s := range states {
		switch {
		case s.Timeline == "" || s.Timeline != own.Timeline:
			all = append(all, s)
		case s.Revision > 0:
			own.FirstRevision = s.FirstRevision
		}
	}
	latest, err := saved.Latest(slices.Insert(all, 0, own))
	other := latest
	if doubt, ok := errors.AsType[*saved.Doubt](err); ok {
		other = doubt.Other
		if doubt.Other == own || doubt.Highest.Revision > own.Revision {
			other = doubt.Highest
		}
	} else if latest.Revision == own.Revision && latest.Timeline == own.Timeline {
		return ""
	}
	if other.Revision == 0 {
		return fmt.Sprintf("another cluster has begun the timeline %s in its archive", other.Timeline)
	}
	if other.Misdated(now) && other.Revision <= own.Revision {
		return fmt.Sprintf("%s is dated in the future, so a clock is or was wrong. Correct the clocks. If this cluster "+
			"saved that state, move it away", other)
	}
	return fmt.Sprintf("another cluster, or a start without this one's data, has saved %s. That state may have writes "+
		"that this cluster lacks", other)
}
