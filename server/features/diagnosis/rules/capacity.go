package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/server/report/counters"
)

const (
	// QuotaWarn and quotaBad are the shares of the quota from which a database's size is a finding.
	QuotaWarn = 0.8
	quotaBad  = 0.95
	// A smaller database is a finding if it is due to reach the quota within fullSoon. Below quotaGrowing it is not:
	// every new cluster grows until its first compaction.
	quotaGrowing = 0.5
	fullSoon     = time.Hour

	// volumeAlarm is the member ID, 28, of the NOSPACE alarm for full volumes.
	volumeAlarm = "1c"
	// noMember is the member ID of an alarm that names none.
	noMember = "0"
)

// quotaShare is the part of the quota that a member's database file takes, or 0 if that is unknown or unlimited.
func quotaShare(m report.Member) float64 {
	if m.Current() == nil {
		return 0
	}
	return counters.Ratio(float64(m.Figures.Store.Size), float64(m.Figures.Store.Quota))
}

func capacityOf(m report.Member) *counters.Capacity {
	return cmp.Or(cmp.Or(m.Current(), new(report.Figures)).Capacity, new(counters.Capacity))
}

func isNearQuota(m report.Member) bool {
	fullIn := capacityOf(m).FullIn
	return quotaShare(m) >= QuotaWarn || quotaShare(m) >= quotaGrowing && fullIn > 0 && fullIn < fullSoon.Seconds()
}

// nearQuota returns the voters whose database is near its quota, the fullest first. A learner raises no alarm.
func (c status) nearQuota() []report.Member {
	near := slices.DeleteFunc(slices.Clone(c.Members), func(m report.Member) bool { return m.Learner || !isNearQuota(m) })
	slices.SortStableFunc(near, func(a, b report.Member) int { return cmp.Compare(quotaShare(b), quotaShare(a)) })
	return near
}

// quota returns one finding for all databases that are near their quota, unless the alarm already says so.
func (c status) quota() []condition.Condition {
	near := c.nearQuota()
	if len(near) == 0 || len(c.quotaAlarms()) > 0 {
		return nil
	}
	fullest := near[0]
	f := condition.Quota.Warn("%s", describeSize(fullest)).Run(c.shrink(near)...)
	f.Member = fullest.ID
	if quotaShare(fullest) >= quotaBad {
		f.Level = condition.Bad
	}
	if len(near) > 1 {
		f.Text += " It is also filling up on " + text.List(names(near[1:])) + "."
	}
	if growth := capacityOf(fullest); growth.FullIn > 0 {
		f.Text += fmt.Sprintf(" It grows by %s a minute, which leaves %s.",
			Bytes(int64(60*growth.Growth)), growth.TimeLeft())
	}
	f.Text += " At the quota, the cluster rejects writes." + c.whyLarge(near)
	return []condition.Condition{f}
}

func describeSize(m report.Member) string {
	f := m.Figures.Store
	return fmt.Sprintf("The database of %s is at %s of its quota: %s of %s, with %s in use.",
		m.Title(), Percent(quotaShare(m)), Bytes(f.Size), Bytes(f.Quota), Bytes(f.InUse))
}

// defragSuffices reports whether the databases are large only because of their free pages.
func defragSuffices(near []report.Member) bool {
	return !slices.ContainsFunc(near, func(m report.Member) bool {
		return float64(m.Figures.Store.InUse) >= quotaGrowing*float64(m.Figures.Store.Quota)
	})
}

// whyLarge returns a sentence on what keeps the databases large, with a leading space, or nothing.
func (c status) whyLarge(near []report.Member) string {
	if defragSuffices(near) {
		return " Defragmentation would release the free pages."
	}
	// One member's --auto-compaction-retention serves all while it leads.
	if slices.ContainsFunc(c.Members, func(m report.Member) bool { return capacityOf(m).Compacts() }) {
		return ""
	}
	const remedy = " Set --auto-compaction-retention."
	switch capacityOf(near[0]).Compaction {
	case counters.CompactionNever:
		return " Nothing compacts its history." + remedy
	case counters.CompactionStopped:
		return " Nothing has compacted its history for over " + text.Duration(counters.CompactionPause) + "." + remedy
	}
	return ""
}

// shrink returns the runbook's commands for the databases that are near their quota. If near is empty, their sizes are
// unknown.
func (c status) shrink(near []report.Member) []string {
	defrag := c.etcdctl("defrag --cluster --command-timeout 10m")
	if len(near) > 0 && defragSuffices(near) {
		return []string{defrag}
	}
	commands := []string{"sluice usage --endpoint " + c.endpoint()}
	if revision := c.self().Figures.Store.Revision; revision > capacityOf(c.self()).CompactRevision {
		commands = append(commands,
			c.etcdctl("compact --physical --command-timeout 10m "+strconv.FormatInt(revision, 10)))
	}
	return append(commands, defrag)
}

// etcdctl names the endpoint in the variable, because etcdctl refuses the flag while that variable is set.
func (c status) etcdctl(arguments string) string {
	return "ETCDCTL_ENDPOINTS=" + c.endpoint() + " etcdctl " + arguments
}

func (c status) endpoint() string { return text.Quote(cmp.Or(c.self().ClientURL, "CLIENT_URL")) }
