package status

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/internal/calls"
	"sluice/internal/clientapi"
	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
	"sluice/server/report/counters"
)

// clusterText prints the findings last, so that they stay on the screen.
func clusterText(c *report.Cluster) string {
	var sections []string
	if len(c.Members) > 0 {
		members := slices.SortedFunc(slices.Values(c.Members), func(a, b report.Member) int {
			return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
		})
		sections = []string{heading(c), memberTable(c, members), databaseTable(members)}
		for _, section := range []string{
			protectionTable(members), latencyTable(members), quotaTable(c), tracesText(members, c.Findings),
		} {
			if section != "" {
				sections = append(sections, section)
			}
		}
	}
	return strings.Join(append(sections, findingsText(c)), "\n")
}

func heading(c *report.Cluster) string {
	seenBy := c.Self
	if i := slices.IndexFunc(c.Members, func(m report.Member) bool { return m.ID == c.Self }); i >= 0 {
		seenBy = name(c.Members[i])
	}
	text := paragraph("", "", fmt.Sprintf("Cluster %s, term %d, as %s sees it at %s",
		c.ID, c.Term, seenBy, c.At.Local().Format(time.TimeOnly)))
	if h := c.Health; h != nil {
		tolerated := strconv.Itoa(max(h.FailuresTolerated, 0))
		if h.Unknown > 0 && h.FailuresTolerated > 0 {
			tolerated = "up to " + tolerated
		}
		text += fmt.Sprintf("Live voters: %d of %d. Further failures tolerated: %s.\n", h.Live, h.Voters, tolerated)
	}
	return text
}

func memberTable(c *report.Cluster, members []report.Member) string {
	rows := [][]string{{"MEMBER", "ID", "ROLE", "STATE", "VERSION", "APPLIED", "UPTIME"}}
	for _, m := range members {
		version, applied, uptime := m.Version, "", ""
		if f := m.Figures; f != nil {
			version = cmp.Or(version, report.VersionPrefix+f.Version)
			if m.Reach == report.Live {
				applied = strconv.FormatUint(f.Raft.Applied, 10)
			}
			if m.Reach == report.Live && f.Up > 0 { // etcd does not say
				uptime = calls.Duration(max(math.Floor(f.Up), 1))
			}
		}
		rows = append(rows, []string{name(m), m.ID, role(c, m), state(m), version, applied, uptime})
	}
	return text.Table(rows)
}

func role(c *report.Cluster, m report.Member) string {
	switch {
	case m.ID == c.Leader:
		return "leader"
	case m.Health != nil:
		return m.Health.Role
	}
	return ""
}

func state(m report.Member) string {
	switch h := m.Health; {
	case h == nil:
		return string(m.Reach)
	case (h.State == "healthy" || h.State == "unknown") && (m.Reach == report.Late || m.Reach == report.Silent):
		return "not responding"
	case isStopping(m):
		return "stopping"
	case (h.State == "healthy" || h.State == "behind") &&
		m.Figures != nil && m.Figures.Features != nil && m.Figures.Features.Refusing != "":
		return m.Figures.Features.Refusing
	case h.Defragmenting:
		return "defragmenting"
	default:
		return h.State
	}
}

func isStopping(m report.Member) bool {
	f := m.Current()
	return f != nil && f.Features != nil && f.Features.Stopping
}

func databaseTable(members []report.Member) string {
	rows := [][]string{{"MEMBER", "DATABASE", "IN USE", "QUOTA", "OF QUOTA", "FULL IN", "COMPACTION"}}
	for _, m := range members {
		if m.Figures == nil || m.Reach != report.Live {
			continue
		}
		store, quota, share, capacity := m.Figures.Store, "none", "", cmp.Or(m.Figures.Capacity, &counters.Capacity{})
		if store.Quota > 0 {
			quota, share = rules.Bytes(store.Quota), rules.Percent(float64(store.Size)/float64(store.Quota))
		} else if store.Quota < 0 {
			quota = "unknown"
		}
		rows = append(rows, []string{
			name(m), rules.Bytes(store.Size), rules.Bytes(store.InUse), quota, share,
			capacity.TimeLeft(), string(capacity.Compaction),
		})
	}
	return text.Table(rows)
}

// protectionTable shows each member's last backup, and the protections that it has turned on. It is empty without any.
func protectionTable(members []report.Member) string {
	rows, some := [][]string{{"MEMBER", "LAST BACKUP", "PROTECTIONS"}}, false
	for _, m := range members {
		last, on := "", ""
		if h := m.Health; h != nil && h.Backup != nil && h.Backup.Interval > 0 {
			if last = "none"; h.Backup.Age != nil {
				last = calls.Duration(max(math.Floor(*h.Backup.Age), 1)) + " ago"
			}
		}
		if f := m.Current(); f != nil && f.Features != nil {
			on = strings.Join(f.Features.Protections, " ")
		}
		rows, some = append(rows, []string{name(m), last, on}), some || last+on != ""
	}
	if !some {
		return ""
	}
	return text.Table(rows)
}

// latencyTable shows the slowest kind of write and the WAL's syncs over the last ten seconds. It is empty without any.
func latencyTable(members []report.Member) string {
	rows, measured := [][]string{{"MEMBER", "WRITE P99", "SYNC MEAN", "SYNC P99"}}, false
	for _, m := range members {
		if m.Figures == nil || m.Reach != report.Live {
			continue
		}
		var write float64
		var sync report.Spread
		mean := ""
		for _, r := range m.Figures.Requests {
			if clientapi.IsWrite(r.Method) {
				write = max(write, r.Took.P99)
			}
		}
		for _, s := range m.Figures.Stages {
			if s.Name == "persist" && s.Fsync != nil {
				sync = *s.Fsync
			}
			if s.Name == "persist" && s.FsyncMean > 0 {
				mean = fmt.Sprintf("%.1f ms", s.FsyncMean/1000)
			}
		}
		measured = measured || write > 0 || sync.Count > 0
		rows = append(rows, []string{name(m), estimate(write), cmp.Or(mean, estimate(sync.P50)), estimate(sync.P99)})
	}
	if !measured {
		return ""
	}
	return text.Table(rows)
}

// estimate formats a percentile, which is accurate only to a factor of two.
func estimate(micros float64) string {
	if micros == 0 {
		return ""
	}
	unit := math.Pow10(int(math.Log10(micros)) - 1) // keeps two digits
	return "~" + text.Amount(math.Round(micros/unit)*unit/1000, "ms")
}

// quotaTable lists the prefix quotas of the responding member. It is empty without any.
func quotaTable(c *report.Cluster) string {
	i := slices.IndexFunc(c.Members, func(m report.Member) bool { return m.ID == c.Self && m.Figures != nil })
	if i < 0 || c.Members[i].Figures.Features == nil || len(c.Members[i].Figures.Features.Quotas) == 0 {
		return ""
	}
	rows := [][]string{{"RULE", "PREFIX", "KEYS", "SIZE", "WHEN FULL"}}
	for _, q := range c.Members[i].Figures.Features.Quotas {
		keys, size, effect := strconv.FormatInt(q.Keys, 10), rules.Bytes(q.Bytes), "rejects"
		if q.KeysMax > 0 {
			keys += " of " + strconv.FormatInt(q.KeysMax, 10)
		}
		if q.BytesMax > 0 {
			size += " of " + rules.Bytes(q.BytesMax)
		}
		if q.WarnOnly {
			effect = "warns"
		}
		rows = append(rows, []string{strconv.Itoa(q.Rule), q.Prefix, keys, size, effect})
	}
	return text.Table(rows)
}

// tracesText says what share of its traces each member has exported, unless a finding does. Their numbers can differ,
// because the member reads its counters for each.
func tracesText(members []report.Member, found []condition.Condition) (out string) {
	for _, m := range members {
		if m.Figures == nil || m.Figures.Features == nil {
			continue
		}
		// Without one of these faults, a finding about telemetry is about the lost traces.
		features := m.Figures.Features
		reported := !features.ExportFailing && !features.LogDropping && slices.ContainsFunc(found,
			func(f condition.Condition) bool { return f.Kind == condition.Telemetry && f.Member == m.ID })
		if !reported && features.Traces != "" {
			out += paragraph("", "  ", name(m)+" "+features.Traces)
		}
	}
	return out
}

func findingText(f condition.Condition) string {
	out := paragraph(label(f.Level), "  ", f.Text)
	if f.Runbook != "" {
		out += paragraph("  See ", "  ", f.Runbook)
	}
	for _, command := range f.Commands { // never wrapped
		out += "    " + text.Printable(command) + "\n"
	}
	return out
}

func findingsText(c *report.Cluster) string {
	var blocks []string
	for _, f := range slices.Concat(c.Notices, c.Findings) {
		blocks = append(blocks, findingText(f))
	}
	if len(c.Findings) == 0 {
		blocks = append(blocks, paragraph("OK: ", "  ", c.Summary))
	}
	if len(c.Findings) > 0 && c.Calls.Notable() { // otherwise the summary has it
		blocks = append(blocks, paragraph("", "  ", c.Calls.Text))
	}
	out := strings.Join(blocks, "\n")
	if c.Advice != nil && !c.Advice.AllClear() && c.Advice.Headline != "" {
		out += paragraph("Advice: ", "  ", c.Advice.Headline)
	}
	return out
}

func name(m report.Member) string { return cmp.Or(m.Name, m.ID) }

func paragraph(first, indent, words string) string {
	return text.Wrap(first, indent, text.Printable(words))
}
