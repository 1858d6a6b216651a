// Package retired marks a data directory that its cluster has shown to be out of date. Its files are intact, so
// without the mark, the doctor would call it sound, and a later start could vote or force a cluster with it.
package retired

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"sluice/internal/durable"
)

// The reasons for a mark.
var (
	ErrSuperseded = errors.New("this data directory is superseded: the member was started without it, and has replaced " +
		"itself under a new ID. Newer data may lie below the mount point, or in another --data-dir")
	ErrRolledBack = errors.New("this data directory lacks log entries that the member had acknowledged, as after a " +
		"rollback to an older copy")
)

// Directory identifies a member's data.
type Directory struct {
	SnapDir   string `json:"-"`
	MemberID  uint64 `json:"member"`
	ClusterID uint64 `json:"cluster"`
}

type mark struct {
	Directory
	Superseded bool `json:"superseded,omitempty"`
}

// Path returns the mark's file.
func (d Directory) Path() string { return filepath.Join(d.SnapDir, "retired") }

// Retire marks the directory for one of the reasons above. It returns failure, which has stopped the member, with an
// explanation.
func (d Directory) Retire(reason, failure error) error {
	content, err := json.Marshal(mark{d, errors.Is(reason, ErrSuperseded)})
	if err == nil {
		err = durable.WriteFile(d.Path(), d.Path()+".tmp", content, 0o600)
	}
	return errors.Join(fmt.Errorf("%w; %w", failure, d.explain(reason)), err)
}

// Reason returns why the directory is marked, or nil. It ignores the mark of another member.
func (d Directory) Reason() error {
	var m mark
	content, _ := os.ReadFile(d.Path())
	switch {
	case json.Unmarshal(content, &m) != nil || m.MemberID != d.MemberID || m.ClusterID != d.ClusterID:
		return nil
	case m.Superseded:
		return ErrSuperseded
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

// LostEntries reports whether failure is raft's verdict on a log that ends before what its leader knows it to have.
// Raft gives that only as text.
func LostEntries(failure error) bool {
	return failure != nil && strings.Contains(failure.Error(), "Was the raft log corrupted, truncated, or lost?")
}
