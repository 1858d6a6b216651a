// Package retired marks a data directory that its cluster has shown to be out of date. Its files are intact, so
// without the mark, the doctor would call it sound, and a later start could vote or force a cluster with it.
package retired

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"sluice/internal/datadir"
	"sluice/runtime/workers/leadership"
	"sluice/stages/replicate"
)

// The reasons for a mark.
var (
	ErrSuperseded = errors.New("this data directory is superseded: the member was started without it, and has replaced " +
		"itself under a new ID. Newer data may lie below the mount point, or in another --data-dir")
	ErrRolledBack = errors.New("this data directory lacks log entries that the member had acknowledged, as after a " +
		"rollback to an older copy")
	ErrSecondCluster = errors.New("this data directory holds a second cluster: the member was started without its data " +
		"and bootstrapped again, while its first cluster still runs under the same ID")
	ErrContradicted = errors.New("this data directory's log contradicts the cluster's, as when the members have gone " +
		"back to copies of different moments. It may have the last copy of writes that the cluster lacks")
	ErrUnreadable = errors.New("this data directory may be out of date, because it has a retired mark that cannot be read")
)

// Directory identifies a member's data.
type Directory struct {
	SnapDir   string `json:"-"`
	MemberID  uint64 `json:"member"`
	ClusterID uint64 `json:"cluster"`

	AppliedTerm uint64 `json:"-"` // of the last entry in its database
}

type mark struct {
	Directory
	Superseded    bool `json:"superseded,omitempty"`
	SecondCluster bool `json:"secondCluster,omitempty"`
	Contradicted  bool `json:"contradicted,omitempty"`

	// Term is the member's term when its log was found too short, or 0. The mark no longer holds once the member has
	// applied an entry of a later leader, as it can under etcd.
	Term uint64 `json:"term,omitempty"`
}

// Path returns the mark's file.
func (d Directory) Path() string { return filepath.Join(d.SnapDir, datadir.Retired) }

// retire marks the directory for one of the reasons above. It returns failure, which has stopped the member, with an
// explanation.
func (d Directory) retire(reason, failure error, term uint64) error {
	return errors.Join(fmt.Errorf("%w; %w", failure, d.explain(reason)), d.write(reason, term))
}

func (d Directory) write(reason error, term uint64) error {
	m := mark{
		Directory: d, Superseded: errors.Is(reason, ErrSuperseded), SecondCluster: errors.Is(reason, ErrSecondCluster),
		Contradicted: errors.Is(reason, ErrContradicted), Term: term,
	}
	return datadir.WriteJSON(d.SnapDir, datadir.Retired, m)
}

// Reason returns why the directory is marked, or nil. It ignores the mark of another member.
func (d Directory) Reason() error {
	var m mark
	found, err := datadir.ReadJSON(d.SnapDir, datadir.Retired, &m)
	switch {
	case !found:
		return nil
	case err != nil:
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	case m.MemberID == 0:
		return ErrUnreadable
	case m.MemberID != d.MemberID || m.ClusterID != d.ClusterID, m.Term != 0 && d.AppliedTerm > m.Term:
		return nil
	case m.Superseded:
		return ErrSuperseded
	case m.SecondCluster:
		return ErrSecondCluster
	case m.Contradicted:
		return ErrContradicted
	}
	return ErrRolledBack
}

// Check returns an error if the member must not start from the directory.
func (d Directory) Check() error {
	if reason := d.Reason(); reason != nil {
		return d.explain(reason)
	}
	return nil
}

func (d Directory) explain(reason error) error {
	return fmt.Errorf("%w. See docs/runbooks.md#replace-a-member. Only if no newer data is left anywhere, delete %s",
		reason, d.Path())
}

type loop = func(context.Context) error

// IfRolledBack wraps the replicate stage. It retires the directory if the log contradicts the leader's, or ends before
// what the leader knows it to have, which raft says only in text. current returns the member's term. If survives returns
// an error, the contradiction is with a second cluster, and the directory stays as it is.
//
// It spares a member that has never applied a leader's entry. When a cluster is restored or reset under its old IDs, one
// member at a time, the old leader stops the first ones in the same way.
func (d Directory) IfRolledBack(stage, survives loop, current func() uint64) loop {
	return func(ctx context.Context) error {
		err := stage(ctx)
		if errors.Is(err, replicate.ErrContradicted) {
			if err := survives(ctx); err != nil {
				return err
			}
			return d.retire(ErrContradicted, err, 0)
		}
		truncated := err != nil && strings.Contains(err.Error(), "Was the raft log corrupted, truncated, or lost?")
		if truncated && d.AppliedTerm > 1 {
			return d.retire(ErrRolledBack, err, current())
		}
		return err
	}
}

// IfSuperseded wraps the worker that ends with the member's removal. It retires the directory if the member was replaced
// before this start.
func (d Directory) IfSuperseded(removal loop, ready <-chan struct{}, replaced func(context.Context) bool) loop {
	return func(ctx context.Context) error {
		err := removal(ctx)
		select {
		case <-ready: // an operator has removed it
		default:
			if errors.Is(err, leadership.ErrRemoved) && replaced(ctx) {
				return d.retire(ErrSuperseded, err, 0)
			}
		}
		return err
	}
}

// IfSecondCluster wraps the worker that can fail with ErrSecondCluster. Without the mark, such a member would take
// writes after each restart, until a member of its first cluster dials it.
func (d Directory) IfSecondCluster(keeper loop) loop {
	return func(ctx context.Context) error {
		err := keeper(ctx)
		if errors.Is(err, ErrSecondCluster) {
			return errors.Join(d.explain(err), d.write(err, 0))
		}
		return err
	}
}
