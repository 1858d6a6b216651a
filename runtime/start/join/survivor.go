package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice/runtime/backup/archive/saved"
)

// A member that waits for a quorum lists the archive again after a pause that doubles between these.
const relistMin, relistMax = time.Second, time.Minute

// archiveWatch lists the archive in the background, so that the rounds go on while the store is slow.
type archiveWatch struct {
	mu     sync.Mutex // guards the fields below: a listing writes, and Seek reads
	states []saved.State
	err    error
	listed bool
	next   time.Time // the earliest start of another listing
	pause  time.Duration
	busy   bool
}

// current returns the last result of list, and starts another listing if that is due.
func (w *archiveWatch) current(list func() ([]saved.State, error)) (_ []saved.State, listed bool, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.busy && time.Now().After(w.next) {
		w.busy = true
		go func() {
			states, err := list()
			w.mu.Lock()
			defer w.mu.Unlock()
			w.states, w.err, w.listed, w.busy = states, err, true, false
			w.pause = min(max(2*w.pause, relistMin), relistMax)
			w.next = time.Now().Add(w.pause)
		}()
	}
	return w.states, w.listed, w.err
}

// waysOn says how to go on after a lost quorum.
func (s *Seeker) waysOn(ctx context.Context, survivor response, responses []response) string {
	var peers []applicant
	for _, r := range responses {
		if r.Empty != nil && r.Empty.Backups != nil {
			peers = append(peers, *r.Empty)
		}
	}
	name := s.core.self.Name
	timelines, listed, err := s.archive.current(func() ([]saved.State, error) { return listArchive(ctx, s.Saved, name) })
	if s.Saved.Any() && (!listed || s.core.self.Backups == nil) {
		return "It is comparing that data with its archive and backups"
	}
	backups, unlisted := s.backupsOf(peers)
	if !s.Saved.Any() && len(backups) == 0 {
		unlisted = nil
	}
	return compareSurvivor(survivor, append(backups, timelines...), cmp.Or(err, unlisted), s.Latest)
}

// compareSurvivor advises a forced start or a restore, whichever keeps more. err is that of the listing.
func compareSurvivor(survivor response, states []saved.State, err error, hasLatest bool) string {
	const force = "To continue from that data if too few voters can ever return, use --force-new-cluster"
	latest, doubtErr := saved.Latest(states)
	doubt, inDoubt := errors.AsType[*saved.Doubt](doubtErr)
	has := fmt.Sprintf("%s has revision %d", survivor.from, survivor.Revision)
	if survivor.Revision == 0 {
		has = survivor.from + " does not tell its revision, which sluice doctor shows"
	}
	switch {
	case latest.Revision <= survivor.Revision && err != nil:
		return fmt.Sprintf("%s, and a saved state may be newer: %v. %s, which loses any such writes", has, err, force)
	case latest.Revision == 0:
		return force
	case latest.Revision == survivor.Revision:
		return fmt.Sprintf("%s, and no saved state has a higher one. %s. That loses any change to users, roles or "+
			"leases that %s has missed, because those take no revision; %s may have it", has, force, survivor.from, latest)
	case latest.Revision < survivor.Revision:
		return fmt.Sprintf("%s, and no saved state has a higher one. %s", has, force)
	case inDoubt:
		return fmt.Sprintf("%s. Among the saved states, %v. Forcing or restoring loses the writes that only the others "+
			"have, so find out which is right first", has, doubt)
	case survivor.Revision == 0:
		return fmt.Sprintf("%s. The newest saved state is %s. If that is higher, restore the cluster, because a forced "+
			"start loses the later writes", has, latest)
	}
	restore := "To restore that state if too few voters can ever return, stop the members with data, move their data " +
		"aside, and start "
	if hasLatest {
		restore += "them again"
	} else {
		restore += "all members with --initial-restore=latest"
	}
	return fmt.Sprintf("%s, but the newest saved state is %s, so a forced start would lose writes. %s", has, latest, restore)
}
