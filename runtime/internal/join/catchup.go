package join

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/runtime/internal/bootstrap"
	"sluice/runtime/internal/recovery/repair"
	"sluice/runtime/internal/remote"
	"sluice/runtime/internal/worker"
	"sluice/stages/persist/snap"
)

// lostError stops a member whose cluster has lost its first state. Its next start finds it empty.
type lostError struct{}

func (lostError) Error() string {
	return "the member must restart: it has received no data, and no other member of its cluster has any"
}

func (lostError) Unwrap() error { return repair.ErrRestart }

// CatchUp accompanies a member from the moment that it has a place until it is ready.
type CatchUp struct {
	Transport Transport
	Place     bootstrap.Place
	SnapDir   string
	Ready     <-chan struct{}
	Indexes   func() (applied, committed uint64)
	Promotion *Promotion
}

// Run shows the member's progress, and returns the error of Check.
func (c CatchUp) Run(ctx context.Context, env worker.Env) error {
	if c.Place.MemberID == 0 && c.Promotion == nil {
		return nil
	}
	env.Conditions.Probe(conditionSource, func() []condition.Condition {
		if !c.joining() {
			return nil
		}
		return []condition.Condition{condition.Joining.Warn("{member} %s.", c.progress())}
	})
	calls, cancel := worker.UntilStop(ctx, env)
	defer cancel()
	for logged := ""; ; {
		if err := worker.Sleep(ctx, env, progressLogEvery); err != nil || c.ready() {
			return err
		}
		if progress := c.progress(); c.joining() && progress != logged {
			env.Log.Info("catching up with the cluster", zap.String("progress", progress))
			logged = progress
		}
		if err := c.Check(calls); err != nil {
			return err
		}
	}
}

// joining is true for a member that started with data only while it waits for its promotion.
func (c CatchUp) joining() bool {
	return !c.ready() && (c.Place.MemberID != 0 || c.Promotion.awaited())
}

func (c CatchUp) ready() bool {
	select {
	case <-c.Ready:
		return true
	default:
		return false
	}
}

// Check returns an error that matches repair.ErrRestart if all members say that they lack the cluster's data.
func (c CatchUp) Check(ctx context.Context) error {
	if _, committed := c.Indexes(); committed > 0 || c.Place.MemberID == 0 {
		return nil
	}
	responses := survey(ctx, c.Transport, remote.Others(c.Place.Members, c.Place.MemberID), nil)
	if slices.ContainsFunc(responses, func(r response) bool {
		return r.err != nil || r.Cluster == c.Place.ClusterID && len(r.Members) > 0
	}) {
		return nil
	}
	return lostError{}
}

func (c CatchUp) progress() string {
	var received int64
	files, _ := os.ReadDir(c.SnapDir) // without them, the text is only less exact
	for _, f := range files {
		incoming := strings.HasPrefix(f.Name(), "tmp") || strings.HasSuffix(f.Name(), ".snap.db")
		if info, err := f.Info(); err == nil && incoming && f.Name() != snap.BallastName {
			received = max(received, info.Size())
		}
	}
	switch applied, committed := c.Indexes(); {
	case received == 0 && c.Promotion.awaited():
		return "is a learner, and waits for the leader to promote it. That needs healthy voters and free disk space"
	case received > 0 && c.Place.DatabaseBytes > 0:
		return fmt.Sprintf("has received %s of a database of about %s",
			text.Bytes(received), text.Bytes(max(received, c.Place.DatabaseBytes)))
	case received > 0:
		return fmt.Sprintf("has received %s of the database", text.Bytes(received))
	case applied < committed:
		return fmt.Sprintf("has applied %d of at least %d log entries", applied, committed)
	default:
		return fmt.Sprintf("is at entry %d of cluster %x, and waits for a leader. That needs a majority of the voters",
			applied, c.Place.ClusterID)
	}
}
