package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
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

// share is the part of the quota that the database file takes, or 0 without a quota.
func (f *Figures) share() float64 {
	if f == nil || f.Quota <= 0 {
		return 0
	}
	return float64(f.Size) / float64(f.Quota)
}

func (f *Figures) nearQuota() bool {
	return f.share() >= QuotaWarn ||
		f.share() >= quotaGrowing && f.Capacity.FullIn > 0 && f.Capacity.FullIn < fullSoon.Seconds()
}

// nearQuota returns the voters whose database is near its quota, the fullest first. A learner raises no alarm.
func (c Cluster) nearQuota() []Member {
	near := slices.DeleteFunc(slices.Clone(c.Members), func(m Member) bool { return m.Learner || !m.Figures.nearQuota() })
	slices.SortStableFunc(near, func(a, b Member) int { return cmp.Compare(b.Figures.share(), a.Figures.share()) })
	return near
}

// quota returns one finding for all databases that are near their quota, unless the alarm already says so.
func (c Cluster) quota() []condition.Condition {
	near := c.nearQuota()
	if len(near) == 0 || len(c.quotaAlarms()) > 0 {
		return nil
	}
	fullest := near[0]
	f := condition.Quota.Warn("%s", fullest.size()).Run(c.shrink(near)...)
	f.Member = fullest.ID
	if fullest.Figures.share() >= quotaBad {
		f.Level = condition.Bad
	}
	if len(near) > 1 {
		f.Text += " It is also filling up on " + text.List(names(near[1:])) + "."
	}
	if growth := fullest.Figures.Capacity; growth.FullIn > 0 {
		f.Text += fmt.Sprintf(" It grows by %s a minute, which leaves %s.",
			Bytes(int64(60*growth.Growth)), growth.TimeLeft())
	}
	f.Text += " At the quota, the cluster rejects writes." + c.cause(near)
	return []condition.Condition{f}
}

func (m Member) size() string {
	f := m.Figures
	return fmt.Sprintf("The database of %s is at %s of its quota: %s of %s, with %s in use.",
		m.name(), Percent(f.share()), Bytes(f.Size), Bytes(f.Quota), Bytes(f.InUse))
}

// defragSuffices reports whether the databases are large only because of their free pages.
func defragSuffices(near []Member) bool {
	return !slices.ContainsFunc(near, func(m Member) bool {
		return float64(m.Figures.InUse) >= quotaGrowing*float64(m.Figures.Quota)
	})
}

// cause returns a sentence on what keeps the databases large, with a leading space, or nothing.
func (c Cluster) cause(near []Member) string {
	if defragSuffices(near) {
		return " Defragmentation would release the free pages."
	}
	// One member's --auto-compaction-retention serves all while it leads.
	if slices.ContainsFunc(c.Members, func(m Member) bool { return m.Figures != nil && m.Figures.Capacity.compacts() }) {
		return ""
	}
	const remedy = " Set --auto-compaction-retention."
	switch near[0].Figures.Capacity.Compaction {
	case CompactionNever:
		return " Nothing compacts its history." + remedy
	case CompactionStopped:
		return " Nothing has compacted its history for over " + text.Duration(compactionPause) + "." + remedy
	}
	return ""
}

// shrink returns the runbook's commands for the databases that are near their quota. If near is empty, their sizes are
// unknown.
func (c Cluster) shrink(near []Member) []string {
	defrag := c.etcdctl("defrag --cluster --command-timeout 10m")
	if len(near) > 0 && defragSuffices(near) {
		return []string{defrag}
	}
	commands := []string{"sluice usage --endpoint " + c.endpoint()}
	if c.Revision > c.CompactRevision {
		commands = append(commands,
			c.etcdctl("compact --physical --command-timeout 10m "+strconv.FormatInt(c.Revision, 10)))
	}
	return append(commands, defrag)
}

// etcdctl names the endpoint in the variable, because etcdctl refuses the flag while that variable is set.
func (c Cluster) etcdctl(arguments string) string {
	return "ETCDCTL_ENDPOINTS=" + c.endpoint() + " etcdctl " + arguments
}

func (c Cluster) endpoint() string { return text.Quote(cmp.Or(c.Endpoint, "CLIENT_URL")) }
