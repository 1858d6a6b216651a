package join

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/backup"
	"sluice/runtime/restore"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/notice"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/members"
)

const foundedEmpty = "founded an empty cluster, because no member had data."

// prepare stages the first state, apart from its membership. s.first stays nil if the member has to wait.
func (s *Seeker) prepare(ctx context.Context, peers []applicant) error {
	if time.Now().Before(s.retryAt) || s.heldAt != nil && s.awaitsConsent(ctx, *s.heldAt, peers) {
		return nil
	}
	first, err := restore.NewFirst(s.Storage.StagingDir())
	if err != nil {
		return err
	}
	if first.RootHash, err = s.rootHash(); err != nil {
		return fmt.Errorf("--initial-root-password-file: %w", err)
	}
	s.origin = foundedEmpty
	var source restore.Config
	if s.Restore != nil {
		if source, err = s.Restore(); err == nil && !s.Latest {
			err = s.load(ctx, first, source)
		}
	}
	if err != nil { // not wrapped, so that nobody takes a damaged source for this member's own database
		return cmp.Or(ctx.Err(), fmt.Errorf("--initial-restore: %s", err.Error()))
	}
	if began := time.Now(); !s.Latest {
		if s.awaitsConsent(ctx, first.Restored, peers) {
			return nil
		}
		if !s.foundsEmptyUnasked() { // otherwise there is no saved state
			s.notePassedOver(ctx, first, source, peers)
		}
	} else if err := s.loadLatest(ctx, first, source, peers); err != nil {
		s.retry(2*time.Since(began), waits("to restore the latest state: %v", err)) // it may download the whole archive
		return nil
	}
	s.first = first
	return nil
}

// retry shows why the first state is not prepared, and delays the next attempt by a second more than pause.
func (s *Seeker) retry(pause time.Duration, next step) {
	s.retryAt = time.Now().Add(time.Second + pause)
	s.core.self.Progress = "That member waits " + next.reason
	s.wait(next)
}

func (s *Seeker) rootHash() (string, error) {
	if s.RootPassword == nil {
		return "", nil
	}
	password, err := s.RootPassword()
	if err != nil {
		return "", err
	}
	if strings.TrimSpace(password) != password && s.retryAt.IsZero() {
		s.Storage.Logger.Warn("--initial-root-password-file begins or ends with a space, which is part of the password")
	}
	return auth.HashPassword(password, s.BcryptCost)
}

func (s *Seeker) load(ctx context.Context, first *restore.First, source restore.Config) error {
	var mu sync.Mutex // a step may report from several goroutines
	began := time.Now()
	source.Progress = func(step string, done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if s.retryAt.IsZero() || time.Since(began) > progressLogEvery { // a quick retry leaves the last error in view
			s.progress(step, done, total)
		}
	}
	source.QuotaBytes = s.Storage.Backend.QuotaBytes
	err := first.Load(ctx, source)
	s.origin = restoredFrom(cmp.Or(source.Archive.URL, source.File), first.Restored,
		cmp.Or(first.Time, backup.TakenAt(source.File)))
	return err
}

// restoredFrom is the notice of a restore. at is zero if the state's time is unknown.
func restoredFrom(source string, revision int64, at time.Time) string {
	text := fmt.Sprintf("restored the cluster from revision %d of %s, because no member had data.", revision, source)
	if at.IsZero() {
		return text
	}
	return text + fmt.Sprintf(" That state is from %s, %v before the restore. It lacks any later writes.",
		at.UTC().Format(time.RFC3339), max(time.Since(at), 0).Round(time.Second))
}

func (s *Seeker) progress(step string, done, total int64) {
	shown := step
	if total > 0 {
		shown = fmt.Sprintf("%s: %d%%", step, done*100/total)
	}
	s.core.self.Progress = shown
	s.publish()
	s.report("is restoring the cluster's data. " + shown)
	if s.due(step, progressLogEvery) {
		s.Storage.Logger.Info("restoring the first state", zap.String("progress", shown))
	}
}

// found completes the first state. Its random ID keeps the survivors of any earlier cluster out.
func (s *Seeker) found(founders []members.Member) (bootstrap.Place, error) {
	place, err := s.first.Finish(bootstrap.Place{
		MemberID: s.core.self.ID, ClusterID: members.MemberID(nil, rand.Text()), Members: founders,
	})
	if err != nil {
		return bootstrap.Place{}, err
	}
	s.Storage.Logger.Info("founding a cluster, because no member has data",
		zap.String("cluster-id", text.Hex(place.ClusterID)), zap.String("initial-cluster", s.core.self.List),
		zap.Int64("restored-revision", s.first.Restored),
		zap.Bool("initial-root", s.first.RootHash != "" && !s.first.KeptPassword))
	if s.first.KeptPassword {
		s.Storage.Logger.Warn("the restored root keeps its password, so --initial-root-password-file was not applied; " +
			"see docs/runbooks.md#the-root-password-is-lost")
	}
	notice.Post(s.Storage.Logger, s.Storage.SnapDir, place.ClusterID, s.origin)
	s.markContinued(s.core.self.Continues)
	s.Audit("found_cluster", place.MemberID)
	s.report(fmt.Sprintf("is founding cluster %x", place.ClusterID))
	return place, nil
}
