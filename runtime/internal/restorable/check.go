package restorable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/internal/archive/format"
	"sluice/internal/archive/saved"
	"sluice/internal/condition"
	"sluice/runtime/internal/worker"
)

const (
	// The pause between two listings doubles from pauseMin to pauseMax while the answer stays the same. After a slow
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
}

// Check is the worker that reports whether --initial-restore=latest would bring the running cluster back.
type Check struct {
	Env   worker.Env
	Ready <-chan struct{}
	// Places returns what to list. Only the member that would found the cluster needs to list the archive.
	Places func() Places
	// Cluster returns a state that is at least as new as any that the cluster had saved before the call.
	Cluster func(context.Context) (Cluster, error)

	list         func(Places, context.Context) ([]saved.State, error) // nil for Places.States
	failingSince time.Time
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
		// A reason must show twice in a row, because a listing is not atomic, and a new timeline has no base at first.
		switch {
		case !known:
		case reason == "":
			c.Env.Conditions.Clear(conditionSource)
		case previous != "":
			c.report(reason)
		}
		if known && (reason == "") != (previous == "") {
			pause = pauseMin
		}
		if known {
			previous = reason
		}
		if err := worker.Sleep(ctx, c.Env, max(pause, min(costFactor*time.Since(began), slowPauseMax))); err != nil {
			return err
		}
		pause = min(2*pause, pauseMax)
	}
}

func (c *Check) report(reason string) {
	c.Env.Conditions.Report(conditionSource, condition.Unrestorable.Warn(
		"A total loss would not bring this cluster back: %s.", reason))
}

// look returns why the cluster would not come back, or "" if it would. known is false if that cannot be told now.
func (c *Check) look(ctx context.Context) (reason string, known bool) {
	places, list := c.Places(), c.list
	if !places.Any() {
		return "", true
	}
	if list == nil {
		list = Places.States
	}
	// The listing gets no deadline, because each abandoned one would keep a thread on a share that hangs.
	hanging := time.AfterFunc(listingMax, func() { c.report("{member} cannot list its saved states: no response") })
	states, err := list(places, ctx)
	hanging.Stop()
	if err != nil {
		if c.failingSince.IsZero() {
			c.failingSince = time.Now()
		}
		return fmt.Sprintf("{member} cannot list its saved states: %v", err), time.Since(c.failingSince) >= outageMax
	}
	c.failingSince = time.Time{}
	cluster, err := c.Cluster(ctx)
	if places.Archive.URL == "" {
		cluster.Timeline = ""
	} else if cluster.Timeline == "" {
		return "", false
	}
	return judge(states, cluster, time.Now()), err == nil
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
	return fmt.Sprintf("another cluster, or a start without this one's data, has saved %s. That state may have writes "+
		"that this cluster lacks", other)
}
