package join

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/internal/bootstrap"
	"sluice/runtime/internal/restore"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/members"
)

// prepare stages the first state, apart from its membership.
func (s *Seeker) prepare(ctx context.Context) (err error) {
	if s.first, err = restore.NewFirst(s.Storage.StagingDir()); err != nil {
		return err
	}
	if s.RootPassword != nil {
		password, err := s.RootPassword()
		if err == nil {
			s.first.RootHash, err = auth.HashPassword(password, s.BcryptCost)
		}
		if err != nil {
			return fmt.Errorf("--initial-root-password-file: %w", err)
		}
		if strings.TrimSpace(password) != password {
			s.Storage.Logger.Warn("--initial-root-password-file begins or ends with a space, which is part of the password")
		}
	}
	if s.Restore == nil {
		return nil
	}
	source, err := s.Restore()
	if err == nil {
		var mu sync.Mutex // a step may report from several goroutines
		source.Progress = func(step string, done, total int64) {
			mu.Lock()
			defer mu.Unlock()
			s.progress(step, done, total)
		}
		err = s.first.Load(ctx, source)
	}
	if err != nil { // not wrapped, so that nobody takes a damaged source for this member's own database
		return cmp.Or(ctx.Err(), fmt.Errorf("--initial-restore: %s", err.Error()))
	}
	return nil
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
		zap.Int64("restored-revision", s.first.Restored), zap.Bool("initial-root", s.first.RootHash != ""))
	s.Audit("found_cluster", place.MemberID)
	s.report(fmt.Sprintf("is founding cluster %x", place.ClusterID))
	return place, nil
}
