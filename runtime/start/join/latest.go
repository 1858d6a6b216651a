package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/runtime/backup"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/restore"
	"sluice/stages/apply/members"
)

// watchBackups keeps s.backups current until ctx ends. A share that hangs must not keep the member from joining.
func (s *Seeker) watchBackups(ctx context.Context) {
	if s.Saved.BackupDir == "" {
		s.backups.Store(&backups{})
		return
	}
	go func() {
		for ok := true; ok; ok = sleep.For(ctx, time.Second) {
			found, err := s.Saved.Backups()
			b := &backups{Newest: found}
			switch {
			case os.IsNotExist(err): // the first backup creates it, so this matters only if nothing else shows a cluster
				b.Missing = s.Saved.BackupDir
			case err != nil:
				b.Error = err.Error()
			}
			s.backups.Store(b)
		}
	}()
}

// listArchive returns the end of each timeline.
func listArchive(ctx context.Context, places restorable.Places, name string) ([]saved.State, error) {
	states, err := places.Timelines(ctx)
	if err != nil && ctx.Err() == nil && !places.Archive.IsS3() {
		if _, missing := os.Stat(places.Archive.URL); os.IsNotExist(missing) {
			err = noDirectory(name, places.Archive.URL)
		}
	}
	return states, err
}

// savedStates returns what the archive and all backup directories hold. With an error, there may be more.
func (s *Seeker) savedStates(ctx context.Context, peers []applicant) ([]saved.State, error) {
	states, err := listArchive(ctx, s.Saved, s.core.self.Name)
	backups, unlisted := s.backupsOf(peers)
	return append(states, backups...), cmp.Or(unlisted, err)
}

// backupsOf returns the newest backups of this member and of peers. With an error, there may be more.
func (s *Seeker) backupsOf(peers []applicant) (states []saved.State, err error) {
	for i, a := range append([]applicant{s.core.self}, peers...) {
		if a.Backups == nil {
			err = fmt.Errorf("%s has not listed its --backup-dir, or runs an older release", a.Name)
			continue
		}
		if a.Backups.Error != "" {
			err = fmt.Errorf("%s cannot list its --backup-dir: %s", a.Name, a.Backups.Error)
		} else if a.Backups.Missing != "" && s.Saved.Archive.URL == "" {
			err = noDirectory(a.Name, a.Backups.Missing)
		}
		for _, state := range a.Backups.Newest {
			if i > 0 {
				state.Holder = a.Name
			}
			states = append(states, state)
		}
	}
	return states, err
}

var errNoDirectory = errors.New("a directory is missing")

func noDirectory(member, path string) error {
	return fmt.Errorf("%w on %s. Mount its volume, or if it is new, run mkdir -p %s", errNoDirectory, member, text.Quote(path))
}

// loadLatest fills first with the newest saved state, if there is one. Its error says why the member must wait.
func (s *Seeker) loadLatest(ctx context.Context, first *restore.First, source restore.Config, peers []applicant) error {
	if s.retryAt.IsZero() {
		s.report("has no data, and is listing its archive and backups")
	}
	states, err := s.savedStates(ctx, peers)
	if err != nil || len(states) == 0 {
		return err
	}
	latest, err := saved.Latest(states)
	if doubt, ok := errors.AsType[*saved.Doubt](err); ok {
		return explainDoubt(doubt, time.Now())
	}
	if latest.Holder != "" {
		return fmt.Errorf("the newest state is the backup %s on %s. Copy it under that name to this member's "+
			"--backup-dir", latest.Path, latest.Holder)
	}
	if latest.Timeline == "" {
		source.File = latest.Path
	} else {
		source.Archive.Location, source.Archive.History = s.Saved.Archive, latest.Timeline
	}
	if err := s.load(ctx, first, source); err != nil {
		return explainUnreadable(latest, source.Archive.IdentityFile, err)
	}
	// Several clusters may share an archive or a backup directory.
	if !slices.ContainsFunc(first.Members, func(old members.Member) bool {
		return slices.ContainsFunc(s.core.founders, func(m members.Member) bool { return shareURL(old.PeerURLs, m.PeerURLs) })
	}) {
		return explainForeign(latest, len(states) > 1)
	}
	s.origin = restoredFrom(latest.Path, first.Restored, latest.Time)
	continues := &backup.Predecessor{Members: slices.Clone(first.Removed), Revision: first.Restored}
	for _, m := range first.Members {
		continues.Members = append(continues.Members, m.ID)
	}
	s.core.self.Continues = continues
	return nil
}

func explainDoubt(d *saved.Doubt, now time.Time) error {
	switch {
	case d.Highest.Revision == 0:
		return fmt.Errorf("%w. To start empty, move it out of the archive", d)
	case d.Incomplete():
		return fmt.Errorf("%w. To give up its writes and go back to %s, move it out of the archive", d, d.Highest)
	}
	clock := ""
	if d.Highest.Misdated(now) || d.Other.Misdated(now) {
		clock = " A date is in the future, so a clock is or was wrong."
	}
	return fmt.Errorf("%w.%s Restoring one gives up the writes that only the other has. Move the other one away, or "+
		"restart this member with the settings of revision %d (%s) or of revision %d (%s). %s",
		d, clock, d.Highest.Revision, d.Highest.Settings(), d.Other.Revision, d.Other.Settings(), saved.Unpin)
}

// explainForeign is for a state from other peer URLs. If there are others, one may be this cluster's own: a copy that
// began just before the loss looks like its successor.
func explainForeign(state saved.State, hasOthers bool) error {
	copied := ""
	if hasOthers {
		copied = "If that cluster is a copy, stop it and move that state away, so that an earlier one is restored. "
	}
	return fmt.Errorf("%s is from a cluster at other addresses. %sTo start empty, give this cluster an --archive-url and "+
		"a --backup-dir of its own. To restore that state, restart this member with %s. %s",
		state, copied, state.Settings(), saved.Unpin)
}

// explainUnreadable never names another source, which would stay in place and decide the next restore.
func explainUnreadable(state saved.State, identityFile string, err error) error {
	encrypted := errors.Is(err, format.ErrEncrypted)
	pathErr, _ := errors.AsType[*fs.PathError](err)
	switch {
	case encrypted && identityFile == "":
		return fmt.Errorf("%s is encrypted. Restart this member with the private key in a file, and with "+
			"--initial-restore-flags=--identity=FILE", state)
	case encrypted:
		return fmt.Errorf("%s needs another private key than those in its --identity file. Put it into %s; no restart "+
			"is needed", state, identityFile)
	case pathErr != nil && pathErr.Path == identityFile && errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s needs its private key. Put it into %s; no restart is needed", state, identityFile)
	case store.Denied(err):
		return fmt.Errorf("cannot read %s: %w. %s; no restart is needed", state, err, restorable.GrantRead)
	}
	return fmt.Errorf("cannot read %s: %w. It keeps trying. If that state is damaged for good, restore an earlier one, "+
		"which loses the later writes, as in docs/runbooks.md#restore-a-cluster", state, err)
}

// markContinued lets this member's backups of a restored cluster expire. p may be nil. A share that hangs must not keep
// the member from starting, and a failure only leaves them in place.
func (s *Seeker) markContinued(p *backup.Predecessor) {
	if p == nil || s.Saved.BackupDir == "" {
		return
	}
	go func() {
		if err := backup.MarkContinued(s.Saved.BackupDir, *p); err != nil && !os.IsNotExist(err) {
			s.Storage.Logger.Warn("the backups from before the restore will not be pruned", zap.Error(err))
		}
	}()
}

// listingMax is how long a restore from a fixed source waits for the saved revisions. It then relies on the clock.
const listingMax = 10 * time.Second

// notePassedOver adds to the notice what a founder without latest does not restore, and finds the revision to exceed.
func (s *Seeker) notePassedOver(ctx context.Context, first *restore.First, source restore.Config, peers []applicant) {
	timeout := restorable.GlanceMax
	if source.BumpByClock {
		timeout = listingMax
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	states, err := s.savedStates(ctx, peers)
	if errors.Is(err, errNoDirectory) {
		err = nil
	}
	highest, _ := saved.Latest(states) // clients may have seen its revision, even if it is not the newest
	first.Used = highest.Revision
	s.origin += restorable.PassedOver(first.Restored, states, err)
	if other, ok := find(peers, func(a applicant) bool { return a.Source != "" && a.Source != s.Source }); ok {
		s.origin += fmt.Sprintf(" It ignored the --initial-restore of %s, which is %s.", other.Name, other.Source)
	}
}
