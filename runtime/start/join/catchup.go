package join

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/repair"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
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
	ClusterID uint64
	Members   func() *members.Table
}

// Pending reports whether the member has data, but has yet to found its cluster or to be promoted.
func (c CatchUp) Pending() bool { return c.Place.MemberID == 0 && (c.founding() || c.Promotion.due()) }

// founding reports whether this member has the first state of a cluster in which nobody has served yet.
func (c CatchUp) founding() bool {
	list := c.Members().List()
	return len(list) > 1 && !slices.ContainsFunc(list, func(m members.Member) bool { return len(m.ClientURLs) > 0 })
}

// transfers describes the peers that are receiving the first state, or returns "".
func (c CatchUp) transfers(ctx context.Context) string {
	if !c.founding() {
		return ""
	}
	var receivers []string
	peers := peercall.Others(c.Members().List(), c.Members().Local())
	for i, r := range survey(ctx, c.Transport, peers, nil) {
		if r.Cluster == c.ClusterID && len(r.Members) == 0 {
			receivers = append(receivers, fmt.Sprintf("%s has received %s", peers[i].Name, text.Bytes(r.Received)))
		}
	}
	if len(receivers) == 0 {
		return ""
	}
	return "waits for the others to receive the first database: " + strings.Join(receivers, ", ")
}

// Run shows the member's progress, and returns the error of Check.
func (c CatchUp) Run(ctx context.Context, env worker.Env) error {
	if c.Transport == nil {
		return nil
	}
	var transfers atomic.Pointer[string]
	transfers.Store(new(""))
	activity := func() string { // "" for an ordinary restart
		switch {
		case c.ready():
			return ""
		case c.Place.MemberID != 0 || c.Promotion.awaited():
			return cmp.Or(*transfers.Load(), c.progress())
		}
		return *transfers.Load()
	}
	env.Conditions.Probe(conditionSource, func() []condition.Condition {
		now := activity()
		return condition.If(now != "", condition.Joining.Warn("{member} %s.", now))
	})
	calls, cancel := worker.UntilStop(ctx, env)
	defer cancel()
	for logged := ""; ; {
		if err := worker.Sleep(ctx, env, progressLogEvery); err != nil || c.ready() {
			return err
		}
		transfers.Store(new(c.transfers(calls)))
		if progress := activity(); progress != "" && progress != logged {
			env.Log.Info("catching up with the cluster", zap.String("progress", progress))
			logged = progress
		}
		if err := c.Check(calls); err != nil {
			return err
		}
	}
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
	responses := survey(ctx, c.Transport, peercall.Others(c.Place.Members, c.Place.MemberID), nil)
	if slices.ContainsFunc(responses, func(r response) bool {
		return r.err != nil || r.Cluster == c.Place.ClusterID && len(r.Members) > 0
	}) {
		return nil
	}
	return lostError{}
}

// receivedBytes returns the size of the database that is arriving in snapDir.
func receivedBytes(snapDir string) (received int64) {
	files, _ := os.ReadDir(snapDir) // without them, the text is only less exact
	for _, f := range files {
		incoming := strings.HasPrefix(f.Name(), "tmp") || strings.HasSuffix(f.Name(), ".snap.db")
		if info, err := f.Info(); err == nil && incoming && f.Name() != snap.BallastName {
			received = max(received, info.Size())
		}
	}
	return received
}

func (c CatchUp) progress() string {
	received := receivedBytes(c.SnapDir)
	switch applied, committed := c.Indexes(); {
	case received == 0 && c.Promotion.awaited():
		if leader, ok := c.Members().Get(c.Promotion.Leader()); ok && !c.Promotion.Connected(leader.ID) {
			return "is a learner, and is not promoted while it cannot dial the leader, " + describe(leader)
		}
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
