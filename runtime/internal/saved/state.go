package saved

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"sluice/internal/text"
)

// skewMax is by how much the members' clocks may differ. Beyond three seconds, they report a finding.
const skewMax = 5 * time.Second

// State is a backup, or the end of a timeline. Its JSON keys are a peer protocol.
type State struct {
	Path     string    `json:"path"`     // of the file or the archive
	Revision int64     `json:"revision"` // 0 for a timeline without a base snapshot
	Time     time.Time `json:"time"`
	Holder   string    `json:"-"` // the member that has the backup, unless it is this one

	Timeline      string    `json:"-"`
	Began         time.Time `json:"-"`
	FirstRevision int64     `json:"-"`
}

// String describes the state, and gives the settings that restore it.
func (s State) String() string {
	how := "--initial-restore=" + text.Quote(s.Path)
	if s.Timeline != "" {
		how += " --initial-restore-flags=--timeline=" + s.Timeline
	} else if s.Holder != "" {
		how += ", copied from " + s.Holder
	}
	return fmt.Sprintf("revision %d of %s (%s)", s.Revision, s.Time.UTC().Format(time.RFC3339), how)
}

// preference breaks a tie. Changes to users and leases take no revision, and the archive is most likely to have them.
func (s State) preference() int {
	switch {
	case s.Timeline != "":
		return 2
	case s.Holder == "":
		return 1
	}
	return 0
}

// Highest returns the state with the highest revision, or the zero State if there is none.
func Highest(states []State) State {
	if len(states) == 0 {
		return State{}
	}
	return slices.MaxFunc(states, func(a, b State) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.preference(), b.preference()),
			a.Began.Compare(b.Began), a.Time.Compare(b.Time))
	})
}

// Latest is like Highest, but returns an error unless that state is certainly the newest, and this member can reach it.
func Latest(states []State) (State, error) {
	best := Highest(states)
	timeline := Highest(slices.DeleteFunc(slices.Clone(states), func(s State) bool { return s.Timeline == "" }))
	for _, s := range states {
		switch {
		case s.Revision == 0 && best.Revision == 0:
			return best, fmt.Errorf("the timeline %s has no complete base snapshot. To start empty, delete it", s.Timeline)
		case s.Revision == 0 && s.Began.After(cmp.Or(best.Began, best.Time)):
			return best, fmt.Errorf("the newest timeline, %s, has no complete base snapshot. Delete it to go back to %s",
				s.Timeline, best)
		case s.Revision == 0:
		case s.Revision < best.Revision && s.Time.Sub(best.Time) > skewMax:
			return best, doubt(best, s)
		case s != timeline && timeline.Revision > 0 && !timeline.continues(s):
			return best, doubt(timeline, s)
		}
	}
	if best.Holder != "" {
		return best, fmt.Errorf("the newest state is the backup %s on %s. Copy it under that name to this member's "+
			"--backup-dir, or name a copy in --initial-restore", best.Path, best.Holder)
	}
	return best, nil
}

// continues reports whether the timeline s can follow other, or contain it if it is a backup.
func (s State) continues(other State) bool {
	if other.Timeline == "" {
		return other.Revision <= s.FirstRevision || s.Began.Sub(other.Time) <= skewMax
	}
	return other.Revision <= s.FirstRevision && other.Began.Before(s.Began) && other.Time.Sub(s.Began) <= skewMax
}

func doubt(a, b State) error {
	return fmt.Errorf("either of two states may be the right one: %s, or %s. Restart this member with the settings of one, "+
		"or move the other away", a, b)
}
