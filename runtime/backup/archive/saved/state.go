// Package saved decides which of a cluster's saved states is the newest. A founder, the commands, every message that
// advises a restore or a forced start, and the running cluster's check all call [Latest].
//
// A restore or a forced start raises the revision, so a later state has a higher one. Where the times say otherwise,
// another cluster has written to the same place, and only an operator can choose.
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
	Time     time.Time `json:"time"`     // the latest at which a cluster is known to have had this state
	Holder   string    `json:"-"`        // the member that has the backup, unless it is this one

	Timeline      string    `json:"-"`
	Began         time.Time `json:"-"`
	FirstRevision int64     `json:"-"`
	Index         uint64    `json:"-"` // of its last log entry
}

// String says what and where the state is.
func (s State) String() string {
	place := "the backup " + s.Path
	switch {
	case s.Timeline != "":
		place = "the timeline " + s.Timeline
	case s.Holder != "":
		place += " on " + s.Holder
	}
	return fmt.Sprintf("revision %d of %s in %s", s.Revision, s.Time.UTC().Format(time.RFC3339), place)
}

// Misdated reports whether the state is dated in the future, by more than clocks may differ.
func (s State) Misdated(now time.Time) bool { return s.Time.Sub(now) > skewMax }

// Settings returns the settings that restore exactly this state. They would restore it again after the next loss, so a
// message that gives them must also give [Unpin].
func (s State) Settings() string {
	settings := "--initial-restore=" + text.Quote(s.Path)
	if s.Timeline != "" {
		settings += " and with --timeline=" + s.Timeline + " added to --initial-restore-flags" // which may name the key
	}
	return settings
}

// Unpin is the last step of every restore from a chosen source.
const Unpin = "Once the cluster serves, restart each member with --initial-restore=latest and without --timeline, " +
	"or the next loss would lose all writes since"

// Doubt is the error of Latest. Other keeps Highest from being certainly the newest state.
type Doubt struct{ Highest, Other State }

// Incomplete reports whether Other is a timeline that cannot be restored.
func (d *Doubt) Incomplete() bool { return d.Other.Revision == 0 }

func (d *Doubt) Error() string {
	if d.Incomplete() {
		return fmt.Sprintf("the newest timeline, %s, has no complete base snapshot", d.Other.Timeline)
	}
	return fmt.Sprintf("either of two states may be the right one: %s, or %s", d.Highest, d.Other)
}

// Latest returns the state with the highest revision, or the zero State if there is none. Unless that state is
// certainly the newest, it also returns a *Doubt.
func Latest(states []State) (State, error) {
	best := highest(states)
	timeline := highest(slices.DeleteFunc(slices.Clone(states), func(s State) bool { return s.Timeline == "" }))
	for _, s := range states {
		switch {
		case s.Revision == 0 && (best.Revision == 0 || !s.Began.Before(cmp.Or(best.Began, best.Time))):
			return best, &Doubt{best, s}
		case s.Revision == 0:
		case s.Revision < best.Revision && s.Time.Sub(best.Time) > skewMax:
			return best, &Doubt{best, s.furthest(states, timeline)}
		case s != timeline && timeline.Revision > 0 && !timeline.continues(s):
			return best, &Doubt{timeline, s.furthest(states, timeline)}
		}
	}
	return best, nil
}

// furthest returns the highest state that the cluster of s may have saved since, apart from the rival timeline and its
// backups. An operator who chooses that cluster must not be offered less than it has saved.
func (s State) furthest(states []State, rival State) State {
	since := []State{s}
	for _, other := range states {
		if other.Revision > s.Revision && other.Revision < rival.FirstRevision && s.Time.Sub(other.Time) <= skewMax {
			since = append(since, other)
		}
	}
	return highest(since)
}

func highest(states []State) State {
	if len(states) == 0 {
		return State{}
	}
	return slices.MaxFunc(states, func(a, b State) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.preference(), b.preference()),
			a.Began.Compare(b.Began), a.Time.Compare(b.Time))
	})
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

// continues reports whether the timeline s can follow other, or contain it if it is a backup.
func (s State) continues(other State) bool {
	if other.Timeline == "" {
		return other.Revision <= s.FirstRevision || s.Began.Sub(other.Time) <= skewMax
	}
	return other.Revision <= s.FirstRevision && other.Began.Before(s.Began) && other.Time.Sub(s.Began) <= skewMax
}
