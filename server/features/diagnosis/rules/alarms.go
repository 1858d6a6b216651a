package rules

import (
	"slices"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

const volumeAlarmText = "Alarm NOSPACE is raised because too few voters have disk space."

const noSpaceEffect = "The cluster rejects puts and lease grants; reads, deletes and compaction still work."

// alarms returns one finding for each kind of alarm, however many members have raised it.
func (c status) alarms() (found []condition.Condition) {
	if ids := c.raisedBy("CORRUPT"); len(ids) > 0 {
		runbook := "a-mismatch-without-a-majority"
		if slices.ContainsFunc(c.Members, func(m report.Member) bool { return slices.Contains(ids, m.ID) }) {
			runbook = "replace-a-member"
		}
		f := condition.Alarm.Bad("%s The members' data differs. The cluster rejects reads and writes of keys. "+
			"Replace or repair the damaged member before you disarm the alarm.", c.raised("CORRUPT", ids))
		found = append(found, f.See(runbook).Run(c.etcdctl("endpoint hashkv --cluster -w table")))
	}
	if slices.Contains(c.raisedBy("NOSPACE"), volumeAlarm) {
		f := condition.Alarm.Bad(volumeAlarmText+" %s "+
			"The alarm ends by itself once the volumes have room.", noSpaceEffect)
		found = append(found, f.See("a-volume-is-nearly-full"))
	}
	if ids := c.quotaAlarms(); len(ids) > 0 {
		found = append(found, c.quotaAlarm(ids))
	}
	if ids := c.raisedBy("UNKNOWN"); len(ids) > 0 {
		f := condition.Alarm.Warn("%s", c.raised("UNKNOWN", ids))
		found = append(found, f.See("an-unknown-alarm").Run(c.etcdctl("alarm list")))
	}
	return found
}

func (c status) quotaAlarm(ids []string) condition.Condition {
	f := condition.Alarm.Bad("%s %s", c.raised("NOSPACE", ids), noSpaceEffect)
	unmeasured := func(m report.Member) bool { return !m.Learner && (m.Current() == nil || m.Figures.Store.Quota < 0) }
	switch near := c.nearQuota(); {
	case len(near) > 0:
		f.Text, f.Commands = f.Text+" "+describeSize(near[0])+c.whyLarge(near), c.shrink(near)
	case slices.ContainsFunc(c.Members, unmeasured):
		f.Commands = c.shrink(nil)
	default:
		f.Text += " Every database is below " + Percent(QuotaWarn) + " of its quota, so the alarm can be disarmed."
	}
	return f.Run(c.etcdctl("alarm disarm"))
}

// raisedBy returns the member IDs of the alarms of one type.
func (c status) raisedBy(alarm string) (ids []string) {
	for _, a := range c.self().Figures.AlarmMembers { // alarms are replicated, so one member's list is complete
		if a.Type == alarm {
			ids = append(ids, a.Member)
		}
	}
	return ids
}

// quotaAlarms returns the member IDs of the NOSPACE alarms that need to be disarmed.
func (c status) quotaAlarms() []string {
	return slices.DeleteFunc(c.raisedBy("NOSPACE"), func(id string) bool { return id == volumeAlarm })
}

// raised returns the sentence that names an alarm and its members.
func (c status) raised(alarm string, ids []string) string {
	var members []string
	for _, id := range ids {
		switch i := slices.IndexFunc(c.Members, func(m report.Member) bool { return m.ID == id }); {
		case i >= 0:
			members = append(members, c.Members[i].Title())
		case id != "" && id != noMember:
			members = append(members, "the former member "+id)
		}
	}
	if len(members) == 0 {
		return "Alarm " + alarm + " is raised."
	}
	slices.Sort(members)
	return "Alarm " + alarm + " is raised for " + text.List(members) + "."
}
