package member

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
)

const quotaSetting = "quota-backend-bytes"

// quotaSettings binds the database quota.
func (m *Member) quotaSettings() []settings.Setting {
	return []settings.Setting{settings.Bind(quotaSetting, m.backend.Quota, m.setQuota).Guarded(m.quotaHarm)}
}

// orDefaultQuota reads 0 as the flag does.
func orDefaultQuota(bytes int64) int64 {
	return cmp.Or(bytes, settings.MustLookup(quotaSetting).DefaultNumber())
}

// smallerQuota compares two quotas, of which a negative one is unlimited.
func smallerQuota(a, b int64) bool { return keepsLess(max(a, 0), max(b, 0)) }

func (m *Member) setQuota(bytes int64) {
	old, bytes := m.backend.Quota(), orDefaultQuota(bytes)
	m.backend.SetQuota(bytes)
	m.cfg.Metrics.QuotaBytes.Set(float64(bytes))
	if smallerQuota(old, bytes) {
		m.quotaRaised.Notify()
	}
}

// quotaHarm says what a lower quota would do to the database as it is now.
func (m *Member) quotaHarm(value string) string {
	bytes, _ := settings.Bytes.Parse(value) // the registry has checked it
	total, inUse, old := m.DBSize()
	switch quota := orDefaultQuota(bytes); {
	case !smallerQuota(quota, old):
	case total >= quota-quota/10:
		return fmt.Sprintf("raises NOSPACE now or soon, because the database has %s", text.Bytes(total))
	case m.cfg.CompactNearQuota && inUse >= quota/2:
		return fmt.Sprintf("compacts the history now or soon, because %s are in use", text.Bytes(inUse))
	}
	return ""
}

func (m *Member) fitsQuota() bool {
	total, inUse, quota := m.DBSize()
	return quota <= 0 || apply.CountedSize(total, inUse, quota, m.cfg.Defragments()) < quota
}

// runQuotaCure disarms this member's NOSPACE alarm after a higher quota has made room for its database.
func (m *Member) runQuotaCure(ctx context.Context) error {
	if err := worker.Await(ctx, m.env, m.ready); err != nil {
		return err
	}
	return worker.Each(ctx, m.env, m.quotaRaised, func(ctx context.Context) error {
		// An alarm that was proposed under the old quota can arrive within the request timeout.
		for began := time.Now(); m.fitsQuota(); {
			active := m.alarms.NoSpaceActive()
			if active && m.alarms.DisarmNoSpace(ctx, m.MemberID()) == nil {
				m.log.Info("disarmed NOSPACE because the quota was raised", zap.Int64("quota-size-bytes", m.backend.Quota()))
				return nil
			}
			if !active && time.Since(began) > m.env.RequestTimeout {
				return nil
			}
			if err := worker.Sleep(ctx, m.env, m.env.Heartbeat); err != nil {
				return err
			}
		}
		return nil
	})
}
