package join

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/restorable"
)

const notListed = "has not listed its archive yet"

// foundsEmptyUnasked reports whether this member would found an empty cluster only for lack of --initial-restore.
func (s *Seeker) foundsEmptyUnasked() bool { return s.Restore == nil && !s.Empty }

// archiveObstacle returns what keeps this member from saying that its archive is empty, or "". It does not block.
func (s *Seeker) archiveObstacle(ctx context.Context) string {
	if !s.foundsEmptyUnasked() || s.Saved.Archive.URL == "" {
		return ""
	}
	name := s.core.self.Name
	states, listed, err := s.archive.current(func() ([]saved.State, error) { return listArchive(ctx, s.Saved, name) })
	if !listed {
		return notListed
	}
	return timelineObstacle(states, err)
}

// timelineObstacle returns why a listing does not show an empty archive, or "".
func timelineObstacle(states []saved.State, err error) string {
	highest, _ := saved.Latest(states)
	switch {
	case highest.Revision > 0:
		return "sees " + highest.String()
	case len(states) > 0:
		return "sees the timeline " + states[0].Timeline
	case err != nil && !errors.Is(err, errNoDirectory): // the first upload creates the directory
		return "cannot list its archive: " + err.Error()
	}
	return ""
}

// savedObstacle returns why the members cannot say that they have no saved state, or "".
func savedObstacle(all []applicant) string {
	for _, a := range all {
		switch {
		case a.ArchiveObstacle != "":
			return a.Name + " " + a.ArchiveObstacle
		case a.Backups == nil:
			return a.Name + " has not listed its --backup-dir yet"
		case len(a.Backups.Newest) > 0:
			return fmt.Sprintf("%s sees %s", a.Name, a.Backups.Newest[0])
		case a.Backups.Error != "":
			return a.Name + " cannot list its --backup-dir: " + a.Backups.Error
		}
	}
	return ""
}

// holdBack turns the step that founds an empty cluster into a wait, if a saved state exists or may exist.
func (s *Seeker) holdBack(next step) step {
	if next.founders == nil || !s.foundsEmptyUnasked() {
		return next
	}
	s.core.self.Progress = ""
	obstacle := savedObstacle(append([]applicant{s.core.self}, next.peers...))
	if obstacle == "" {
		return next
	}
	next = waits("%s", choices(obstacle, "--initial-restore=latest", s.core.self.Name))
	s.core.self.Progress = "That member waits " + next.reason
	return next
}

// choices explains why no empty cluster is founded, and names both ways to go on.
func choices(obstacle, restoreFlags, founder string) string {
	return fmt.Sprintf("instead of founding an empty cluster, because %s. To restore the newest saved state, restart "+
		"every member with %s. To start empty, restart %s with --initial-restore=none, or move the saved states away",
		obstacle, restoreFlags, founder)
}

// CheckNothingSaved returns an error if the named member's places hold a saved state, or cannot be listed. It is for
// --initial-cluster-state=new, under which a member does not wait.
func CheckNothingSaved(ctx context.Context, name string, places restorable.Places) error {
	ctx, cancel := context.WithTimeout(ctx, listingMax)
	defer cancel()
	found, err := restorable.Places{BackupDir: places.BackupDir}.States(ctx)
	self := applicant{Name: name, Backups: &backups{Newest: found}}
	if err != nil && !errors.Is(err, syscall.ENOTDIR) { // a file in the directory's place holds no state
		self.Backups.Error = err.Error()
	} else if len(found) == 0 {
		if states, err := listArchive(ctx, places, name); !errors.Is(err, syscall.ENOTDIR) {
			self.ArchiveObstacle = timelineObstacle(states, err)
		}
	}
	if obstacle := savedObstacle([]applicant{self}); obstacle != "" {
		return fmt.Errorf("this member has no data, and stops %s",
			choices(obstacle, "--initial-cluster-state=auto --initial-restore=latest", name))
	}
	return nil
}
