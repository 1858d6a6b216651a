package join

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/runtime/internal/restore"
	"sluice/runtime/internal/saved"
	"sluice/stages/apply/members"
)

// glanceMax is how long a founder without latest waits for its archive, which it reads only for the notice.
const glanceMax = 2 * time.Second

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

// savedStates returns what the archive and all backup directories hold. With an error, there may be more.
func (s *Seeker) savedStates(ctx context.Context, peers []applicant) (states []saved.State, err error) {
	type listing struct {
		states []saved.State
		err    error
	}
	listed := make(chan listing, 1)
	go func() { // a directory does not observe ctx
		states, err := s.Saved.Timelines(ctx)
		if _, missing := os.Stat(s.Saved.Archive.URL); err != nil && !s.Saved.Archive.IsS3() && os.IsNotExist(missing) {
			err = noDirectory(s.core.self.Name, s.Saved.Archive.URL)
		}
		listed <- listing{states, err}
	}()
	select {
	case l := <-listed:
		states, err = l.states, l.err
	case <-ctx.Done():
		err = errors.New("the archive has not responded")
	}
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
	if err != nil {
		return err
	}
	if latest.Timeline == "" {
		source.File = latest.Path
	} else {
		source.Archive.Location, source.Archive.History = s.Saved.Archive, latest.Timeline
	}
	if err := s.load(ctx, first, source); err != nil {
		return fmt.Errorf("cannot read %s: %w. Restart this member with those settings, and add any "+
			"--identity or an earlier --to-revision to the flags", latest, err)
	}
	// Several clusters may share an archive or a backup directory.
	if !slices.ContainsFunc(first.Members, func(old members.Member) bool {
		return slices.ContainsFunc(s.core.founders, func(m members.Member) bool { return shareURL(old.PeerURLs, m.PeerURLs) })
	}) {
		return fmt.Errorf("%s is from a cluster at other addresses. To restore it, restart this member with those settings. "+
			"Otherwise give this cluster an --archive-url and a --backup-dir of its own", latest)
	}
	return nil
}

// notePassedOver adds to the notice what a founder without latest does not restore.
func (s *Seeker) notePassedOver(ctx context.Context, first *restore.First, peers []applicant) {
	ctx, cancel := context.WithTimeout(ctx, glanceMax)
	defer cancel()
	states, err := s.savedStates(ctx, peers)
	highest := saved.Highest(states)
	if first.Used = highest.Revision; highest.Revision > first.Restored {
		s.origin += fmt.Sprintf(" It passed over %s. To go back to that, restore the cluster with those settings.", highest)
	} else if err != nil && !errors.Is(err, errNoDirectory) {
		s.origin += fmt.Sprintf(" There may be a newer state: %v.", err)
	}
	if other, ok := find(peers, func(a applicant) bool { return a.Source != "" && a.Source != s.Source }); ok {
		s.origin += fmt.Sprintf(" It ignored the --initial-restore of %s, which is %s.", other.Name, other.Source)
	}
}
